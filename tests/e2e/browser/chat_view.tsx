// The view of examples/chat, with what the tests need besides: images, and a record of what the page has done.
import { type Props, View as Example } from './example_view'

export { type Message, mount } from './example_view'

const errors = new Set<Error>()
const drawn = new Set<string>()
const posted: unknown[] = []
const send = window.fetch
window.fetch = (url, request) => {
  if (String(url).endsWith('/chat/ai-sdk')) posted.push(JSON.parse(String(request?.body)))
  return send(url, request)
}

export function View(chat: Props) {
  if (chat.error) errors.add(chat.error)
  drawn.add(JSON.stringify(chat.messages))
  Object.assign(window, { chat, drawn, errors, posted })
  const files = chat.messages.flatMap(({ parts }) => parts.filter((part) => part.type === 'file'))
  return (
    <>
      <Example {...chat} />
      {files.map(({ url, filename }) => (
        <img key={url} src={url} alt={filename} />
      ))}
    </>
  )
}
