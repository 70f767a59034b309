// The hooks in `node:http` and `node:https`, on which most clients besides `fetch` build.
//
// Each request asks its agent for a socket. One for a configured provider gets a `RelaySocket` instead, and any other
// goes on to its agent untouched.

import { type Agent, ClientRequest, type RequestOptions } from 'node:http'
import { outsideOfSteps, preparation, type Scope } from '../engine/scope.js'
import { ownAgents } from '../http/endpoint.js'
import { Relay } from '../model-proxy/relay.js'
import { candidateUrl } from '../model-proxy/routes.js'
import { isScripted } from '../model-proxy/scripted.js'
import { adviceFor, FRAMES, reportRequest } from '../model-proxy/unrecorded-io.js'
import type { Invocation } from '../support/callables.js'
import { outside } from '../support/context.js'
import { callers } from '../support/frames.js'
import { isBun, isDeno } from '../support/runtimes.js'
import { type Answer, RelaySocket, type Sent } from './relay-socket.js'

/** Only Node lets a request take any stream as its socket. */
export const CAN_ROUTE_HTTP = !isBun && !isDeno

/** A request with what Node's agents use of it. */
type Request = ClientRequest & { agent?: object; onSocket(socket: unknown, error?: unknown): void }

type AddRequest = (request: Request, options: RequestOptions, ...rest: unknown[]) => unknown

/** The requests that a relay looks at, and reports if it has to. */
const taken = new WeakSet<object>()

/** Warns of a request that a workflow's own code makes. */
export function onHttpRequest(request: Request): void {
  const scope = outsideOfSteps()
  if (!scope || ownAgents.has(request.agent!) || taken.has(request)) return
  const advice = adviceFor(request.getHeader('upgrade'), CAN_ROUTE_HTTP && !!request.agent)
  reportRequest(scope, targetOf(request), callers(onHttpRequest, FRAMES), advice)
}

/** Takes a call of an agent's `addRequest` that may be for a model. */
export function onAddRequest({ original, self, args }: Invocation<AddRequest>, scope: Scope): true | undefined {
  const [request, options] = args
  const isRouting = CAN_ROUTE_HTTP && (preparation.run || isScripted(scope)) && !scope.attempt.record.usesLegacyRules
  const url = isRouting && !ownAgents.has(self as Agent) && candidateUrl(request.method, targetOf(request))
  if (!url) return undefined
  taken.add(request)
  const relay = new Relay(scope, callers(onAddRequest, FRAMES))
  const answer = async ({ headers, body }: Sent, signal: AbortSignal): Promise<Answer> => {
    if (await relay.send(url, headers, body)) return relay
    return sendItself({ ...options, agent: self as Agent, path: request.path, signal }, { headers, body })
  }
  relay
    .mayServe(url)
    .then((isServed) => {
      if (!isServed) return void original.apply(self, args)
      request.onSocket(new RelaySocket(request, answer).once('close', () => relay.abort(undefined)))
    })
    .catch((error: unknown) => request.onSocket(undefined, error))
  return true
}

/** A request through a forward proxy has its whole URL as its path. */
function targetOf(request: Request): string {
  const host = request.getHeader('host') ?? request.host
  return request.path.startsWith('/') ? `${request.protocol}//${host}${request.path}` : request.path
}

/** Makes a request anew whose body has turned out not to be for the node. */
function sendItself(options: RequestOptions, { headers, body }: Sent): Promise<Answer> {
  const kept = Object.fromEntries(headers.filter(([name]) => name !== 'transfer-encoding' && name !== 'expect'))
  return new Promise((resolve, reject) => {
    // Without the scope, the hooks do not look at it again.
    const request = outside(() => new ClientRequest({ ...options, headers: kept }))
    request.on('error', reject).on('response', (response) => {
      const pieces: AsyncIterator<Buffer, undefined> = response[Symbol.asyncIterator]()
      const given = Object.entries(response.headersDistinct)
      resolve({
        status: response.statusCode ?? 500,
        headers: given.flatMap(([name, values = []]) => values.map((value): [string, string] => [name, value])),
        read: async () => (await pieces.next()).value ?? Buffer.alloc(0),
      })
    })
    request.end(body)
  })
}
