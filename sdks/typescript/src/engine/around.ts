// What comes between a call and the function of its step or tool: a worker's `aroundStep`.

import { CraneError, Permanent } from '../errors.js'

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
      : 'after aroundStep has returned; call `run` inside it, and return that promise'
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
