// The option `reconcile`: the functions that find out whether a call in doubt has had its effect.
//
// A look-up runs as a task of its own, in any worker. It finds its function by the step's name, and its arguments in
// the record.

import { inspect, isDeepStrictEqual } from 'node:util'
import type { z } from 'zod'
import { lookUpTool } from '../compat.js'
import { workers } from '../discovery/workers.js'
import { warnIfChanged } from '../engine/changed-values.js'
import { argumentsOf, type Ignored } from '../engine/identity.js'
import { difference, keepOutput } from '../engine/lenient-outputs.js'
import { details } from '../engine/recorded-errors.js'
import { rebuild } from '../engine/recorded-outputs.js'
import { misused } from '../engine/warnings.js'
import { type ErrorClass, NoEffect, Permanent } from '../errors.js'
import { describe } from '../protocol/causes.js'
import { sendable } from '../protocol/messages.js'
import { decode } from '../serialization/decode.js'
import { withFiles } from '../serialization/file-values.js'
import { encodeOutput } from '../serialization/outputs.js'
import { dotted } from '../serialization/packing.js'
import { isInTask } from '../support/context.js'
import { Definer } from '../support/reloads.js'
import { stubbed } from './stubs.js'

/**
 * What a look-up returns for a call with the result `R`: that result, or `true` if the call has none; `NoEffect` to
 * have the call made again; `Permanent` to fail it; or a sign that it has found nothing.
 */
export type Finding<R> = R | ([R] extends [void | null] ? true : never) | NoEffect | Permanent | Nothing

type Nothing = null | undefined | false | never[]

/** The look-up of a step or a tool. */
export interface LookUp {
  /** Calls the user's function for a recorded input. */
  find(input: unknown): unknown
  /** Returns the JSON of a result as the call would send it. Throws if it does not fit. */
  write(value: unknown): Promise<string>
}

/** What the look-up of a step depends on. */
interface OfStep {
  fn(...args: unknown[]): unknown
  ignore: Ignored[] | undefined
  output: z.ZodType | undefined
  mayPack: boolean
}

const EMPTY = ['[]', '{}']

const ofSteps = new Map<string, OfStep & { definer: Definer }>()

/** Checks the option `reconcile`, and returns it as the API takes it. */
export function reconcileOf(
  { reconcile, idempotent, pure }: { reconcile?: unknown; idempotent?: boolean; pure?: boolean },
  place: string,
): 'ask' | 'look_up' | undefined {
  if (reconcile === undefined || reconcile === false) return undefined
  if (idempotent || pure) {
    throw new TypeError(`${place} has reconcile, so it runs at most once; leave out ${pure ? 'pure' : 'idempotent'}`)
  }
  if (reconcile === 'ask') return 'ask'
  if (typeof reconcile === 'function') return 'look_up'
  throw new TypeError(`invalid reconcile ${inspect(reconcile)} of ${place}; use a function that looks it up, or 'ask'`)
}

/** Has the workers of this process look up the calls of a step. Throws if another process could not do the same. */
export function addLookUp(name: string, own: OfStep): void {
  if (isInTask()) {
    const problem =
      `step "${name}" has a \`reconcile\` function, but is defined inside a run, ` + 'where no other worker finds it'
    throw misused(new TypeError(`${problem}; define it at the top of a module, or use reconcile: 'ask'`))
  }
  const [earlier, definer] = [ofSteps.get(name), new Definer()]
  const isSame =
    earlier?.fn === own.fn && earlier.output === own.output && isDeepStrictEqual(earlier.ignore, own.ignore)
  if (earlier && !isSame && !definer.mayRepeat(earlier.definer)) {
    throw new TypeError(
      `step "${name}" has another look-up at ${earlier.definer.place}, and a worker finds a look-up by that name; ` +
        'give each step its own name. If you have moved it, restart the program',
    )
  }
  const isFirst = !ofSteps.size
  ofSteps.set(name, { ...own, definer })
  if (isFirst) for (const worker of workers()) worker.renew()
}

/** Whether any step has a look-up. */
export function hasLookUps(): boolean {
  return ofSteps.size > 0
}

/** The look-up of the steps with this name, if this process has one. */
export function lookUpOfStep(name: string): LookUp | undefined {
  const step = ofSteps.get(name)
  if (!step) return undefined
  const { fn, ignore, output, mayPack } = step
  return {
    find: (input) => stubbed('step', lookUpTool(name), fn)(...argumentsOf(withFiles(input), ignore)),
    async write(value) {
      if (output) await rebuild(output, decode(encodeOutput(value)), '')
      return keepOutput(value, { what: `step "${name}"`, schema: output, mayPack })
    },
  }
}

/** Refuses a call whose look-up would get other arguments than its step, and so look for the wrong thing. */
export function checkArguments(args: unknown[], json: string, ignore: Ignored[] | undefined, place: string): void {
  const path = difference(args, argumentsOf(withFiles(decode(json)), ignore), ['args'])
  // Ignored and trailing arguments come back as `undefined`.
  const last = args.findLastIndex((value) => value !== undefined)
  const sent = args.filter((_, at) => at <= last)
  if (!path) return void warnIfChanged(sent, { name: 'args', what: `the look-up of ${place}`, receiver: 'plain' })
  const problem = `its look-up gets the arguments as JSON, which changes ${dotted(path)}`
  throw misused(new TypeError(`cannot call ${place}: ${problem}; pass plain data, such as a string for a date`))
}

/** Looks once, and returns the output of that task. What the function throws is no verdict on the call. */
export async function look(lookUp: LookUp | undefined, input: unknown, errors: ErrorClass[]): Promise<object> {
  if (!lookUp) return unclear("the worker's code has no look-up for this call")
  let value: unknown
  try {
    value = await lookUp.find(input)
  } catch (error) {
    return unclear(`the look-up has failed: ${describe(error)}`)
  }
  if (value instanceof NoEffect) return { no_effect: sendable(describe(value)) }
  if (value instanceof Permanent) return { failed: { message: sendable(describe(value)), ...details(value, errors) } }
  if (value instanceof Error) return unclear(`the look-up has returned an error: ${describe(value)}`)
  try {
    if (!value || EMPTY.includes(encodeOutput(value))) return { nothing: 'the look-up has found nothing' }
    const withoutResult = (error: unknown) => (value === true ? lookUp.write(undefined) : Promise.reject(error))
    return { found: decode(await lookUp.write(value).catch(withoutResult)) }
  } catch (error) {
    return unclear(`what the look-up has found does not fit the call's output: ${describe(error)}`)
  }
}

function unclear(why: string): object {
  return { unclear: sendable(why) }
}
