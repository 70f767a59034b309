// Sends a message, and shows the last turn of the chat as it happens. All text stays text.
/* global document, location, EventSource */

const log = /** @type {HTMLElement} */ (document.querySelector('[role=log]'))
const form = /** @type {HTMLFormElement} */ (document.querySelector('form'))
const input = /** @type {HTMLInputElement} */ (form.querySelector('input'))
const send = /** @type {HTMLButtonElement} */ (form.querySelector('button'))
const user = /** @type {HTMLSelectElement} */ (document.querySelector('select'))

/** @type {(url: string, body: unknown) => Promise<boolean>} */
async function post(url, body) {
  const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
  return (await fetch(url, request).catch(() => null))?.ok ?? false
}

/** @type {(tag: string, className: string, textContent: string) => HTMLElement} */
const element = (tag, className, textContent) => Object.assign(document.createElement(tag), { className, textContent })

/** @type {(url: string) => Promise<unknown>} */
async function get(url) {
  const response = await fetch(url)
  if (!response.ok) throw new Error(`HTTP ${response.status}`)
  return response.json()
}

/** @type {(approval: [string, string]) => HTMLElement} */
function question([path, text]) {
  const order = text.match(/"order":"([^"]*)"/)?.[1]
  const asked = element('p', 'question', order ? `Refund order ${order}?` : text)
  asked.dataset.path = path
  for (const approved of [true, false]) {
    const button = asked.appendChild(element('button', '', approved ? 'Yes' : 'No'))
    button.onclick = () => post(`approvals/${path}`, approved)
  }
  return asked
}

/**
 * A message of a follow link: the status of the run, or a piece of text.
 * @typedef {{type: string, status: string, questions: unknown[], result?: string, from: number, text: string}} Message
 */

/**
 * Draws the last turn into `turn` until its run has ended. Fails when the stream does.
 * @param {HTMLElement} turn
 */
async function draw(turn) {
  const last = /** @type {{input: {text: string}, link: string} | null} */ (await get('messages/last'))
  if (!last) return
  const [questions, reply] = [element('div', '', ''), element('p', 'reply', '…')]
  turn.replaceChildren(element('p', 'own', last.input.text), questions, reply)
  const source = new EventSource(last.link)

  /** @type {(message: Message) => Promise<boolean>} */
  async function show(message) {
    if (message.type === 'text') {
      reply.textContent = (message.from ? reply.textContent : '') + message.text
      return false
    }
    // The link shows only that an approval is open. What the customer may read of it is for the shop to decide.
    const open = /** @type {Record<string, string>} */ (message.questions.length ? await get('approvals') : {})
    questions.replaceChildren(...Object.entries(open).map(question))
    if (!['completed', 'failed', 'cancelled'].includes(message.status)) return false
    reply.textContent = message.result ?? 'Sorry, that went wrong. Please try again.'
    return true
  }

  await new Promise((ended, failed) => {
    // Messages are shown in their order, although some have to wait for the shop.
    let shown = Promise.resolve()
    source.onmessage = ({ data }) => {
      shown = shown.then(async () => {
        if (await show(JSON.parse(data))) ended(null)
        log.scrollTop = log.scrollHeight
      })
      shown.catch(failed)
    }
    // A new link also helps when this one has expired, or when the node has come back at another port.
    source.onerror = () => shown.then(failed, failed)
  }).finally(() => source.close())
}

/** Follows the last turn to its end, also while the server restarts. */
async function follow() {
  const turn = log.appendChild(document.createElement('div'))
  send.disabled = true
  for (;;) {
    try {
      await draw(turn)
      break
    } catch {
      await new Promise((done) => setTimeout(done, 1000))
    }
  }
  send.disabled = false
}

/** @param {Event} event */
form.onsubmit = async (event) => {
  event.preventDefault()
  send.disabled = true
  if (await post('messages', input.value)) {
    form.reset()
    return follow()
  }
  log.append(element('p', 'reply', 'Your message did not arrive. Please send it again.'))
  send.disabled = false
}

user.value = document.cookie.match(/\buser=(\w+)/)?.[1] ?? 'ada'
user.onchange = () => {
  document.cookie = `user=${user.value}; samesite=strict`
  location.reload()
}
await follow()
