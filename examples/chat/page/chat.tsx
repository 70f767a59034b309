import { Chat, useChat } from '@ai-sdk/react'
import { DefaultChatTransport, lastAssistantMessageIsCompleteWithApprovalResponses as sendAutomaticallyWhen } from 'ai'
import { followUpdates, isOpen } from './updates'
import { type Message, mount, View } from './view'

async function crane(path: RequestInfo | URL, request?: RequestInit) {
  const { url, token } = await (await fetch('/pass', { method: 'POST' })).json() // a new one, so none expires
  const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' }
  const response = await fetch(url + path, { ...request, headers })
  return response.ok ? response : Promise.reject(new Error(await response.text(), { cause: response.status }))
}

// Replaces the messages with Crane's, and follows the current turn. A message that has not arrived is sent again.
async function catchUp(error?: Error) {
  const stored: Message[] = await (await crane('/chat/messages')).json()
  await chat.stop() // closes the connection, and cancels nothing
  const lost = chat.messages.slice(-1).find((last) => last.role === 'user' && !stored.some(({ id }) => id === last.id))
  chat.messages = stored
  await (!lost || Number(error?.cause) < 500 ? chat.resumeStream() : chat.sendMessage(lost)) // but not a refused one
}
const retry = (error?: Error): unknown => setTimeout(() => catchUp(error).catch(() => retry(error)), 500)

const transport = new DefaultChatTransport<Message>({
  api: '/chat/ai-sdk',
  fetch: crane,
  prepareSendMessagesRequest: ({ messages, ...rest }) => ({ body: { ...rest, message: messages.at(-1) } }),
})
const chat = new Chat({ transport, sendAutomaticallyWhen, onError: retry })
const current = () => chat.messages.find(isOpen) ?? chat.lastMessage // other messages may wait behind the open answer
const stop = () => crane('/chat/stop', { method: 'POST', body: JSON.stringify({ turn: current()?.id }) })
mount(() => <View {...useChat({ chat })} stop={stop} />)
await catchUp().catch(retry)
followUpdates(chat, crane)
