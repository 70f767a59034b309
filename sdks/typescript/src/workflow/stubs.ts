// What tests have put in the place of steps and tools.

import { currentScope, currentTool } from '../engine/scope.js'

type AnyFunction = (...args: never[]) => unknown

/** What the runs of a test's server call in place of the function of a step or a tool. */
export interface Stub {
  kind: 'step' | 'tool'
  /** Unlike the function, this stays the same when its module is executed again. */
  name: string
  server: { url: string }
  replacement: AnyFunction
}

/** The stubs of the tests' open servers, the oldest first. */
export const stubs = new Set<Stub>()

/** Returns the function, or its stub if the calling code belongs to a run of that stub's server. */
export function stubbed<F extends AnyFunction>(kind: Stub['kind'], name: string, fn: F): F {
  if (!stubs.size) return fn
  const url = (currentScope()?.attempt.surroundings ?? currentTool())?.nodes.configured[0]?.url
  const stub = [...stubs].findLast((one) => one.kind === kind && one.name === name && one.server.url === url)
  return (stub?.replacement ?? fn) as F
}
