// The requests that the code of a task sends to its worker's server outlast an outage, for as long as the task lasts.

import { storage } from '../support/context.js'
import type { Request } from './endpoint.js'
import type { Nodes } from './nodes.js'
import { isOfCrane, isOutage } from './outages.js'

/** The code of a task. */
export interface Caller {
  runId: string
  nodes: Nodes
  isOver(): boolean
  /** Whether a replay would repeat its request anyway. */
  mayRepeat?: boolean
}

/** What the context of a workflow or a tool tells the requests of its code. */
export interface CallerContext {
  caller(): Caller
}

/** Is told what Crane's client does. */
export const clientObserver: {
  /** Comes before each request. */
  onRequest?: () => void
  /** Comes before a wait for a run, in a stream or in a request with `wait`. Its result is called afterwards. */
  onWait?: () => (() => void) | undefined
} = {}

/** The task that the calling code belongs to. */
export function caller(): Caller | undefined {
  return (storage.getStore() as CallerContext | undefined)?.caller()
}

/** Whether a task waits for the end of this failure. Crane's own refusals, such as a full quota, are not waited out. */
export function outlasts(task: Caller | undefined, error: unknown, request: Request): boolean {
  return !!task && isOutage(error, request) && !(isOfCrane(error) && error.status !== 503) && !task.isOver()
}
