// The option `approve` of steps, calls, tools and the tools of agents.

import { inspect } from 'node:util'
import { type FileValue, isFileValue } from '../serialization/file-values.js'
import { type Approvers, type Duration, duration, milliseconds } from '../serialization/values.js'
import { checkOptions } from '../support/option-names.js'

/** Who may decide an approval. */
export interface Deciders {
  /** The approver must be in one of these groups. */
  groups?: string[]
  /** Excludes whoever has started the run, and the person whom its `onBehalfOf` names. */
  notSubmitter?: boolean
}

/** The approval of a call with the arguments `A`. Its functions are called when the call is first made. */
export interface Approve<A extends unknown[] = never> extends Deciders {
  /** Only `false` skips the question. */
  when?: boolean | ((...args: A) => boolean)
  /** The question. The arguments are shown beside it. */
  text?: string | ((...args: A) => string)
  /** Files that the approver is shown. */
  files?: FileValue[] | ((...args: A) => FileValue[])
  /** How long to wait for the decision. After that, the call throws `Expired`. Default: for ever. */
  timeout?: Duration
}

/** An `Approve` that the node applies to the calls of a tool, with expressions in place of functions. */
export interface ApproveRule extends Omit<Approve, 'when' | 'text' | 'files'> {
  /** A condition such as '${input.cents > 50000}'. */
  when?: boolean | string
  /** A question such as 'Pay claim ${input.claim}?'. */
  text?: string
  /** Files, or expressions such as '${input.receipt}'. */
  files?: string | (FileValue | string)[]
}

type Field = [fits: (value: unknown) => boolean, advice: string]

const isText = (value: unknown) => typeof value === 'string' && !!value
const isFunction = (value: unknown) => typeof value === 'function'
const isBoolean = (value: unknown) => typeof value === 'boolean'
const isFiles = (value: unknown) => Array.isArray(value) && value.every(isFileValue)

const DECIDERS: Record<string, Field> = {
  groups: [(value) => Array.isArray(value) && value.length > 0 && value.every(isText), "use names, as in ['finance']"],
  notSubmitter: [isBoolean, 'use true or false'],
}
const OF_CALLS: Record<string, Field> = {
  when: [(value) => isFunction(value) || isBoolean(value), 'use a function of the arguments, true or false'],
  text: [(value) => isFunction(value) || isText(value), 'use a string, or a function of the arguments'],
  files: [(value) => isFunction(value) || isFiles(value), 'use an array of files, or a function of the arguments'],
  ...DECIDERS,
}
const RESULTS: Record<string, Field> = {
  text: [isText, 'let its function return a string, without `async`'],
  files: [isFiles, 'let its function return an array of files, without `async`'],
}
const BY_NODE = 'the node decides the calls of tools and agents, so use'
const OF_RULES: Record<string, Field> = {
  when: [(value) => isText(value) || isBoolean(value), `${BY_NODE} an expression such as '\${input.cents > 50000}'`],
  text: [isText, `${BY_NODE} a string such as 'Pay claim \${input.claim}?'`],
  files: [(value) => isText(value) || Array.isArray(value), `${BY_NODE} expressions such as ['\${input.receipt}']`],
  ...DECIDERS,
}

/** Whether the option is an object with fields, and not a flag. */
export function isApprove<T>(option: T): option is Extract<T, object> {
  return typeof option === 'object' && option !== null
}

/** Checks the approval of a call. A mistake must not leave it open to everybody. */
export function checkApprovers(
  { approve, approvers }: { approve?: boolean | Approve; approvers?: Approvers },
  place: string,
): void {
  if (isApprove(approve)) checkApprove(approve, OF_CALLS, place)
  if (isFunction(approve)) throw new TypeError(`invalid approve of ${place}; for a condition, use { when: ... }`)
  if (approvers === undefined) return
  if (isApprove(approve)) throw new TypeError(`${place} has both approvers and approve; name the groups in approve`)
  if (approve === false) throw new TypeError(`${place} has approvers but needs no approval; leave out one of the two`)
  const isObject = typeof approvers === 'object' && approvers !== null && !Array.isArray(approvers)
  if (isObject) checkOptions(approvers, ['groups', 'not_submitter'], `the approvers of ${place}`)
  if (!isObject || !Array.isArray(approvers.groups ?? []) || !(approvers.groups?.length || approvers.not_submitter)) {
    throw new TypeError(`invalid approvers of ${place}; use { groups: ['NAME'] }, { not_submitter: true } or both`)
  }
}

/** The approvers of a wait, in whichever of the two ways its options name them. */
export function approversOf(options: Deciders & { approvers?: Approvers }, place: string): Approvers | undefined {
  const { groups, notSubmitter, approvers } = options
  checkApprovers(options, place)
  if (groups === undefined && !notSubmitter) return approvers
  if (approvers) throw new TypeError(`${place} has approvers beside groups or notSubmitter; leave out approvers`)
  checkFields(options, DECIDERS, place)
  return { groups, not_submitter: notSubmitter }
}

/** The approval of a call as the API takes it, if the call needs one. `named` stands for an input without names. */
export function judged(approve: Approve, args: unknown[], place: string, named?: object): object | undefined {
  const valueOf = (field: unknown): unknown => (typeof field === 'function' ? (field(...args) ?? null) : field)
  if (valueOf(approve.when) === false) return undefined
  const shown = { text: valueOf(approve.text), files: valueOf(approve.files) }
  checkFields(shown, RESULTS, `approve of ${place}`)
  return { ...shown, ...termsOf(approve), arguments: named }
}

/** Checks the approval of a tool, and returns it as the API takes it. */
export function ruleOf(rule: ApproveRule, place: string): object {
  checkApprove(rule, OF_RULES, place)
  const when = typeof rule.when === 'boolean' ? `\${${rule.when}}` : rule.when
  return { when, text: rule.text, files: rule.files, ...termsOf(rule) }
}

function termsOf({ groups, notSubmitter, timeout }: Approve | ApproveRule): object {
  return { groups, not_submitter: notSubmitter, timeout: timeout === Infinity ? undefined : duration(timeout) }
}

function checkApprove(approve: Approve | ApproveRule, fields: Record<string, Field>, place: string): void {
  if (!isApprove(approve)) throw new TypeError(`invalid approve of ${place}; use true, or an object such as { groups }`)
  checkOptions(approve, [...Object.keys(fields), 'timeout'], `approve of ${place}`)
  checkFields(approve, fields, `approve of ${place}`)
  if (typeof approve.timeout !== 'number') milliseconds(approve.timeout, `timeout of approve of ${place}`)
}

function checkFields(given: object, fields: Record<string, Field>, place: string): void {
  for (const [name, [fits, advice]] of Object.entries(fields)) {
    const value: unknown = given[name as never]
    if (value === undefined || fits(value)) continue
    throw new TypeError(`invalid ${name} ${inspect(value, { depth: 0 })} in ${place}; ${advice}`)
  }
}
