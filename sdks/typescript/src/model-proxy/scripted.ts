// In the runs of a test's server whose models are scripted, no request to a model leaves for a provider.

import { preparation, type Scope } from '../engine/scope.js'
import { CraneError, Permanent } from '../errors.js'
import { ADDED, configuredRoute, isOtherInteraction, looksLikeModelCall, type Route } from './routes.js'

/** For the URL of each such server, what tells its test of a failure. */
export const scriptedServers = new Map<string, (error: Error) => void>()

/** Whether the scope belongs to a run of such a server. */
export function isScripted({ attempt }: Scope): boolean {
  return [...scriptedServers.keys()].some((server) => attempt.surroundings.nodes.isFor(server))
}

/**
 * The route for a model at any address, if the scope belongs to a run of such a server. If the request has no way to
 * the script, this fails the step or the workflow that makes it.
 */
export function scriptedRoute(scope: Scope, url: URL, body: Buffer): Route | 'refused' | undefined {
  const { surroundings, bodies } = scope.attempt
  const [, tell] = [...scriptedServers].find(([server]) => surroundings.nodes.isFor(server)) ?? []
  if (!tell) return undefined
  // The proxy serves no interaction with an agent or in the background, but the provider bills it.
  const isUnserved = isOtherInteraction(url, body) && /"(?:agent|model)"\s*:/.test(body.toString())
  if (!isUnserved && !looksLikeModelCall(url, body)) return undefined
  const bases = [...url.pathname.matchAll(/\//g)].map(({ index }) => url.origin + url.pathname.slice(0, index))
  const anywhere = bases.flatMap((base_url) =>
    ['openai', 'anthropic', 'gemini'].map((wire) => ({ wire, base_url, accepts: ADDED })),
  )
  const route = preparation.run && !isUnserved && configuredRoute(url, anywhere)
  if (route) return route
  const advice = preparation.run
    ? 'the model proxy does not serve such a request, so make it in a step, and stub that step'
    : 'call instrument() in the program, or stub the step that makes it'
  const place = url.host + url.pathname
  const message = `server.model cannot answer the request to ${place}, and has not let it pass; ${advice}`
  tell(new CraneError(message))
  bodies.fail(scope, new Permanent(message))
  return 'refused'
}
