// Carries one request to the model proxy, and its answer back.
//
// The client gets what the provider has said, and never a failure of Crane:
//   the node is away, or the answer breaks off    the request is repeated, and joins its call
//   a stream goes on as another answer            the function runs again from the top
//   the node has fenced the attempt               the function leaves, as for a suspension
//
// A function that leaves gets an answer whose body never comes. A request without any would leave the timer of the
// client running, and keep the process alive.

import { createHash, randomUUID } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import { ApiError, CraneError, Unreachable } from '../errors.js'
import { backoff, type Request } from '../http.js'
import type { Nodes } from '../worker/nodes.js'
import { forgotten, lateError } from '../workflow/pass.js'
import { outside, type Scope } from '../workflow/scope.js'
import { type Exit, Traffic } from '../workflow/traffic.js'
import { configuredRoute, looksLikeModelCall, ownRoute, type Provider, type Route } from './routes.js'

const PROVIDERS_MS = 60_000
// After this silence the request is repeated, in case the node has vanished. The model's own timeout is the node's.
const SILENCE_MS = 75_000
const CONNECTION_HEADERS = ['connection', 'content-length', 'keep-alive', 'te', 'transfer-encoding', 'upgrade']
const UNSENT_HEADERS = [...CONNECTION_HEADERS, 'accept-encoding', 'content-type', 'expect', 'host']
const CREDENTIALS = /authorization|api-?key|cookie|token$|^x-crane-/
const IDS = /"(?:id|call_id)"\s*:\s*"([^"\\]{0,200})"/g
const ID_CHARACTERS = 240
const NOTHING = Buffer.alloc(0)

const providers = new WeakMap<Nodes, { until: number; list: Provider[] }>()

/** Ends the work on a request whose function is abandoned, or has to leave. */
class Stuck extends Error {
  constructor(readonly exit?: Exit) {
    super('the request cannot get its answer in this attempt')
  }
}

/** One request of a scope. */
export class Relay {
  status = 200
  headers: [string, string][] = [['content-type', 'application/json']]
  readonly #nodes: Nodes
  readonly #aborted = new AbortController()
  readonly #digest = createHash('sha1')
  #request!: Request
  #response: IncomingMessage | undefined
  #pieces: AsyncIterator<Buffer> | undefined
  #call = ''
  #pending: Buffer = NOTHING
  #tail = ''
  #delivered = 0
  #isStuck = false

  constructor(readonly scope: Scope) {
    this.#nodes = scope.pass.surroundings.nodes
  }

  /**
   * Sends the request once all before it is durable, and waits for the beginning of the answer. Returns false if it is
   * not for a configured provider.
   */
  async send(url: URL, headers: Iterable<[string, string]>, body: Buffer): Promise<boolean> {
    try {
      const route = ownRoute(url) ?? configuredRoute(url, await this.#providers())
      if (!route) {
        if (looksLikeModelCall(url, body)) this.scope.pass.reportUnrecorded(url.host + url.pathname)
        return false
      }
      await this.#checkAwaited()
      const traffic = this.#open(route, headers, body)
      this.#pending = await traffic.during(Promise.resolve(traffic.durable()).then(() => this.#receive()))
    } catch (error) {
      this.#stop(error)
    }
    return true
  }

  /** The next bytes of the answer, or none at its end. */
  async read(): Promise<Buffer> {
    let data = this.#pending
    this.#pending = NOTHING
    try {
      if (!data.length && this.#pieces) data = await Traffic.of(this.scope.pass).during(this.#receive())
    } catch (error) {
      this.#stop(error)
    }
    if (this.#isStuck) return new Promise(() => {})
    this.#delivered += data.length
    this.#digest.update(data)
    this.#noteIds(data)
    return data
  }

  /** Stops waiting, with this error. The call goes on at the node. */
  abort(reason: unknown): void {
    this.#aborted.abort(reason)
    this.#disconnect()
  }

  async #providers(): Promise<Provider[]> {
    const { pass } = this.scope
    const known = providers.get(this.#nodes)
    if (known && performance.now() < known.until) return known.list
    try {
      const request = { method: 'GET', path: '/proxy', timeoutMs: SILENCE_MS }
      const body = await outside(() => this.#nodes.request(request, () => pass.isClosed))
      const list = (JSON.parse(body) as { providers: Provider[] }).providers
      providers.set(this.#nodes, { until: performance.now() + PROVIDERS_MS, list })
      return list
    } catch (error) {
      const isOld = error instanceof ApiError && error.status === 404
      const reason = isOld ? 'it has none; upgrade it, or do without instrument()' : (error as Error).message
      pass.bodies.fail(pass.root, new CraneError(`cannot use the model proxy of the node: ${reason}`))
      throw new Stuck()
    }
  }

  async #checkAwaited(): Promise<void> {
    const waits = this.scope.waits.splice(0)
    if (waits.length) await nextTurn()
    const ignored = waits.find((call) => call.isForgotten)
    if (!ignored) return this.#checkScope()
    this.scope.pass.bodies.fail(this.scope, forgotten(ignored))
    throw new Stuck()
  }

  #open({ path, origin }: Route, given: Iterable<[string, string]>, body: Buffer): Traffic {
    const { pass, id } = this.scope
    const traffic = Traffic.of(pass)
    // A worker that stops begins nothing new, but lets its steps end.
    if (pass.surroundings.isDraining && !id) {
      traffic.hasWithheld = true
      pass.wake()
      throw new Stuck()
    }
    // The node has the key, and passes on only the headers that it knows.
    const headers = Object.fromEntries(
      [...given].filter(([name]) => !UNSENT_HEADERS.includes(name) && !CREDENTIALS.test(name)),
    )
    headers['x-crane-request'] = randomUUID()
    if (origin) headers['x-crane-origin'] = origin
    traffic.lacksIds ||= path.startsWith('gemini/')
    const target = `${traffic.address(this.scope)}/${path}`
    this.#request = { method: 'POST', path: target, headers, body, timeoutMs: SILENCE_MS }
    return traffic
  }

  async #receive(): Promise<Buffer> {
    for (let failures = 0; ; failures++) {
      this.#checkScope()
      const node = this.#nodes.current
      try {
        const data = await (this.#pieces ? this.#next() : this.#connect())
        this.#checkScope()
        if (data) return data
      } catch (error) {
        if (!(error instanceof Unreachable || error instanceof ApiError)) throw error
        const isSilent = error instanceof Unreachable && error.sent && error.code === 'ETIMEDOUT'
        if (!isSilent && !this.#aborted.signal.aborted) this.#nodes.failed(node, error)
      }
      this.#disconnect()
      if (failures) await sleep(backoff(failures - 1))
    }
  }

  /** Returns the first bytes that the client does not have yet, or nothing for another try. */
  async #connect(): Promise<Buffer | undefined> {
    const request = { ...this.#request, signal: this.#aborted.signal }
    const response = (this.#response = await outside(() => this.#nodes.current.open(request)))
    this.#pieces = response[Symbol.asyncIterator]()
    const { statusCode: status = 500, headers } = response
    const { 'x-crane-refused': refusal, 'x-crane-step': step, 'x-crane-attempt': attempt } = headers
    if (refusal === 'budget' || refusal === 'ended') throw new Stuck('suspend')
    const isStream = status < 300 && headers['content-type']?.includes('event-stream')
    const pieces = [await this.#next()]
    // An answer that the client gets whole can be exchanged for another until its last byte.
    while (!isStream && this.#pieces) pieces.push(await this.#next())
    const data = Buffer.concat(pieces)
    if (refusal === 'unavailable' || (status >= 500 && !(refusal || step || data.includes('"error"')))) return undefined
    const call = `${status} ${step} ${attempt}`
    if (this.#delivered) return this.#skip(call, data)
    ;[this.status, this.#call] = [status, call]
    this.headers = Object.entries(headers).flatMap(([name, value]): [string, string][] =>
      CONNECTION_HEADERS.includes(name) ? [] : [[name, String(value)]],
    )
    return data
  }

  async #skip(call: string, data: Buffer): Promise<Buffer> {
    const digest = createHash('sha1')
    let left = this.#delivered
    for (; call === this.#call && data.length && data.length < left; data = await this.#next()) {
      digest.update(data)
      left -= data.length
    }
    const isSame = digest.update(data.subarray(0, left)).digest().equals(this.#digest.copy().digest())
    if (call !== this.#call || !isSame) throw new Stuck('release')
    return data.length > left ? data.subarray(left) : this.#next()
  }

  async #next(): Promise<Buffer> {
    try {
      const next = await this.#pieces?.next()
      if (next && !next.done) return next.value
    } catch (error) {
      throw new Unreachable(this.#nodes.current.url, error as Error)
    }
    this.#response = this.#pieces = undefined
    return NOTHING
  }

  #noteIds(data: Buffer): void {
    const traffic = Traffic.of(this.scope.pass)
    const text = this.#tail + data.toString('latin1')
    this.#tail = text.slice(-ID_CHARACTERS)
    for (const [, id = ''] of text.matchAll(IDS)) {
      traffic.callIds.add(id)
      traffic.lacksIds ||= !id
    }
  }

  #checkScope(): void {
    const { scope } = this
    if (scope.pass.isClosed || (scope.isOver && !scope.start)) throw new Stuck()
    this.#aborted.signal.throwIfAborted()
    if (scope.isOver) throw lateError(scope, 'a model')
  }

  #stop(error: unknown): void {
    this.#disconnect()
    if (!(error instanceof Stuck)) throw error
    this.#isStuck = true
    if (error.exit) Traffic.of(this.scope.pass).park(this.scope, error.exit)
  }

  #disconnect(): void {
    // A response that has arrived whole leaves its connection to the next request.
    if (this.#response?.complete) void this.#pieces?.return?.()
    else this.#response?.destroy()
    this.#response = this.#pieces = undefined
  }
}
