// What comes between a call and the function of its step or tool: a worker's `aroundStep`, and the stubs of tests.

import { CraneError, Permanent } from '../errors.js'
import { currentScope, currentTool } from './scope.js'

/** The attempt of a step or a tool that `aroundStep` wraps. */
export interface StepInfo {
  /** The name of the step or the tool. */
  name: string
  runId: string
  /** The address of the call in its run. */
  step: string
  attempt: number
}

/** Wraps each attempt. It must call `run` once, whose result counts whatever it returns itself. */
export type AroundStep = (run: () => Promise<unknown>, step: StepInfo) => unknown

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

/** Calls `body` inside of `around`, at most once. */
export async function wrapped(
  around: AroundStep,
  step: StepInfo,
  body: () => unknown,
  log: (message: string) => void,
): Promise<unknown> {
  let result: Promise<unknown> | undefined
  let refusal: Error | undefined
  let hasReturned = false
  const refuse = () => {
    const problem = result
      ? 'twice in one attempt; call it once, and repeat it with the option `retry`'
      : 'after its own end; return the promise of `run`'
    refusal ??= new CraneError(`aroundStep cannot run "${step.name}" ${problem}`)
    log(`warning: step ${step.step} of run ${step.runId}: ${refusal.message}`)
    return Promise.reject(refusal)
  }
  const run = () => {
    const promise = result || hasReturned ? refuse() : (result = (async () => body())())
    promise.catch(() => {})
    return promise
  }
  try {
    await around(run, step)
  } catch (error) {
    // The refusal must not hide what the step has done.
    if (!refusal || error !== refusal) throw error
  } finally {
    hasReturned = true
  }
  if (result) return result
  throw new Permanent(`aroundStep has not run "${step.name}"; call its first argument, and return that promise`)
}
