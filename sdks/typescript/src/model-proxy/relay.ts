// Carries one request to the model proxy, and its answer back.
//
// The client gets what the provider has said, and never a failure of Crane:
//   the node is away, or its connection breaks    the request is repeated, and joins its call
//   a stream goes on as another answer            the function runs again from the top
//   the node has fenced the attempt               the function leaves, as for a suspension
//
// A function that leaves gets an answer whose body never comes. A request without any would leave the timer of the
// client running, and keep the process alive.

import { createHash, randomUUID } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import type { Attempt } from '../engine/attempt.js'
import { forgotten, lateError } from '../engine/calls.js'
import { type Arrival, Order } from '../engine/order.js'
import { preparation, type Scope } from '../engine/scope.js'
import { type Exit, Traffic } from '../engine/traffic.js'
import { ApiError, CraneError, Unreachable } from '../errors.js'
import { backoff, type Request } from '../http/endpoint.js'
import type { Nodes } from '../http/nodes.js'
import { isTooLarge, sizeOf } from '../http/outages.js'
import { outside } from '../support/context.js'
import { detached } from '../support/detached.js'
import { AnswerIds } from './answer-ids.js'
import {
  configuredRoute,
  isOtherInteraction,
  looksLikeModelCall,
  ownRoute,
  type Provider,
  type Route,
} from './routes.js'
import { isScripted, scriptedRoute } from './scripted.js'
import { ADVICE, reportModelCall, reportRequest } from './unrecorded-io.js'

const PROVIDERS_MS = 60_000
// After this silence the request is repeated, in case the node has vanished. The model's own timeout is the node's.
const SILENCE_MS = 75_000
const CONNECTION_HEADERS = ['connection', 'content-length', 'keep-alive', 'te', 'transfer-encoding', 'upgrade']
const UNSENT_HEADERS = [...CONNECTION_HEADERS, 'accept-encoding', 'content-type', 'expect', 'host']
const CREDENTIALS = /authorization|api-?key|cookie|token$|^x-crane-/
const KEYS = ['authorization', 'api-key', 'x-api-key', 'x-goog-api-key']
// The events after which a client takes a stream for complete.
const LAST_EVENT = new RegExp(
  '^data: ?\\[DONE\\]|^(?:event: ?|data: ?\\{"type": ?")(?:response\\.(?:completed|incomplete|failed)|message_stop)' +
    '|^(?:event: ?|data:.*"event_type": ?")interaction\\.completed',
  'm',
)
// With this last byte, the node says that the provider has broken its stream off.
const BREAK = 0xff
const NOTHING = Buffer.alloc(0)

const providers = new WeakMap<Nodes, { until: number; list: Provider[] }>()
// The requests of an attempt share one look at the list, and so keep their order.
const looks = new WeakMap<Attempt, Promise<string>>()

/** Ends the work on a request whose function is abandoned, or has to leave. */
class Stuck extends Error {
  constructor(readonly exit?: Exit) {
    super('the request cannot get its answer in this attempt')
  }
}

/** What undici gives its handler if a connection ends before its response does. */
export class Broken extends Error {
  override name = 'SocketError'
  readonly code = 'UND_ERR_SOCKET'

  constructor() {
    super('the provider broke its answer off; run `crane runs show` to see the cause')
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
  #step = ''
  #isStream = false
  /** Set while the request has a place in that order. */
  #arrivals: Order | undefined
  #number = 0
  /** What it has in common with equal requests. */
  #twin = ''
  #pending: Buffer = NOTHING
  readonly #ids = new AnswerIds()
  #isBroken = false
  #delivered = 0
  #isStuck = false

  constructor(
    readonly scope: Scope,
    /** The callers of the client. */
    readonly frames: NodeJS.CallSite[],
  ) {
    this.#nodes = scope.attempt.surroundings.nodes
  }

  /** Whether `send` may take a request, as far as its URL tells. If not, the request is reported, and goes its own way. */
  async mayServe(url: URL): Promise<boolean> {
    try {
      return isScripted(this.scope) || !!(await this.#route(url))
    } catch (error) {
      this.#stop(error)
      return true
    }
  }

  /**
   * Sends the request once all before it is durable, and waits for the beginning of the answer. Returns false if it is
   * not for a configured provider.
   */
  async send(url: URL, headers: Iterable<[string, string]>, body: Buffer): Promise<boolean> {
    try {
      const given = new Map(headers)
      const route = await this.#route(url, body, given.get('content-encoding'))
      if (!route) return false
      this.#checkScope()
      // An equal request could overtake this one during the check.
      const traffic = this.#open(route, given, body)
      await this.#checkAwaited()
      this.#pending = await traffic.during(Promise.resolve(traffic.durable()).then(() => this.#receive()))
      this.#begin()
      if (!this.#isStream) await this.#takeTurn()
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
      if (!data.length && this.#pieces) data = await Traffic.of(this.scope.attempt).during(this.#receive())
      if (this.#arrivals) data = await this.#untilLastEvent(data)
    } catch (error) {
      this.#stop(error)
    }
    if (this.#isStuck) return new Promise(() => {})
    this.#ids.note(Traffic.of(this.scope.attempt), data, this.#isStream)
    if (this.#isBroken && !data.length) throw new Broken()
    return data
  }

  /** Stops waiting, with this error. The call goes on at the node. */
  abort(reason: unknown): void {
    this.#aborted.abort(reason)
    this.#leaveOrder()
    this.#disconnect()
  }

  /** Gives the request its place in the order, and finds its route. One that has none is reported. */
  async #route(url: URL, body?: Buffer, encoding = 'identity'): Promise<Route | undefined> {
    const { scope } = this
    if (!this.#arrivals && !scope.isOver && !scope.attempt.isClosed) {
      this.#number = (this.#arrivals = Order.of(scope)).beginRequest()
    }
    // Without `instrument()`, only the testing kit has the hooks installed, to keep requests from real providers.
    const listed = preparation.run && (await this.#providers())
    const isCounted = !(body && isOtherInteraction(url, body))
    const known = listed && (ownRoute(url, listed) ?? (isCounted ? configuredRoute(url, listed) : undefined))
    const route = known ?? (body && scriptedRoute(scope, url, body))
    if (route === 'refused') throw new Stuck()
    // The node reads no compressed body. Its refusal is still better than a test that reaches a real provider.
    const isUnreadable = !!route?.origin && encoding.toLowerCase() !== 'identity' && !isScripted(scope)
    if (route && !isUnreadable && !route.isRefused && !(route.isAdded && scope.attempt.record.usesLegacyRules))
      return route
    this.#leaveOrder()
    if (route?.isRefused) reportRequest(scope, url.href, this.frames, ADVICE.oldNode)
    else if (!body) reportRequest(scope, url.href, this.frames, ADVICE.unlisted)
    else if (isUnreadable || (listed && looksLikeModelCall(url, body))) reportModelCall(scope, url)
    else reportRequest(scope, url.href, this.frames)
    return undefined
  }

  /** Returns what comes before the last event of a stream. That event follows with all the rest, in its turn. */
  async #untilLastEvent(data: Buffer): Promise<Buffer> {
    const at = data.length ? data.toString('latin1').search(LAST_EVENT) : 0
    if (at > 0) this.#pending = data.subarray(at)
    if (at) return at < 0 ? data : data.subarray(0, at)
    // A client may read on to the end, which must not depend on the network any more.
    const pieces = [data]
    while (this.#pieces) pieces.push(await Traffic.of(this.scope.attempt).during(this.#receive()))
    await this.#takeTurn()
    return Buffer.concat(pieces)
  }

  /** Waits until the end of the answer may reach the client. */
  async #takeTurn(): Promise<void> {
    const [arrivals, { signal }] = [this.scope.arrivals, this.#aborted]
    if (this.#arrivals && arrivals) {
      await new Promise<void>((deliver) => {
        const name = this.#step || `request ${this.#number}`
        const arrival: Arrival = { name, number: 0, request: this.#number, deliver, isCancelled: () => signal.aborted }
        if (signal.aborted || arrivals.arrive(arrival)) deliver()
        else signal.addEventListener('abort', () => deliver())
      })
      Traffic.of(this.scope.attempt).activeAt = performance.now()
    }
    this.#leaveOrder()
    this.#checkScope()
  }

  /** The node has the request, or will not get it. */
  #begin(): void {
    const asking = this.scope.attempt.traffic?.asking
    if (asking?.get(this.#twin) === this.#request?.headers?.['x-crane-request']) asking?.delete(this.#twin)
    this.#arrivals?.answerBegins(this.#number)
  }

  #leaveOrder(): void {
    this.#begin()
    this.#arrivals?.endRequest(this.#number)
    this.#arrivals = undefined
  }

  async #providers(): Promise<Provider[]> {
    const { attempt } = this.scope
    const known = providers.get(this.#nodes)
    if (known && performance.now() < known.until) return known.list
    try {
      const request = { method: 'GET', path: '/proxy', timeoutMs: SILENCE_MS }
      const look = () => this.#nodes.request(request, () => attempt.isClosed)
      if (!looks.has(attempt)) looks.set(attempt, detached(look))
      const body = await looks.get(attempt)!
      looks.delete(attempt)
      const list = (JSON.parse(body) as { providers: Provider[] }).providers
      providers.set(this.#nodes, { until: performance.now() + PROVIDERS_MS, list })
      return list
    } catch (error) {
      const isOld = error instanceof ApiError && error.status === 404
      const reason = isOld ? 'it has none; upgrade it, or do without instrument()' : (error as Error).message
      attempt.bodies.fail(attempt.root, new CraneError(`cannot use the model proxy of the node: ${reason}`))
      throw new Stuck()
    }
  }

  async #checkAwaited(): Promise<void> {
    const waits = this.scope.waits.splice(0)
    if (waits.length) await nextTurn()
    const ignored = waits.find((call) => call.isForgotten)
    if (!ignored) return this.#checkScope()
    this.scope.attempt.bodies.fail(this.scope, forgotten(ignored))
    throw new Stuck()
  }

  #open(route: Route, given: Map<string, string>, body: Buffer): Traffic {
    const { attempt, id } = this.scope
    const traffic = Traffic.of(attempt)
    // A worker that stops begins nothing new, but lets its steps end.
    if (attempt.surroundings.isDraining && !id) {
      traffic.hasWithheld = true
      attempt.wake()
      throw new Stuck()
    }
    const headers = sentHeaders(route, given)
    // Equal requests get their answers in the order in which the node has them.
    this.#twin = `${id} ${createHash('sha1').update(body).digest('base64')}`
    const earlier = traffic.asking.get(this.#twin)
    if (earlier) headers['x-crane-after'] = earlier
    traffic.asking.set(this.#twin, (headers['x-crane-request'] = randomUUID()))
    headers['x-crane-mark-break'] = '1'
    attempt.cost.addRequest(body.length)
    traffic.lacksIds ||= route.path.startsWith('gemini/')
    const path = `${traffic.address(this.scope)}/${route.path}`
    // The address has its own token. That of the worker must not be passed on as the client's key.
    this.#request = { method: 'POST', path, headers, body, timeoutMs: SILENCE_MS, isAnonymous: true }
    return traffic
  }

  async #receive(): Promise<Buffer> {
    for (let failures = 0; ; failures++) {
      this.#checkScope()
      const node = this.#nodes.current
      try {
        const data = await (this.#pieces ? this.#next() : this.#connect())
        this.#checkScope()
        if (data) return this.#count(data)
      } catch (error) {
        if (!(error instanceof Unreachable || error instanceof ApiError)) throw error
        const isSilent = error instanceof Unreachable && error.sent && error.code === 'ETIMEDOUT'
        if (!isSilent && !this.#aborted.signal.aborted) await outside(() => this.#nodes.failed(node, error))
      }
      this.#disconnect()
      if (failures) await sleep(backoff(failures - 1))
    }
  }

  /** Returns the first bytes that the client does not have yet, or nothing for another try. */
  async #connect(): Promise<Buffer | undefined> {
    const request = { ...this.#request, signal: this.#aborted.signal }
    const response = (this.#response = await detached(() => this.#nodes.current.open(request)))
    this.#pieces = response[Symbol.asyncIterator]()
    const { statusCode: status = 500, headers } = response
    const { 'x-crane-refused': refusal, 'x-crane-step': step, 'x-crane-attempt': attempt } = headers
    if (refusal === 'budget' || refusal === 'ended') throw new Stuck('suspend')
    const isStream = status < 300 && headers['content-type']?.includes('event-stream')
    const pieces = [await this.#next()]
    // An answer that the client gets whole can be exchanged for another until its last byte.
    while (!isStream && this.#pieces) pieces.push(await this.#next())
    const data = Buffer.concat(pieces)
    if (refusal === 'unavailable' || !(refusal || step || isForClient(request, response, data))) return undefined
    const call = `${status} ${step} ${attempt}`
    if (this.#delivered) return this.#skip(call, data)
    ;[this.status, this.#call, this.#step, this.#isStream] = [status, call, String(step ?? ''), !!isStream]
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
      // The end of a response starts the idle timer of its connection, which must not keep the context of the reader.
      const next = await detached(() => this.#pieces?.next())
      if (next && !next.done) return next.value
    } catch (error) {
      throw new Unreachable(this.#nodes.current.url, error as Error)
    }
    this.#response = this.#pieces = undefined
    return NOTHING
  }

  /** The client will get these bytes, so an answer that is asked for again goes on behind them. */
  #count(data: Buffer): Buffer {
    if (data.at(-1) === BREAK) {
      this.#isBroken = true
      this.#disconnect()
      return data.subarray(0, -1)
    }
    this.#delivered += data.length
    this.#digest.update(data)
    return data
  }

  #checkScope(): void {
    const { scope } = this
    if (scope.attempt.isClosed || (scope.isOver && !scope.start)) throw new Stuck()
    this.#aborted.signal.throwIfAborted()
    if (scope.isOver) throw lateError(scope, 'a model')
  }

  #stop(error: unknown): void {
    this.#leaveOrder()
    this.#disconnect()
    if (!(error instanceof Stuck)) throw error
    this.#isStuck = true
    this.scope.attempt.overdue.halt(this.scope)
    if (error.exit) Traffic.of(this.scope.attempt).park(this.scope, error.exit)
  }

  #disconnect(): void {
    // A response that has arrived whole leaves its connection to the next request.
    if (this.#response?.complete) void detached(() => this.#pieces?.return?.())
    else this.#response?.destroy()
    this.#response = this.#pieces = undefined
  }
}

/** Whether an answer that names no call is more than the page of an outage. */
function isForClient(request: Request, { statusCode: status = 500, headers }: IncomingMessage, data: Buffer): boolean {
  const isOfNode = 'x-request-id' in headers && 'x-content-type-options' in headers && /^\s*\{/.test(String(data))
  return (isOfNode && (status < 500 || data.includes('"error"'))) || isTooLarge(status, sizeOf(request))
}

/** The node gets the client's credentials only if an entry forwards them. Of a key it gets a fingerprint. */
function sentHeaders({ origin, forwarded }: Route, given: Map<string, string>): Record<string, string> {
  const isSent = (name: string) =>
    !UNSENT_HEADERS.includes(name) && (forwarded.includes(name) || !CREDENTIALS.test(name))
  const headers = Object.fromEntries([...given].filter(([name]) => isSent(name)))
  const key = KEYS.map((name) => given.get(name)).find(Boolean)
  if (key) headers['x-crane-key'] = createHash('sha256').update(key).digest('hex').slice(0, 16)
  if (origin) headers['x-crane-origin'] = origin
  return headers
}
