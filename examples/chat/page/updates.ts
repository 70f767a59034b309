import type { AbstractChat } from 'ai'
import type { Message } from './view'

const pause = (milliseconds: number) => new Promise((done) => setTimeout(done, milliseconds))
export const isOpen = ({ metadata }: Message) => metadata?.status === 'running' || metadata?.status === 'waiting'

async function refresh(chat: AbstractChat<Message>, crane: typeof fetch) {
  while (chat.status !== 'ready') await pause(100) // the page's own response comes first
  const shown = chat.messages
  const stored: Message[] = await (await crane('/chat/messages')).json()
  if (chat.messages !== shown || chat.status !== 'ready') return refresh(chat, crane) // the user has acted meanwhile
  chat.messages = stored
  if (stored.some(isOpen)) await chat.resumeStream()
}

/** Shows the turns that begin or change elsewhere. A hidden tab gives up its connection, since a browser has few. */
export async function followUpdates(chat: AbstractChat<Message>, crane: typeof fetch) {
  const connection = new AbortController()
  const { signal } = connection
  document.addEventListener('visibilitychange', () => connection.abort(), { signal })
  try {
    if (document.hidden) return
    const events = (await crane('/chat/updates', { signal })).body!.pipeThrough(new TextDecoderStream()).getReader()
    for (let text; (text = (await events.read()).value);) if (text.includes('{')) await refresh(chat, crane)
  } catch {
    // The next connection begins with an event, so nothing is missed.
  } finally {
    connection.abort()
    setTimeout(followUpdates, 1000, chat, crane)
  }
}
