// What makes two calls the same. Records outlive versions of the SDK, so nothing here may change an id.

import crypto from 'node:crypto'
import { isPlain, typeName } from '../serialization/content.js'
import { encode } from '../serialization/encode.js'
import { hasToolCallId, idOfToolCall, isSupplied } from '../serialization/frameworks.js'
import type { Path } from '../serialization/packing.js'
import { isData } from '../serialization/plain.js'
import { isCalledByPackage } from '../support/authors.js'
import type { Callable } from '../support/callables.js'

/** A position among the arguments, from 0, or the name of a field of an argument, or a path such as 'user.token'. */
export type Ignored = number | string

/** Whether `ignore` has a path. There it has no indexes, and does not begin with the name of an argument. */
export function isIgnored([root, ...keys]: Path, ignore: Ignored[]): boolean {
  if (!ignore.length) return false
  const dotted = [root, ...keys.filter((key) => typeof key === 'string')].join('.')
  return ignore.includes(dotted.replace(/^(args\[\d+\]|ctx)\.?/, ''))
}

/** 132 bits of SHA-256. */
export function hash(text: string): string {
  // Node has the faster function since 20.12.
  const digest =
    crypto.hash?.('sha256', text, 'base64url') ?? crypto.createHash('sha256').update(text).digest('base64url')
  return digest.slice(0, 22)
}

/** JSON in which members and sets are sorted. */
export function canonical(value: unknown): string {
  return encode(value, 'input', { isSorted: true }) ?? 'null'
}

/** The canonical input of a tool or a workflow, without the fields that equal their default. */
export function identityOf(input: unknown, defaults: Map<string, string>): string {
  if (!defaults.size || !isLiteral(input)) return canonical(input)
  const given = Object.entries(input).filter(
    ([name, value]) => !defaults.has(name) || defaults.get(name) !== canonical(value),
  )
  return canonical(Object.fromEntries(given))
}

/** The arguments of a step, by what they are to the record. */
export interface Arguments {
  /** The arguments that are recorded, with their positions. */
  own: { index: number; value: unknown }[]
  /** The arguments that a framework has supplied. */
  contexts: unknown[]
  /** The context that may have the user's data anywhere. */
  unfamiliar?: object
  /** The id of the model's call, if one of those has it. */
  toolCallId?: string
}

/**
 * Sorts the arguments with which the step `fn` is being called. Under the first rules, Mastra's context and LangChain's
 * config were like any other.
 */
export function sortArguments(fn: Callable, all: unknown[], ignore: Ignored[] = [], isOld = false): Arguments {
  const sorted: Arguments = { own: [], contexts: [] }
  // Other frameworks pass the model's call as `toolCall`, in their last argument, and may have a context before that.
  const callId = all.length > 1 ? idOfToolCall(all.at(-1)) : undefined
  if (callId !== undefined) {
    sorted.contexts = all.filter((_, index) => index && !ignore.includes(index))
    all = [all[0], { toolCallId: callId }]
  }
  const count = isFromMap(fn, all) ? fn.length || 1 : all.length
  for (let index = 0; index < count; index++) {
    if (ignore.includes(index)) continue
    const value = all[index]
    const context = index && (hasToolCallId(value) || (!isOld && isSupplied(value) && !hasJson(value)))
    if (!context && !(index && index === count - 1 && isPassedContext(fn, value, ignore))) {
      sorted.own.push({ index, value })
      continue
    }
    sorted.contexts.push(value)
    if (callId === undefined && !isSupplied(value)) sorted.unfamiliar = value as object
    const holder = [value, (value as { agent?: unknown }).agent].find(hasToolCallId)
    if (holder) sorted.toolCallId = holder.toolCallId
  }
  return sorted
}

/** The recorded input of a step: a single plain object as it is, like the input of a tool, or else `{ args }`. */
export function inputOf(
  { own, toolCallId }: Arguments,
  ignore: Ignored[] | undefined,
  isStable: (callId: string) => boolean,
): Record<string, unknown> {
  const args = own.map(({ value }) => (ignore?.length && isLiteral(value) ? without(value, ignore) : value))
  while (args.length && args.at(-1) === undefined) args.pop()
  const [first] = args
  const input = args.length === 1 && isLiteral(first) ? first : args.length ? { args } : {}
  return toolCallId === undefined || !isStable(toolCallId) ? input : { ...input, tool_call_id: toolCallId }
}

/** The recorded arguments at their positions, with holes for the others. */
export function positional({ own }: Arguments, ignore: Ignored[] = []): unknown[] {
  const args: unknown[] = []
  for (const { index, value } of own) args[index] = isLiteral(value) ? without(value, ignore) : value
  return args
}

/** Reverses `inputOf`, as far as that is possible. An ignored argument is `undefined`. */
export function argumentsOf(input: unknown, ignore: Ignored[] = []): unknown[] {
  const fields = without(input, ['tool_call_id']) as Record<string, unknown>
  const count = Object.keys(fields).length
  const values: unknown[] = count === 1 && Array.isArray(fields.args) ? fields.args : count ? [fields] : []
  const args: unknown[] = []
  for (const value of values) {
    while (ignore.includes(args.length)) args.push(undefined)
    args.push(value)
  }
  return args
}

/** Refuses the instance of a class as an argument: the fields of a client or a pool say nothing about the call. */
export function refuseInstance(value: object): string | undefined {
  if (value instanceof Map || value instanceof Set || 'toJSON' in value) return undefined
  return `${typeName(value)}, which has no JSON form`
}

/** Whether the arguments are those that `items.map(step)` passes, with more than the function takes. */
function isFromMap(fn: { length: number }, args: unknown[]): boolean {
  if (args.length !== 3 || fn.length > 2) return false
  const [item, index, items] = args
  return typeof index === 'number' && Array.isArray(items) && index in items && Object.is(items[index], item)
}

/** Whether a last argument is a context. One that `ignore` leaves with a JSON form is part of the call's id. */
function isPassedContext(fn: Callable, value: unknown, ignore: Ignored[]): boolean {
  if (Object(value) !== value || isData(value)) return false
  return !hasJson(isLiteral(value) ? without(value, ignore) : value) && isCalledByPackage(fn)
}

function hasJson(value: unknown): boolean {
  try {
    return !!encode(value, 'input', { refuse: refuseInstance })
  } catch {
    return false
  }
}

/** Whether a value is a plain object. */
export function isLiteral(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && isPlain(value)
}

function without(value: unknown, ignore: Ignored[], prefix = ''): unknown {
  if (Array.isArray(value)) return value.map((item) => without(item, ignore, prefix))
  if (!isLiteral(value)) return value
  const kept = Object.entries(value).filter(([name]) => !ignore.includes(prefix + name))
  const inside = ([name, field]: [string, unknown]) => {
    const below = `${prefix}${name}.`
    return [name, ignore.some((path) => String(path).startsWith(below)) ? without(field, ignore, below) : field]
  }
  return Object.fromEntries(kept.map(inside))
}
