// What makes two calls the same. Records outlive versions of the SDK, so nothing here may change an id.

import crypto from 'node:crypto'
import { isPlain, typeName } from '../json/content.js'
import { encode } from '../json/encode.js'

/** A position among the arguments, from 0, or the name of a field of an argument. */
export type Ignored = number | string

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

/** The recorded input of a step: a single plain object as it is, like the input of a tool, or else `{ args }`. */
export function inputOf(
  fn: { length: number },
  all: unknown[],
  ignore: Ignored[] = [],
  isStable: (callId: string) => boolean = () => true,
): Record<string, unknown> {
  // Other frameworks pass the model's call as `toolCall`, in their last argument, and may have a context before that.
  const callId = all.length > 1 ? idOfToolCall(all.at(-1)) : undefined
  if (callId !== undefined) all = [all[0], { toolCallId: callId }]
  const args: unknown[] = []
  let toolCallId: string | undefined
  for (const [index, value] of (isFromMap(fn, all) ? all.slice(0, fn.length || 1) : all).entries()) {
    if (ignore.includes(index)) continue
    if (index && isFrameworkContext(value)) toolCallId = value.toolCallId
    else args.push(ignore.length && isLiteral(value) ? without(value, ignore) : value)
  }
  while (args.length && args.at(-1) === undefined) args.pop()
  const [first] = args
  const input = args.length === 1 && isLiteral(first) ? first : args.length ? { args } : {}
  return toolCallId === undefined || !isStable(toolCallId) ? input : { ...input, tool_call_id: toolCallId }
}

/** Whether a framework has passed its context, for which the input has the member `tool_call_id`. */
export function hasFrameworkContext(args: unknown[]): boolean {
  return args.slice(1).some((value) => isFrameworkContext(value) || idOfToolCall(value) !== undefined)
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

function isFrameworkContext(value: unknown): value is { toolCallId: string } {
  return typeof value === 'object' && value !== null && 'toolCallId' in value && typeof value.toolCallId === 'string'
}

function idOfToolCall(value: unknown): string | undefined {
  type Details = { toolCall?: { type?: unknown; id?: unknown; callId?: unknown } } | null | undefined
  const call = (value as Details)?.toolCall
  const id = call?.type === 'function_call' ? call.callId : call?.type === 'tool_call' ? call.id : undefined
  return typeof id === 'string' ? id : undefined
}

function isLiteral(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && isPlain(value)
}

function without(value: Record<string, unknown>, ignore: Ignored[]): Record<string, unknown> {
  return Object.fromEntries(Object.entries(value).filter(([name]) => !ignore.includes(name)))
}
