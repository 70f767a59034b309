// What the chat looks like. It shows what `useChat` returns, and its buttons call the functions of that hook.
import type { UseChatHelpers } from '@ai-sdk/react'
import { type DynamicToolUIPart, getToolName, isToolUIPart, type ToolUIPart, type UIMessage } from 'ai'
import { type FunctionComponent, type SubmitEvent, useEffect, useRef, useState } from 'react'
import { createRoot } from 'react-dom/client'

type Status = 'running' | 'waiting' | 'asking' | 'completed' | 'failed' | 'stopped'
export type Message = UIMessage<{ status: Status }>
export type Props = Omit<UseChatHelpers<Message>, 'stop'> & { stop: () => Promise<unknown> }

type Call = ToolUIPart | DynamicToolUIPart
/** Answers an approval. It is missing while the page cannot send. */
type Decide = ((id: string, approved: boolean) => void) | undefined

const REMARKS: Partial<Record<Status, string>> = {
  waiting: 'Waiting…',
  failed: 'Sorry, that went wrong.',
  stopped: 'Stopped.',
}
const STATES: Partial<Record<Call['state'], string>> = {
  'approval-requested': 'needs your approval',
  'output-available': 'done',
  'output-denied': 'declined',
  'output-error': 'failed',
}

export function mount(Page: FunctionComponent) {
  createRoot(document.body.appendChild(document.createElement('main'))).render(<Page />)
}

export function View(chat: Props) {
  const { messages, status, error } = chat
  const [refusal, setRefusal] = useState('')
  const [log, input] = [useRef<HTMLDivElement>(null), useRef<HTMLInputElement>(null)]
  const isBusy = status === 'submitted' || status === 'streaming'
  const isRefused = Number(error?.cause) < 500

  // The hook forgets an error when the page has caught up, but a refusal should stay until the next action.
  useEffect(() => void (error && isRefused && setRefusal(reasonOf(error))), [error])
  useEffect(() => void log.current?.scrollTo(0, log.current.scrollHeight), [messages, status])

  /** The button that was pressed is about to disappear, so the keyboard continues in the input. */
  function begin() {
    setRefusal('')
    input.current?.focus()
  }

  function send(event: SubmitEvent<HTMLFormElement>) {
    event.preventDefault()
    const text = input.current?.value.trim()
    if (status !== 'ready' || !text) return
    begin()
    event.currentTarget.reset()
    chat.sendMessage({ text })
  }

  function decide(at: number, id: string, approved: boolean) {
    begin()
    // The hook submits only an approval in the last message. Messages that wait behind it come back afterwards.
    chat.setMessages(messages.slice(0, at + 1))
    chat.addToolApprovalResponse({ id, approved })
  }

  function regenerate() {
    begin()
    chat.regenerate()
  }

  function stop() {
    begin()
    chat.stop().catch(() => setRefusal('The answer could not be stopped. Please try again.'))
  }

  return (
    <>
      <Header />
      <div ref={log} role="log" aria-label="Conversation" aria-busy={isBusy} tabIndex={0}>
        {messages.length === 0 && <p className="remark">Try “What did I order?”, and then ask for a refund.</p>}
        {messages.map((message, at) => (
          <Said key={message.id} message={message} decide={status === 'ready' ? decide.bind(null, at) : undefined} />
        ))}
        {status === 'submitted' && <p className="remark">…</p>}
      </div>
      <p role="alert">{refusal || (error && !isRefused ? 'Reconnecting…' : '')}</p>
      <form onSubmit={send}>
        <input ref={input} aria-label="Your message" placeholder="Your message" autoComplete="off" autoFocus />
        <button className="primary" disabled={status !== 'ready'}>
          Send
        </button>
        {isBusy ? (
          <button key="stop" type="button" onClick={stop}>
            Stop
          </button>
        ) : (
          <button type="button" onClick={regenerate} disabled={status !== 'ready' || messages.length === 0}>
            Regenerate
          </button>
        )}
      </form>
    </>
  )
}

/** Stands for the sign-in of the shop. */
function Header() {
  function signIn(user: string) {
    document.cookie = `user=${user}; samesite=strict`
    location.reload()
  }

  const user = document.cookie.match(/\buser=(\w+)/)?.[1] ?? 'ada'
  return (
    <header>
      <h1>Help with your orders</h1>
      <label>
        Signed in as{' '}
        <select defaultValue={user} onChange={(event) => signIn(event.target.value)}>
          <option value="ada">Ada</option>
          <option value="ben">Ben</option>
        </select>
      </label>
    </header>
  )
}

function Said({ message, decide }: { message: Message; decide: Decide }) {
  const remark = message.metadata && REMARKS[message.metadata.status]
  return (
    <article className={message.role} aria-label={message.role === 'user' ? 'You' : 'Assistant'}>
      {message.parts.map((part, at) => {
        if (part.type === 'text') return <p key={at}>{part.text}</p>
        if (part.type === 'source-url') return <Link key={at} url={part.url} name={part.title} />
        return isToolUIPart(part) && <ToolCall key={at} call={part} decide={decide} />
      })}
      {remark && <p className="remark">{remark}</p>}
    </article>
  )
}

function ToolCall({ call, decide }: { call: Call; decide: Decide }) {
  const values = Object.entries(call.input ?? {}).map(([name, value]) => `${name}: ${JSON.stringify(value)}`)
  const file = (call.output as { $file?: { url?: string; name?: string } } | null | undefined)?.$file
  return (
    <div className={`call ${call.state}`}>
      <code>
        {getToolName(call)}({values.join(', ')})
      </code>
      <span>{STATES[call.state] ?? 'running…'}</span>
      {file?.url && <Link url={file.url} name={file.name} />}
      {call.state === 'approval-requested' && (
        <div>
          <button className="primary" disabled={!decide} onClick={() => decide?.(call.approval.id, true)}>
            Approve
          </button>
          <button disabled={!decide} onClick={() => decide?.(call.approval.id, false)}>
            Decline
          </button>
        </div>
      )}
    </div>
  )
}

/** A source of an answer, or the file that a tool has returned. */
function Link({ url, name }: { url: string; name?: string }) {
  return (
    <a href={url} target="_blank" rel="noreferrer">
      {name || url}
    </a>
  )
}

function reasonOf(refusal: Error) {
  try {
    return `That was refused: ${JSON.parse(refusal.message).detail}`
  } catch {
    return 'That was refused.'
  }
}
