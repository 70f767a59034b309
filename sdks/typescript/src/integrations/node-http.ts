// The hook in `node:http` and `node:https`, on which most clients besides `fetch` build.

import type { ClientRequest } from 'node:http'
import { outsideOfSteps } from '../engine/scope.js'
import { ownAgents } from '../http/endpoint.js'
import { FRAMES, reportRequest } from '../model-proxy/unrecorded-io.js'
import { callers } from '../support/frames.js'

/** Warns of a request that a workflow's own code makes. */
export function onHttpRequest(request: ClientRequest & { agent?: object }): void {
  const scope = outsideOfSteps()
  if (!scope || ownAgents.has(request.agent!)) return
  const host = request.getHeader('host') ?? request.host
  reportRequest(scope, `${request.protocol}//${host}${request.path}`, callers(onHttpRequest, FRAMES), false)
}
