// The hooks in undici, the library behind Node's `fetch`. They reach a client that has kept the original function.

import { STATUS_CODES } from 'node:http'
import { buffer } from 'node:stream/consumers'
import { types } from 'node:util'
import { outsideOfSteps, type Scope } from '../engine/scope.js'
import { Relay } from '../model-proxy/relay.js'
import { candidateUrl } from '../model-proxy/routes.js'
import { adviceFor, FRAMES, reportRequest } from '../model-proxy/unrecorded-io.js'
import type { Invocation } from '../support/callables.js'
import { outside } from '../support/context.js'
import { callers } from '../support/frames.js'

const DISPATCHERS = [1, 2].map((version) => Symbol.for(`undici.globalDispatcher.${version}`))

/** A request as `fetch` gives it to a dispatcher of undici. */
interface Dispatched {
  origin?: string | URL
  path: string
  method: string
  upgrade?: string | null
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

/** What gets the response since undici 8. */
interface ControlledHandler {
  onRequestStart?(controller: object, context: object): void
  onResponseStart(controller: object, status: number, headers: object, statusText: string): void
  onResponseData?(controller: object, piece: Buffer): void
  onResponseEnd?(controller: object, trailers: object): void
  onResponseError?(controller: object, error: unknown): void
}

type Dispatch = (request: Dispatched, handler: Handler | ControlledHandler, ...rest: unknown[]) => boolean

/** For each dispatcher that `patchable` has registered, the object with its `dispatch`. */
const holders = new WeakMap<object, object>()

/** The global dispatchers, one for each version of their interface. Bun and Deno have none. */
export function globalDispatchers(): object[] {
  // Node makes its dispatcher when it loads its `fetch`.
  new Headers()
  return DISPATCHERS.flatMap((key) => patchable(key) ?? [])
}

/** A composed dispatcher is a proxy that ignores a new `dispatch`, so one that takes it is registered in its place. */
function patchable(key: symbol): object | undefined {
  const dispatcher = Reflect.get(globalThis, key) as { dispatch: Dispatch } | undefined
  if (!dispatcher || !types.isProxy(dispatcher)) return dispatcher
  if (holders.has(dispatcher)) return holders.get(dispatcher)
  const holder = { dispatch: dispatcher.dispatch }
  const outer = new Proxy(dispatcher, { get: (inner, name) => Reflect.get(name === 'dispatch' ? holder : inner, name) })
  holders.set(outer, holder)
  return Reflect.set(globalThis, key, outer) ? holder : dispatcher
}

/** Warns of a request that a workflow's own code makes. */
export function onUndiciRequest({ origin, path, upgrade }: Dispatched): void {
  const scope = outsideOfSteps()
  if (!scope) return
  reportRequest(scope, String(origin).replace(/\/$/, '') + path, callers(onUndiciRequest, FRAMES), adviceFor(upgrade))
}

/** Takes a call of `dispatch` that may be for a model. */
export function onDispatch({ original, self, args }: Invocation<Dispatch>, scope: Scope): true | undefined {
  const [request, given, ...rest] = args
  const url = candidateUrl(request.method, String(request.origin).replace(/\/$/, '') + request.path)
  const handler = url && ('onHeaders' in given ? given : 'onResponseStart' in given && adapted(given))
  if (!handler) return undefined
  const passOn = (body: Buffer) => original.call(self, { ...request, body }, given, ...rest)
  dispatched(scope, url, passOn, request, handler).catch((error: unknown) => handler.onError(error))
  return true
}

function adapted(handler: ControlledHandler): Handler {
  let onAbort: ((reason: unknown) => void) | undefined
  let onResume: (() => void) | undefined
  const controller = {
    aborted: false,
    paused: false,
    rawHeaders: [] as Buffer[],
    abort(reason: unknown) {
      Object.assign(controller, { aborted: true, reason })
      onAbort?.(reason)
    },
    pause() {
      controller.paused = true
    },
    resume() {
      controller.paused = false
      onResume?.()
    },
  }
  return {
    onConnect(abort) {
      onAbort = abort
      handler.onRequestStart?.(controller, {})
    },
    onHeaders(status, raw, resume, statusText) {
      onResume = resume
      controller.rawHeaders = raw
      const headers = Object.fromEntries(pairs(raw.map((bytes) => bytes.toString('latin1'))))
      handler.onResponseStart(controller, status, headers, statusText)
    },
    onData(piece) {
      handler.onResponseData?.(controller, piece)
      return !controller.paused
    },
    onComplete: () => handler.onResponseEnd?.(controller, {}),
    onError: (error) => handler.onResponseError?.(controller, error),
  }
}

async function dispatched(
  scope: Scope,
  url: URL,
  passOn: (body: Buffer) => unknown,
  request: Dispatched,
  handler: Handler,
) {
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
  if (!(await relay.send(url, pairs(request.headers), body))) return void outside(() => passOn(body))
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
