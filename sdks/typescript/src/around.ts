// What comes between a call and the function of its step or tool: a worker's `aroundStep`, and the stubs of tests.

import { Permanent } from './errors.js'

/** The attempt of a step or a tool that `aroundStep` wraps. */
export interface StepInfo {
  /** The name of the step or the tool. */
  name: string
  runId: string
  /** The address of the call in its run. */
  step: string
  attempt: number
}

/** Wraps each attempt. It must call `run`, whose result counts whatever it returns itself. */
export type AroundStep = (run: () => Promise<unknown>, step: StepInfo) => unknown

type AnyFunction = (...args: never[]) => unknown

/** What a test calls in place of the function of a step or a tool. */
export interface Stub {
  name: string
  /** What tells it from others of that name: the function of a step, or the declaration of a tool. */
  original: object
  replacement: AnyFunction
}

/** The stubs of the tests' open servers, the oldest first. */
export const stubs = new Set<Stub>()

/** Returns the function, or its stub. */
export function stubbed<F extends AnyFunction>(name: string, fn: F, original: object = fn): F {
  if (!stubs.size) return fn
  return ([...stubs].findLast((stub) => stub.name === name && stub.original === original)?.replacement ?? fn) as F
}

/** Calls `body` inside of `around`. */
export async function wrapped(around: AroundStep, step: StepInfo, body: () => unknown): Promise<unknown> {
  let result: Promise<unknown> | undefined
  await around(() => (result = (async () => body())()), step)
  if (result) return result
  throw new Permanent(`aroundStep has not run "${step.name}"; call its first argument, and return that promise`)
}
