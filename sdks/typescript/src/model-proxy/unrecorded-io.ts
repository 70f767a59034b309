// Notices requests that a workflow's own code makes outside of every step, and that a replay therefore repeats.

import { outsideOfSteps, preparation, type Scope } from '../engine/scope.js'
import { warn } from '../engine/warnings.js'
import { clientObserver } from '../http/caller.js'
import { callers, fileOf, isForeign, usersPlace } from '../support/frames.js'
import { isUnspoken, USE_STEP } from '../support/protocols.js'
import { mayBeForModel, ownRoute } from './routes.js'

// Logs and traces, credentials, connections to MCP servers, and files that libraries fetch once.
const HARMLESS_PACKAGES = [
  'pino|winston|bunyan|@logtail|@opentelemetry|@sentry|dd-trace|langsmith|posthog|@posthog',
  'google-auth-library|gcp-metadata|@azure/identity|@azure/msal|@(aws-sdk|smithy)/(credential|token)-provider',
  '@modelcontextprotocol|js-tiktoken|@langchain/core/dist/utils/tiktoken|@openai/agents-\\w+/dist/\\w*[tT]racing',
]
const HARMLESS = new RegExp(`/node_modules/(${HARMLESS_PACKAGES.join('|')})|/protocol/logger\\.\\w+$`)
// Other services have such routes too.
const AMBIGUOUS = /(?<!\/v1)\/(messages|responses)$|\/v1\/interactions$/

/** What to do about a request that may be for a model, by the reason why it is not recorded. */
export const ADVICE = {
  uninstrumented: 'call instrument() and add the provider to [models] in crane.toml, or use a step',
  unreached:
    'move it into a step, or for a model under [models] in crane.toml, create the client inside the workflow with ' +
    "modelUrl('openai'), modelUrl('anthropic') or modelUrl('gemini') as its base URL",
  unlisted: 'for a model, add its provider to [models] in crane.toml; or else move it into a step',
  oldNode: 'this node is too old to record such a request, so upgrade the node, or make the call in a step',
  webSocket:
    "Crane cannot record WebSockets, so use the client's HTTP transport, or open and close the connection " +
    'inside one step',
}

/** How many frames lead from the user's code to a request, at most. `fetch` has many of its own. */
export const FRAMES = 80

clientObserver.onRequest = reportClient

/**
 * Warns of a request for this URL, if the scope is the function itself and the frames are not those of a logger. The
 * advice is given if the URL may be that of a model.
 */
export function reportRequest(scope: Scope, target: string, frames: NodeJS.CallSite[], advice?: string): void {
  const url = URL.canParse(target) ? new URL(target) : undefined
  if (!url || ownRoute(url) || scope.start) return
  const isForModel = mayBeForModel(url) && !AMBIGUOUS.test(url.pathname)
  // A request without a caller follows a redirect. One for a model also counts below a tracer.
  if (!isForModel && (!frames.some(isForeign) || isHarmless(frames))) return
  const forModel = advice && isUnspoken(url.pathname) ? USE_STEP : advice
  report(scope, `an HTTP client to ${url.host}`, frames, mayBeForModel(url) ? forModel : undefined)
}

/** Lists a request to a model that goes past the node. A step is the right place for one that it cannot serve. */
export function reportModelCall(scope: Scope, url: URL): void {
  if (!(scope.start && isUnspoken(url.pathname))) scope.attempt.reportUnrecorded(url.host + url.pathname)
}

/** The advice for a request that no hook has taken, of a client that `instrument` does or does not reach. */
export function adviceFor(upgrade: unknown, isReachable = true): string {
  if (String(upgrade).toLowerCase() === 'websocket') return ADVICE.webSocket
  return isReachable && !preparation.run ? ADVICE.uninstrumented : ADVICE.unreached
}

/** Warns of a request of Crane's own client, if a workflow's own code makes it. */
function reportClient(): void {
  const scope = outsideOfSteps()
  const advice = 'use the recorded methods of WORKFLOW.handle(id), such as signal, or move it into a step'
  const frames = scope && callers(reportClient, FRAMES)
  if (frames && !isHarmless(frames)) report(scope, "Crane's client", frames, advice)
}

function isHarmless(frames: NodeJS.CallSite[]): boolean {
  return frames.some((frame) => HARMLESS.test(fileOf(frame).replaceAll('\\', '/')))
}

function report(scope: Scope, what: string, frames: NodeJS.CallSite[], advice = 'move it into a step'): void {
  const problem = `made a request with ${what} at ${usersPlace(frames)}, which each replay makes again`
  warn(scope, 'unrecorded_io', `the workflow's own code ${problem}; ${advice}`)
}
