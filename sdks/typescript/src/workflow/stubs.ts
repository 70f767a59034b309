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

/** The calls whose answers the tests want to lose, and how many more of each. */
export const losses = new Set<Omit<Stub, 'replacement'> & { times: number }>()

/** Returns the function, or its stub if the calling code belongs to a run of that stub's server. */
export function stubbed<F extends AnyFunction>(kind: Stub['kind'], name: string, fn: F): F {
  if (!stubs.size && !losses.size) return fn
  const url = (currentScope()?.attempt.surroundings ?? currentTool())?.nodes.configured[0]?.url
  const applies = (one: Omit<Stub, 'replacement'>) => one.kind === kind && one.name === name && one.server.url === url
  const chosen = [...stubs].findLast(applies)?.replacement ?? fn
  const loss = [...losses].find(applies)
  if (loss && !--loss.times) losses.delete(loss)
  return (loss ? unanswered(chosen) : chosen) as F
}

/** Lets a function run, and then fails as a connection does that breaks before the response. */
function unanswered(fn: AnyFunction): AnyFunction {
  return async function (this: unknown, ...args) {
    await Promise.allSettled([(async () => fn.apply(this, args))()])
    throw Object.assign(new Error('the test has lost the answer'), { code: 'ECONNRESET' })
  }
}
