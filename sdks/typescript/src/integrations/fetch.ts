// The hooks in `fetch`. Outside of a workflow, each only calls what it has replaced.
//
// The global function is replaced, which also covers requests with a dispatcher of their own. A client that was made
// earlier has kept the original function, so the dispatcher behind that is patched as well.

import { STATUS_CODES } from 'node:http'
import { buffer } from 'node:stream/consumers'
import { currentScope, type Scope } from '../engine/scope.js'
import { Relay } from '../model-proxy/relay.js'
import { mayBeForModel } from '../model-proxy/routes.js'
import { FRAMES } from '../model-proxy/unrecorded-io.js'
import { outside } from '../support/context.js'
import { callers } from '../support/frames.js'

const DISPATCHER = Symbol.for('undici.globalDispatcher.1')

/** A request as `fetch` gives it to a dispatcher of undici. */
interface Dispatched {
  origin?: string | URL
  path: string
  method: string
  headers?: Record<string, string> | string[]
  body?: string | Uint8Array | AsyncIterable<Uint8Array> | null
}

/** What gets the response of a dispatcher. */
interface Handler {
  onConnect(abort: (reason: unknown) => void): void
  onHeaders(status: number, headers: Buffer[], resume: () => void, statusText: string): unknown
  onData(piece: Buffer): unknown
  onComplete(trailers: string[]): void
  onError(error: unknown): void
}

type Dispatch = (request: Dispatched, handler: Handler) => boolean

const patched = new WeakSet<object>()

/** Sends the requests for models that are made inside a workflow to the node. */
export function patchFetch(): void {
  const plain = globalThis.fetch
  if (!patched.has(plain)) {
    const fetch: typeof plain = (input, init) => {
      const scope = currentScope()
      const request = scope && input instanceof Request ? input : undefined
      const url = scope && candidate(init?.method ?? request?.method, request?.url ?? String(input))
      return url && !(init?.body instanceof FormData) ? fetched(scope, url, plain, input, init) : plain(input, init)
    }
    patched.add((globalThis.fetch = Object.assign(fetch, plain)))
  }
  // Node makes the dispatcher when it loads its `fetch`.
  new Headers()
  const dispatcher = (globalThis as { [DISPATCHER]?: { dispatch: Dispatch } })[DISPATCHER]
  if (!dispatcher || patched.has(dispatcher)) return
  patched.add(dispatcher)
  const dispatch = dispatcher.dispatch.bind(dispatcher)
  dispatcher.dispatch = (request, handler) => {
    const scope = currentScope()
    const url = scope && candidate(request.method, String(request.origin).replace(/\/$/, '') + request.path)
    if (!url || !('onHeaders' in handler)) return dispatch(request, handler)
    dispatched(scope, url, dispatch, request, handler).catch((error: unknown) => handler.onError(error))
    return true
  }
}

function candidate(method: string | undefined, target: string): URL | undefined {
  const url = method?.toUpperCase() === 'POST' && URL.canParse(target) ? new URL(target) : undefined
  return url && mayBeForModel(url) ? url : undefined
}

async function fetched(
  scope: Scope,
  url: URL,
  plain: typeof fetch,
  ...[input, init]: Parameters<typeof fetch>
): Promise<Response> {
  const relay = new Relay(scope, callers(fetched, FRAMES))
  const request = new Request(input, init)
  const signal = init?.signal ?? request.signal
  const body = Buffer.from(await request.arrayBuffer())
  signal.throwIfAborted()
  const release = scope.attempt.onAbort(signal, () => relay.abort(signal.reason))
  const isRelayed = await relay.send(url, request.headers, body).catch((error: unknown) => {
    release()
    throw error
  })
  if (!isRelayed) {
    release()
    // Without the scope, the dispatcher does not look at it again.
    return outside(() => plain(input, { ...init, headers: request.headers, body }))
  }
  const stream = new ReadableStream<Uint8Array>({
    async pull(controller) {
      const piece = await relay.read()
      // Some clients take over the memory of a piece.
      if (piece.length) return controller.enqueue(new Uint8Array(piece))
      release()
      signal.throwIfAborted()
      controller.close()
    },
    cancel(reason) {
      release()
      relay.abort(reason)
    },
  })
  const { status, headers } = relay
  const response = new Response(status === 204 ? null : stream, { status, statusText: STATUS_CODES[status], headers })
  return Object.defineProperty(response, 'url', { value: url.href })
}

async function dispatched(scope: Scope, url: URL, dispatch: Dispatch, request: Dispatched, handler: Handler) {
  const relay = new Relay(scope, callers(dispatched, FRAMES))
  const given = request.body ?? ''
  const body = typeof given === 'string' || given instanceof Uint8Array ? Buffer.from(given) : await buffer(given)
  let resume = () => {}
  let failure: { reason: unknown } | undefined
  handler.onConnect((reason) => {
    failure = { reason }
    relay.abort(reason)
    resume()
  })
  if (!(await relay.send(url, pairs(request.headers), body)))
    return void outside(() => dispatch({ ...request, body }, handler))
  const headers = relay.headers.flat().map((text) => Buffer.from(text, 'latin1'))
  handler.onHeaders(relay.status, headers, () => resume(), STATUS_CODES[relay.status] ?? '')
  for (let piece = await relay.read(); piece.length && !failure; piece = await relay.read()) {
    const resumed = new Promise<void>((resolve) => (resume = resolve))
    if (handler.onData(piece) === false) await resumed
  }
  if (failure) throw failure.reason
  handler.onComplete([])
}

function pairs(headers: Dispatched['headers'] = {}): [string, string][] {
  const flat = Array.isArray(headers) ? headers : Object.entries(headers).flat()
  return flat.flatMap((name, at): [string, string][] => (at % 2 ? [] : [[name.toLowerCase(), String(flat[at + 1])]]))
}
