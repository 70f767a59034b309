// The options of calls, and the requests that follow from them.

import { inspect } from 'node:util'
import type { z } from 'zod'
import { encode, type Rules } from '../serialization/encode.js'
import { type Approvers, type Duration, duration } from '../serialization/values.js'
import { type Approve, isApprove } from './approvals.js'
import type { Request } from './call.js'
import { canonical } from './identity.js'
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

/**
 * The tool that takes a call back if the run fails or is cancelled. It gets the call's fields of the same names, or
 * else `input`; and `output` and `key` of the call if it declares them.
 */
export type Undo<A extends unknown[]> =
  AnyTool | { tool: AnyTool | string; input: ((...args: A) => object) | Record<string, unknown> }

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
  /** How long an attempt may take. */
  timeout?: Duration
  /** A policy, or just the most attempts. */
  retry?: Retry | number
  undo?: Undo<A>
  /** Cancels the call unless it has started. In any case the function stops waiting, and gets the signal's reason. */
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
export const COMMON_OPTIONS = ['name', 'ifChanged', 'approve', 'approvers', 'timeout', 'retry', 'undo', 'signal']
export const CALL_OPTIONS = [...COMMON_OPTIONS, 'startWithin', 'delivery', 'budget', 'child']

/** Adds options to earlier ones. An `Approve` keeps the terms that they do not name, and only `false` removes it. */
export function withOptions<T extends Pick<CommonOptions<never>, 'approve'>>(earlier: T, more: T): T {
  const all = { ...earlier, ...more }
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
  /** Whether its declaration has an approval. */
  needsApproval?: boolean
  hasThread?: boolean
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
interface SentOptions extends Omit<CallOptions, 'undo' | 'approve'> {
  approve?: boolean | object
  pure?: boolean
  idempotent?: boolean
  reconcile?: 'ask' | 'look_up'
  isTransaction?: boolean
  replay?: 'enter'
  callIdIn?: string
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
  const policy = typeof retry === 'number' ? { max_attempts: retry } : retry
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
    retry: policy && { ...policy, initial: duration(policy.initial), max: duration(policy.max) },
    delivery,
    budget: budgetOf(budget),
    child_runs: child || undefined,
    undo,
    replay: options.replay,
    call_id_in: options.callIdIn,
  }
  let json = `"${kind}":${encode(target, kind)}`
  if (name !== undefined) json += `,"name":${encode(String(name), 'name')}`
  if (input !== undefined) json += `,"input":${input}`
  if (Object.values(sent).some((value) => value !== undefined)) json += `,"options":${encode(sent, 'options')}`
  return json
}

/** A budget as the API takes it. */
export function budgetOf(budget: Budget | undefined): (Omit<Budget, 'time'> & { time?: string }) | undefined {
  return budget && { ...budget, time: duration(budget.time) }
}

/** The undo of a call as the API takes it. */
export function undoOf(
  undo: Undo<never> | undefined,
  input: unknown,
  args: unknown[],
  place: string,
): object | undefined {
  if (undo === undefined) return undefined
  const { tool, input: given } = typeof undo === 'object' ? undo : { tool: undo, input: undefined }
  const target = targetOf(tool)
  if (target ? target.kind !== 'tool' : typeof tool !== 'string' || !given) {
    throw new TypeError(
      `invalid undo of ${place}; use a tool from worker.tool, since an undo runs without the workflow`,
    )
  }
  const declared = Object.keys(target?.schema?.properties ?? {})
  const shared = () => Object.fromEntries(Object.entries(input ?? {}).filter(([name]) => declared.includes(name)))
  const fields = (typeof given === 'function' ? given(...(args as never)) : (given ?? shared())) as Record<
    string,
    unknown
  >
  const extra = ['output', 'key'].filter((name) => declared.includes(name) && fields[name] === undefined)
  const missing = target?.schema?.required?.find((name) => fields[name] === undefined && !extra.includes(name))
  if (missing) {
    throw new TypeError(
      `the undo "${target?.name}" needs "${missing}", which the call of ${place} does not have; ` +
        `pass undo: { tool, input: (...args) => ({ ${missing}: ... }) }`,
    )
  }
  return { tool: target?.name ?? tool, input: fields, with: extra.length ? extra : undefined }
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
