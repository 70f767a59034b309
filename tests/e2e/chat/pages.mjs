// Chat pages without a browser: the stock clients, with the manual's recipe around them. pages.py gives the commands.

import { HttpAgent } from '@ag-ui/client'
import * as ai6 from 'ai6'
import * as ai7 from 'ai7'
import { randomUUID } from 'node:crypto'
import { createInterface } from 'node:readline'
import { setImmediate, setTimeout } from 'node:timers/promises'
import { format } from 'node:util'

const PAUSE_MS = 100
// A page that loops for ever stops here, and its test fails.
const MOST_REQUESTS = 1000

const warnings = []
console.warn = console.error = console.log = (...words) => warnings.push(format(...words))

/** What the clients have in common: the network, which a test can cut, and what the page is still doing. */
class Page {
  requests = []
  errors = []
  refusals = []
  tasks = 0
  cuts = new Set()
  eventsBeforeCut = Infinity
  isOffline = false
  isClosed = false

  constructor({ url, token, recipe, lastOnly }) {
    Object.assign(this, { url, token, recipe, lastOnly })
  }

  /** Keeps every byte, passes whole events on, and fails as the fetch of Chromium does. */
  fetch = async (url, init = {}) => {
    if (this.isClosed || this.requests.length >= MOST_REQUESTS) return new Promise(() => {})
    const request = { method: init.method ?? 'GET', url: String(url), body: init.body, status: 0, text: '' }
    this.requests.push(request)
    this.status = 0
    const connection = new AbortController()
    this.cuts.add(connection)
    if (this.isOffline) connection.abort()
    const signal = AbortSignal.any([connection.signal, ...(init.signal ? [init.signal] : [])])
    const failure = (error, message) => (init.signal?.aborted ? error : new TypeError(message))
    const headers = new Headers(init.headers)
    headers.set('authorization', `Bearer ${this.token}`)
    const response = await fetch(url, { ...init, headers, signal }).catch((error) => {
      throw failure(error, 'Failed to fetch')
    })
    request.status = this.status = response.status
    request.headers = Object.fromEntries(response.headers)
    if (!response.body) return response
    const events = this.events(response, request, connection, (error) => failure(error, 'network error'))
    return new Response(ReadableStream.from(events), response)
  }

  async *events(response, request, connection, failure) {
    const encoder = new TextEncoder()
    let rest = ''
    try {
      for await (const text of response.body.pipeThrough(new TextDecoderStream())) {
        const events = (rest + text).split('\n\n')
        rest = events.pop()
        for (const event of events) {
          if (/^data:/m.test(event) && this.eventsBeforeCut-- === 0) {
            // An error discards what a stream has buffered, so the client gets to read that first.
            await setImmediate()
            connection.abort()
          }
          connection.signal.throwIfAborted()
          request.text += `${event}\n\n`
          yield encoder.encode(`${event}\n\n`)
        }
      }
      request.text += rest
      yield encoder.encode(rest)
    } catch (error) {
      throw failure(error)
    } finally {
      request.hasEnded = true
      this.cuts.delete(connection)
    }
  }

  /** Does something in the background. The page is busy until then. */
  begin(work) {
    this.tasks++
    work()
      .catch((error) => warnings.push(`uncaught: ${error.stack}`))
      .finally(() => this.tasks--)
  }

  /** Notes an error, and lets the recipe catch up after a pause. */
  recover(error, catchUp) {
    const isRefusal = this.status >= 400 && this.status < 500
    this.errors.push(error.message)
    if (isRefusal) this.refusals.push({ status: this.status, message: error.message })
    if (this.recipe) this.begin(() => setTimeout(PAUSE_MS).then(() => catchUp(isRefusal)))
  }

  /** Asks until the node answers. Returns nothing if it refuses the pass, which a real page would renew. */
  async stored() {
    for (;;) {
      const read = async (response) => ({ status: response.status, body: await response.json() })
      const { status, body } = await this.fetch(`${this.url}/chat/messages?format=${this.format}`)
        .then(read)
        .catch(() => ({ status: 503 }))
      if (status < 500) return status === 200 ? body : undefined
      await setTimeout(PAUSE_MS)
    }
  }

  load() {
    this.begin(() => this.catchUp())
  }

  set(settings) {
    Object.assign(this, settings)
  }

  cut() {
    for (const connection of this.cuts) connection.abort()
  }

  close() {
    this.isClosed = true
    this.cut()
  }

  async stop({ turn = this.messages.at(-1).id }) {
    const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify({ turn }) }
    const response = await this.fetch(`${this.url}/chat/stop`, init)
    return { status: response.status, body: await response.json() }
  }

  look() {
    const { messages, errors, refusals, approvals, turnStatus } = this
    return { messages, errors, refusals, approvals, status: turnStatus ?? null, isBusy: this.isBusy }
  }

  traffic() {
    return this.requests
  }
}

/** The state of `useChat`, without React. */
class ChatState {
  status = 'ready'
  messages = []
  snapshot = (value) => structuredClone(value)
  pushMessage = (message) => (this.messages = [...this.messages, structuredClone(message)])
  popMessage = () => (this.messages = this.messages.slice(0, -1))
  replaceMessage = (index, message) => (this.messages = this.messages.with(index, structuredClone(message)))
}

class AiSdkPage extends Page {
  format = 'ai-sdk'

  constructor(ai, options) {
    super(options)
    this.ai = ai
    const onlyLast = ({ messages, ...rest }) => ({ body: { ...rest, message: messages.at(-1) } })
    this.chat = new (class extends ai.AbstractChat {})({
      state: new ChatState(),
      transport: new ai.DefaultChatTransport({
        api: `${this.url}/chat/ai-sdk`,
        fetch: (url, init) => this.fetch(this.url + new URL(url).pathname, init),
        prepareSendMessagesRequest: this.lastOnly ? onlyLast : undefined,
      }),
      sendAutomaticallyWhen: ai.lastAssistantMessageIsCompleteWithApprovalResponses,
      onError: (error) =>
        this.recover(error, (isRefusal) =>
          this.recipe === 'resume' ? this.chat.resumeStream() : this.catchUp(isRefusal),
        ),
    })
  }

  /** The recipe of examples/chat/page/chat.tsx. */
  async catchUp(isRefusal) {
    const stored = await this.stored()
    if (!stored) return
    await this.chat.stop()
    const last = this.messages.at(-1)
    const isLost = last?.role === 'user' && !stored.some(({ id }) => id === last.id)
    this.messages = stored
    await (isLost && !isRefusal ? this.chat.sendMessage(last) : this.chat.resumeStream())
  }

  get messages() {
    return this.chat.messages
  }

  set messages(messages) {
    this.chat.messages = messages
  }

  get isBusy() {
    return this.tasks > 0 || ['submitted', 'streaming'].includes(this.chat.status)
  }

  get turnStatus() {
    return this.messages.findLast((message) => message.role === 'assistant')?.metadata?.status
  }

  get approvals() {
    const parts = this.messages.flatMap((message) => message.parts)
    return parts.filter((part) => part.state === 'approval-requested').map((part) => part.approval.id)
  }

  resume() {
    this.begin(() => this.chat.resumeStream())
  }

  send({ text, files, replaces }) {
    const parts = files.map(({ name, type, url }) => ({ type: 'file', filename: name, mediaType: type, url }))
    this.begin(() => this.chat.sendMessage({ ...(text && { text }), files: parts, messageId: replaces ?? undefined }))
  }

  /** The client submits only an approval in the last message. Messages that wait behind it come back afterward. */
  decide({ decisions }) {
    const isAsked = (part) => part.approval?.id === decisions[0].id
    this.messages = this.messages.slice(0, this.messages.findIndex(({ parts }) => parts.some(isAsked)) + 1)
    this.begin(async () => {
      for (const decision of decisions) await this.chat.addToolApprovalResponse(decision)
      await setImmediate()
    })
  }

  regenerate() {
    this.begin(() => this.chat.regenerate())
  }

  abort() {
    this.begin(() => this.chat.stop())
  }

  async validate({ messages }) {
    if (messages.length > 0) await this.ai.validateUIMessages({ messages })
  }
}

class AgUiPage extends Page {
  format = 'ag-ui'

  constructor(options) {
    super(options)
    const fetch = (url, init) => this.fetch(this.url + new URL(url).pathname, init)
    this.agent = new HttpAgent({ url: `${this.url}/chat/ag-ui`, fetch })
  }

  /** Reconnecting is another run with the same messages and answers. A failed turn is no reason for it. */
  async run(parameters = {}) {
    let failure
    const subscriber = {
      onCustomEvent: ({ event }) => {
        if (event.name === 'crane.status') this.turnStatus = event.value.status ?? event.value
      },
      onRunErrorEvent: ({ event }) => {
        if (event.code === 'failed') this.turnStatus = 'failed'
        else if (event.code !== 'abort') failure = new Error(event.message)
      },
      onRunFinishedEvent: ({ event }) => {
        const status = { cancelled: 'stopped', interrupt: 'asking' }[event.outcome?.type]
        this.turnStatus = status ?? 'completed'
      },
      // Without this, the client also writes the error to the console.
      onRunFailed: ({ error }) => {
        if (error.name !== 'AbortError') failure = error
        return { stopPropagation: true }
      },
    }
    // The client refuses to run until each interrupt is answered.
    const resume = parameters.resume ?? this.approvals.map((interruptId) => ({ interruptId, status: 'cancelled' }))
    const all = { ...parameters, ...(resume.length > 0 && { resume }) }
    await this.agent.runAgent(all, subscriber)
    if (failure) this.recover(failure, (isRefusal) => (isRefusal ? this.catchUp() : this.run({ resume })))
  }

  async catchUp() {
    const stored = await this.stored()
    if (!stored) return
    this.messages = stored
    this.agent.pendingInterrupts = []
    await this.run()
  }

  get messages() {
    return this.agent.messages
  }

  set messages(messages) {
    this.agent.setMessages(messages)
  }

  get isBusy() {
    return this.tasks > 0
  }

  get approvals() {
    return this.agent.pendingInterrupts.map((interrupt) => interrupt.id)
  }

  resume() {
    this.begin(() => this.run())
  }

  send({ text, files, replaces }) {
    const parts = files.map(({ name, type, url }) => ({
      type: type.startsWith('image/') ? 'image' : 'document',
      source: url.startsWith('data:')
        ? { type: 'data', value: url.split(',')[1], mimeType: type }
        : { type: 'url', value: url, mimeType: type },
      metadata: { filename: name },
    }))
    const content = parts.length > 0 ? [...parts, ...(text ? [{ type: 'text', text }] : [])] : text
    const ids = this.messages.map((message) => message.id)
    if (replaces) this.messages = this.messages.slice(0, ids.indexOf(replaces))
    this.agent.addMessage({ id: replaces ?? randomUUID(), role: 'user', content })
    if (replaces) this.regenerate()
    else this.resume()
  }

  decide({ decisions }) {
    const resume = decisions.map(({ id, ...payload }) => ({ interruptId: id, status: 'resolved', payload }))
    this.begin(() => this.run({ resume }))
  }

  regenerate() {
    this.messages = this.messages.slice(0, this.messages.findLastIndex((message) => message.role === 'user') + 1)
    this.begin(() => this.run({ forwardedProps: { regenerate: true } }))
  }

  /** Returns the client's state, after replacing it if there is a value. */
  state({ value }) {
    if (value !== undefined) this.agent.setState(value)
    return this.agent.state
  }

  abort() {
    this.agent.abortRun()
  }

  /** The client checks the messages that it sends. */
  async validate({ messages }) {
    const events = ['RUN_STARTED', 'RUN_FINISHED'].map((type) => ({ type, threadId: 't', runId: 'r' }))
    const body = events.map((event) => `data: ${JSON.stringify(event)}\n\n`).join('')
    const fetch = async () => new Response(body, { headers: { 'content-type': 'text/event-stream' } })
    await new HttpAgent({ url: this.url, initialMessages: messages, fetch }).runAgent()
  }
}

const pages = []
const CLIENTS = {
  ai6: (options) => new AiSdkPage(ai6, options),
  ai7: (options) => new AiSdkPage(ai7, options),
  'ag-ui': (options) => new AgUiPage(options),
}

function carryOut({ page, command, ...options }) {
  if (command === 'open') return pages.push(CLIENTS[options.client](options)) - 1
  if (command === 'warnings') return warnings.splice(0)
  return pages[page][command](options)
}

for await (const line of createInterface({ input: process.stdin })) {
  const answer = await Promise.resolve(JSON.parse(line))
    .then(carryOut)
    .then(
      (value) => ({ value: value ?? null }),
      (error) => ({ error: error.stack }),
    )
  process.stdout.write(`${JSON.stringify(answer)}\n`)
}
process.exit()
