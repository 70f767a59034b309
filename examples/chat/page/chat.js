// Sends a message, and shows the last turn of the chat as it happens. All text stays text.
/* global document, location */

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

/** @type {(response: Response) => AsyncGenerator<Item>} */
async function* itemsOf(response) {
  if (!response.ok || !response.body) throw new Error(`HTTP ${response.status}`)
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader()
  for (let rest = '', piece; !(piece = await reader.read()).done;) {
    const lines = (rest + piece.value).split('\n')
    rest = lines.pop() ?? ''
    for (const line of lines) yield JSON.parse(line)
  }
}

/**
 * An event of the run, or a piece of text.
 * @typedef {{type: string, run_id: string, step: string, from: number, text: string, data: Data}} Item
 * @typedef {{input: {text: string}, result: string, kind: string, text: string}} Data
 */

/** @type {(item: Item) => HTMLElement} */
function question({ run_id: run, step, data }) {
  const order = data.text.match(/"order":"([^"]*)"/)?.[1]
  const asked = element('p', 'question', order ? `Refund order ${order}?` : data.text)
  asked.dataset.step = step
  for (const approved of [true, false]) {
    const button = asked.appendChild(element('button', '', approved ? 'Yes' : 'No'))
    button.onclick = () => post(`approvals/${run}/${step}`, approved)
  }
  return asked
}

/**
 * Draws the last turn into `turn`, from its beginning.
 * @param {HTMLElement} turn
 */
async function draw(turn) {
  const reply = element('p', 'reply', '…')
  let isAnswered = false
  for await (const item of itemsOf(await fetch('messages/last'))) {
    if (item.type === 'run_accepted') turn.replaceChildren(element('p', 'own', item.data.input.text), reply)
    if (item.type === 'step_delta') reply.textContent = (item.from ? reply.textContent : '') + item.text
    if (item.type === 'step_waiting' && item.data.kind === 'approval') reply.before(question(item))
    if (item.type === 'signal_received') close(turn, `[data-step="${item.step}"]`)
    if (item.type === 'run_completed') [reply.textContent, isAnswered] = [item.data.result, true]
    log.scrollTop = log.scrollHeight
  }
  close(turn, '.question')
  if (!isAnswered) reply.textContent = 'Sorry, that went wrong. Please try again.'
}

/** @type {(turn: HTMLElement, questions: string) => void} */
function close(turn, questions) {
  for (const button of turn.querySelectorAll(`${questions} button`)) button.remove()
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
