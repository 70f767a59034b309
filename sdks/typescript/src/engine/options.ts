// The options of calls, and the requests that follow from them.

import { inspect } from 'node:util'
import type { z } from 'zod'
import type { Receiver } from '../serialization/borders.js'
import { encode, type Rules } from '../serialization/encode.js'
import { type Approvers, type Duration, duration } from '../serialization/values.js'
import type { Callable } from '../support/callables.js'
import { type Approve, isApprove } from './approvals.js'
import type { Request } from './call.js'
import { canonical } from './identity.js'
import { type ErrorClass, namesOfClasses } from './unless.js'
import { misused } from './warnings.js'

export { checkOptions } from '../support/option-names.js'

/** How often a call is tried, with the fields that plans have. */
export interface Retry {
  max_attempts?: number
  /** The first pause. */
  initial?: Duration
  factor?: number
  /** The longest pause. */
  max?: Duration
  jitter?: boolean
  /**
   * Replaces `max_attempts`: no attempt is due later than this after the first. Beyond 100 attempts, each pause is at
   * least a minute.
   */
  within?: Duration
  /** The errors after which a step gets no further attempt. Unlike `Permanent`, they do not deny an effect. */
  unless?: readonly ErrorClass[]
}

/** What a call or a run may use, with the fields that plans have. */
export interface Budget {
  usd?: number
  tokens?: number
  model_calls?: number
  tool_calls?: number
  time?: Duration
  on_exhausted?: 'fail' | 'finish' | 'ask'
}

/** A tool from `worker.tool`. */
export interface AnyTool {
  (input: never): Promise<unknown>
  asUndo(input: never): unknown
}

/** Fits every type, so that steps with different arguments can share their settings. */
// eslint-disable-next-line @typescript-eslint/no-explicit-any
export type Unchecked = any

/** A step that takes one object, or nothing. */
export interface AnyStep {
  (input: never): Promise<unknown>
  function(input: object): unknown
}

/** What a step gets as the undo of a call with the arguments `A` and the result `R`. */
export type UndoInput<A extends unknown[], R> = { output: R | undefined; key: string } & (A extends [unknown[]]
  ? { args: A }
  : A extends [infer Fields extends object]
    ? Fields
    : { args: A })

/**
 * The step or the tool that takes a call back if the run fails or is cancelled. It gets the call's fields of the same
 * names, or else `input`; and `output` and `key` of the call.
 */
export type Undo<A extends unknown[]> =
  AnyStep | AnyTool | { tool: AnyStep | AnyTool | string; input: ((...args: A) => object) | Record<string, unknown> }

/** The options that every call has. `A` are the call's arguments. */
export interface CommonOptions<A extends unknown[]> {
  /** A label, which becomes part of the call's address and tells it from other calls of the same target. */
  name?: string
  /**
   * What happens in a replay if the input differs from the recorded one: the run is held for a person (the default),
   * the call is made anew, or the recorded result is kept.
   */
  ifChanged?: 'hold' | 'repeat' | 'keep'
  /** Whether the call first waits for a person, who sees its input. A no throws `Rejected`. */
  approve?: boolean | Approve<A>
  /** Who may decide that approval, such as `{ groups: ['finance'] }`. It implies `approve`. */
  approvers?: Approvers
  /** How long an attempt may take, without the wait for its approval. A step has no limit by default. */
  timeout?: Duration
  /** A policy, or just the most attempts. Default: 3 attempts. */
  retry?: Retry | number
  /** Takes the call back if the run fails or is cancelled. */
  undo?: Undo<A>
  /** An undo that also runs when the run completes. A call has at most one of the two. */
  cleanUp?: Undo<A>
  /**
   * Whether the body is told to stop, as at a timeout, when the call is dropped. It also lets `signal` drop a call that
   * has started. A step or a tool that runs at most once cannot have it. Default: false.
   */
  interruptible?: boolean
  /**
   * Cancels the call unless it has started, and drops an `interruptible` one even then. In any case the function stops
   * waiting, and gets the signal's reason.
   */
  signal?: AbortSignal
}

/** The options of a call of a tool, a workflow or a plan. */
export interface CallOptions<I = never> extends CommonOptions<[input: I]> {
  /** How long the call may wait for a worker. */
  startWithin?: Duration
  delivery?: 'at_least_once' | 'at_most_once'
  budget?: Budget
  /** Whether the call is a child run, with limits and a history of its own. */
  child?: boolean
}

/** The names in `CommonOptions` and in `CallOptions`. */
export const COMMON_OPTIONS = [
  'name',
  'ifChanged',
  'approve',
  'approvers',
  'timeout',
  'retry',
  'undo',
  'cleanUp',
  'interruptible',
  'signal',
]
export const CALL_OPTIONS = [...COMMON_OPTIONS, 'startWithin', 'delivery', 'budget', 'child']

/** Adds options to earlier ones. An `Approve` keeps the terms that they do not name, and only `false` removes it. */
export function withOptions<T extends Pick<CommonOptions<never>, 'approve' | 'approvers'>>(earlier: T, more: T): T {
  const all = { ...earlier, ...more }
  // In `{ approve: cents > limit, approvers }`, the approvers are only for the calls that ask.
  if (more.approve === false && more.approvers) all.approvers = earlier.approvers
  if (isApprove(earlier.approve)) all.approve ??= earlier.approve
  const terms = more.approve === true ? { when: true } : more.approve
  if (!isApprove(earlier.approve) || !isApprove(terms)) return all
  const named = Object.entries(terms).filter(([, value]) => value !== undefined)
  return { ...all, approve: { ...earlier.approve, ...Object.fromEntries(named) } }
}

/** A tool, a workflow or a plan, as far as this process knows it. */
export interface Target {
  kind: 'tool' | 'workflow' | 'plan'
  name: string
  output?: z.ZodType
  /** Whether the caller has given `output` to check the result, so that one which does not fit is an error. */
  isChecked?: boolean
  isPure?: boolean
  /** Whether its definition has the option `interruptible`. */
  isInterruptible?: boolean
  /** Whether its definition says that it is not idempotent. */
  isAtMostOnce?: boolean
  /** Whether its declaration has `reconcile`. */
  reconciles?: boolean
  /** Whether its declaration has an approval. */
  needsApproval?: boolean
  hasThread?: boolean
  /** Whether a workflow declares an input. */
  hasInput?: boolean
  /** What a workflow has got from `.options()`. */
  options?: CallOptions
  /** What reads its input. Default: a function that this process does not know. */
  receiver?: Receiver
  /** The JSON Schema of its input. */
  schema?: { properties?: Record<string, unknown>; required?: string[] }
  /** The canonical default of each field that has one. */
  defaults?: Map<string, string>
}

const targets = new WeakMap<object, Target>()

/** Notes what a function from `worker.tool` or `worker.workflow` stands for. */
export function register(fn: object, target: Target): Target {
  const fields = Object.entries(target.schema?.properties ?? {}) as [string, { default?: unknown }][]
  const defaults = fields.filter(([, field]) => field.default !== undefined)
  target.defaults ??= new Map(defaults.map(([name, field]) => [name, canonical(field.default)]))
  targets.set(fn, target)
  return target
}

/** Returns what a function stands for, if it is a tool or a workflow. */
export function targetOf(fn: unknown): Target | undefined {
  return typeof fn === 'function' ? targets.get(fn) : undefined
}

/** A step, a tool or a workflow, or its name. */
export type Callee = string | ((...args: never[]) => Promise<unknown>)

/** The label of each step's calls, or else its name. */
export const stepNames = new WeakMap<object, string>()

/** The tool as which workers serve a step. */
export interface StepTarget extends Target {
  /** The step's policy as the API takes it. */
  retry?: object
  /** The step's function, if no schema describes its argument. */
  untyped?: Callable
}

/** For each definition of a step, the function behind `stepTargetOf`. */
export const stepTargets = new WeakMap<object, (entry?: { approve?: unknown }) => StepTarget>()

/** Returns the tool of a step, or throws if it cannot be one. `entry` has the settings of an agent, if it is for one. */
export function stepTargetOf(fn: unknown, entry?: { approve?: unknown }): StepTarget | undefined {
  if (typeof fn !== 'function' || !stepNames.has(fn)) return undefined
  const find = stepTargets.get(fn)
  if (find) return find(entry)
  const problem = `step "${fn.name}" cannot be an undo or a tool of an agent with .options()`
  throw misused(new TypeError(`${problem}; pass the step itself, and put the options into its definition`))
}

/** Returns the names by which the node knows these calls. `place` says which option has them. */
export function namesOf(callees: readonly Callee[] | undefined, place: string): string[] | undefined {
  if (callees === undefined) return undefined
  return [callees].flat().map((one) => {
    const name = typeof one === 'string' ? one : (stepNames.get(one) ?? targetOf(one)?.name)
    if (name !== undefined) return name
    const advice = 'use a step, a tool or a workflow of Crane, or its name'
    throw new TypeError(`invalid entry ${inspect(one, { depth: 0 })} in ${place}; ${advice}`)
  })
}

/** The options of any kind of call, with its approval as the API takes it. */
interface SentOptions extends Omit<CallOptions, 'undo' | 'cleanUp' | 'approve'> {
  /** If it is set, the undo is sent as a clean-up. */
  cleanUp?: unknown
  approve?: boolean | object
  pure?: boolean
  idempotent?: boolean
  reconcile?: 'ask' | 'look_up'
  isTransaction?: boolean
  replay?: 'enter'
  callIdIn?: string
  map?: { parallel?: number; tolerate?: number | string }
}

/** The members of a call's JSON. */
export function members(
  kind: Request['kind'],
  target: unknown,
  input: string | undefined,
  options: SentOptions,
  undo?: object,
): string {
  const { name, ifChanged, approve, timeout, startWithin, retry, delivery, budget, child, pure, idempotent } = options
  if (ifChanged !== undefined && !['hold', 'repeat', 'keep'].includes(ifChanged)) {
    throw new TypeError(`invalid ifChanged "${ifChanged}"; use 'hold', 'repeat' or 'keep'`)
  }
  const sent = {
    pure,
    idempotent,
    reconcile: options.reconcile,
    transaction: options.isTransaction,
    approve: approve || (options.approvers && true),
    approvers: options.approvers,
    if_changed: ifChanged,
    timeout: timeout === Infinity && (kind === 'step' || kind === 'wait') ? undefined : duration(timeout),
    start_within: duration(startWithin),
    retry: policyOf(retry, kind === 'step', `${kind} "${String(target)}"`),
    delivery,
    budget: budgetOf(budget),
    child_runs: child || undefined,
    undo: options.cleanUp === undefined ? undo : undefined,
    clean_up: options.cleanUp === undefined ? undefined : undo,
    interruptible: options.interruptible || undefined,
    replay: options.replay,
    call_id_in: options.callIdIn,
    map: options.map,
  }
  let json = `"${kind}":${encode(target, kind)}`
  if (name !== undefined) json += `,"name":${encode(String(name), 'name')}`
  if (input !== undefined) json += `,"input":${input}`
  if (Object.values(sent).some((value) => value !== undefined)) json += `,"options":${encode(sent, 'options')}`
  return json
}

/** The option `retry` as the API takes it. The call `isLocal` unless the node makes it. */
export function policyOf(retry: Retry | number | undefined, isLocal: boolean, place: string): object | undefined {
  const policy = typeof retry === 'number' ? { max_attempts: retry } : retry
  if (!policy) return undefined
  const { initial, max, within, unless } = policy
  if (within !== undefined && policy.max_attempts !== undefined) {
    throw new TypeError(`the retry of ${place} has both within and max_attempts; remove one of the two`)
  }
  const times = { initial: duration(initial), max: duration(max), within: duration(within) }
  return { ...policy, ...times, unless: namesOfClasses(unless, isLocal, place) }
}

/** A budget as the API takes it. */
export function budgetOf(budget: Budget | undefined): (Omit<Budget, 'time'> & { time?: string }) | undefined {
  return budget && { ...budget, time: duration(budget.time) }
}

/** Returns the JSON of a call's input. `advice` adds to what is wrong with it. */
export function encodeInput(
  input: unknown,
  place: string,
  rules?: Rules,
  advice?: (problem: string) => string,
): string {
  let problem: string
  try {
    return encode(input, 'input', rules) ?? '{}'
  } catch (error) {
    problem = (error as Error).message
  }
  // The stack of the first error ends inside the encoder. This one reaches the user's call.
  throw misused(new TypeError(`cannot call ${place}: ${problem}${advice?.(problem) ?? ''}`))
}
