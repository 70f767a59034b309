// The hook in the global `fetch`. Unlike those in undici, it also covers requests with a dispatcher of their own.

import { STATUS_CODES } from 'node:http'
import type { Scope } from '../engine/scope.js'
import { Broken, Relay } from '../model-proxy/relay.js'
import { candidateUrl } from '../model-proxy/routes.js'
import { FRAMES } from '../model-proxy/unrecorded-io.js'
import type { Invocation } from '../support/callables.js'
import { outside } from '../support/context.js'
import { callers } from '../support/frames.js'

/** Takes a call of `fetch` that may be for a model. */
export function onFetch({ original, self, args }: Invocation<typeof fetch>, scope: Scope): unknown {
  const [input, init] = args
  const request = input instanceof Request ? input : undefined
  const url = candidateUrl(init?.method ?? request?.method, request?.url ?? String(input))
  return url && !(init?.body instanceof FormData) ? fetched(scope, url, original.bind(self), ...args) : undefined
}

async function fetched(
  scope: Scope,
  url: URL,
  plain: typeof fetch,
  ...[input, init, ...rest]: Parameters<typeof fetch>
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
    return outside(() => plain(input, { ...init, headers: request.headers, body }, ...rest))
  }
  const stream = new ReadableStream<Uint8Array>({
    async pull(controller) {
      const piece = await relay.read().catch((error: unknown) => {
        release()
        throw error instanceof Broken ? new TypeError('terminated', { cause: error }) : error
      })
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
