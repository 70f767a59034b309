// The requests that the code of a task sends to its worker's server outlast an outage, for as long as the task lasts.

import { currentScope, currentTool } from '../engine/scope.js'
import type { Request } from './endpoint.js'
import type { Nodes } from './nodes.js'
import { isOfCrane, isOutage } from './outages.js'

const KEYLESS_CALLS = ['cancel_run', 'stop_thread', 'set_thread_state']

/** The code of a task. */
export interface Caller {
  nodes: Nodes
  isOver(): boolean
  /** Whether a replay would repeat its request anyway. */
  mayRepeat?: boolean
}

/** The task that the calling code belongs to. */
export function caller(): Caller | undefined {
  const scope = currentScope()
  if (!scope) return currentTool()
  const { attempt, call } = scope
  const mayRepeat = !!call && KEYLESS_CALLS.includes(call.request.target) && !scope.isAtMostOnce
  return { nodes: attempt.surroundings.nodes, isOver: () => scope.isOver || attempt.isClosed, mayRepeat }
}

/** Whether a task waits for the end of this failure. Crane's own refusals, such as a full quota, are not waited out. */
export function outlasts(task: Caller | undefined, error: unknown, request: Request): boolean {
  return !!task && isOutage(error, request) && !(isOfCrane(error) && error.status !== 503) && !task.isOver()
}
