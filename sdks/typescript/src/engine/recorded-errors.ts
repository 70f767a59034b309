// Errors on their way into the record and back. The function gets what the record has, in the first attempt as well.

import { ApiError, CallFailed, CraneError, type ErrorClass, OutcomeUnknown, Permanent, recorded } from '../errors.js'
import { Expired, ItemsFailed, NoEffect, Rejected, RunFailed, Transient, Unreachable } from '../errors.js'
import type { Failure } from '../protocol/messages.js'
import { encode } from '../serialization/encode.js'
import { type Failed, failedOf } from '../serialization/failed.js'
import { isSignal, ownFields, restoreSignal } from '../serialization/langchain.js'
import { InvalidOutput } from '../serialization/outputs.js'
import { pack, unpack, Unpackable } from '../serialization/packing.js'
import { hidden } from '../support/redaction.js'
import { isKept, watchLost } from './lost-fields.js'
import type { RecordedError } from './wire.js'

// The node drops data above 4 KiB.
const MESSAGE_BYTES = 1_000
const DATA_BYTES = 3_900
const ATTRIBUTES_END = 3_000
const MEMBER_BYTES = 200
const CAUSE_BYTES = 1_000
const LOST_BYTES = 300
const MOST_MEMBERS = 100
const FAILED_ITEMS_BYTES = 2_000

/** The `type` with which the node and both SDKs record `ItemsFailed`. */
export const ITEMS_FAILED = 'crane.ItemsFailed'

const STANDARD: ErrorClass[] = [
  ...[Permanent, Transient, NoEffect, OutcomeUnknown, Rejected, ApiError, Unreachable, RunFailed, CraneError],
  ItemsFailed,
  ...[TypeError, RangeError, SyntaxError, ReferenceError, EvalError, URIError, AggregateError, DOMException],
]
// `instanceof` recognizes their subclasses by name.
const NAMED = ['Permanent', 'Transient', 'OutcomeUnknown', 'CallFailed']

const losses = new WeakMap<object, string>()

/** What the node and both SDKs keep of `ItemsFailed`. */
type FailedItems = Pick<ItemsFailed, 'count' | 'total' | 'errors'>

/** What this SDK keeps of an error. Other SDKs have other members. */
interface Data extends Partial<FailedItems> {
  /** The names of its class and of the ancestors. */
  classes?: string[]
  message?: string
  /** Its `name`, unless that is the name of one of these. */
  name?: string
  /** The `errors` of an `AggregateError`, and how many of them did not fit. */
  members?: Member[]
  omitted?: number
  /** Its `cause`, if that is an error. */
  cause?: Member
  attributes?: Record<string, unknown>
  /** The fields that `attributes` lacks, or has in another form. */
  lost?: string[]
  /** The packed fields of one of LangGraph's signals, or `null` if they did not fit. */
  signal?: unknown
  traceback?: string
}

/** An error inside another, or any other value that was thrown. */
type Member = (RecordedError & { step?: string }) | { value?: unknown }

/** The members of a failure that let a workflow get the error as its own class. */
export function details(error: unknown, known: ErrorClass[]): Pick<Failure, 'type' | 'data'> {
  if (!(error instanceof Error)) return {}
  const origin = recorded.get(error)
  if (origin)
    return { type: origin.classes.includes(ItemsFailed.name) ? ITEMS_FAILED : origin.classes[0], data: origin.data }
  if (error instanceof InvalidOutput) return { type: 'TypeError' }
  const data = dataOf(error, known, ATTRIBUTES_END)
  data.traceback = cut(String(error.stack ?? ''), DATA_BYTES - size(data))
  return { type: data.classes![0], data }
}

/** Whether a failure is one of LangGraph's signals that has lost its content. */
export function isCutSignal({ data }: Pick<Failure, 'data'>): boolean {
  return (data as Data | undefined)?.signal === null
}

/** What is wrong with an error from `rebuildError`, if it is less than the one that was thrown. */
export function lostClass(error: Error): string | undefined {
  return losses.get(error)
}

function dataOf(error: Error, known: ErrorClass[], room: number): Data {
  const classes: string[] = []
  for (
    let level = Object.getPrototypeOf(error);
    level && level !== Error.prototype;
    level = Object.getPrototypeOf(level)
  ) {
    classes.push(String(level.constructor.name))
  }
  if (!classes.length) classes.push('Error')
  const message = cut(String(error.message), Math.min(isSignal(error) ? MEMBER_BYTES : MESSAGE_BYTES, room / 2))
  const data: Data = { classes, message, attributes: {} }
  if (![...classes, 'Error'].includes(error.name)) data.name = cut(String(error.name), MEMBER_BYTES)
  if (isSignal(error)) return { ...data, signal: signalOf(error, room - size(data)) }
  if (error instanceof AggregateError && Array.isArray(error.errors)) addMembers(data, error.errors, known, room)
  // The objects inside a library's error, such as its request, may hold credentials.
  const isOwn = [Permanent, Transient, OutcomeUnknown, CraneError, ...known].some((kind) => error instanceof kind)
  const fields = Object.entries(error)
  if (error instanceof RunFailed && error.run) {
    const { run_id, status, reason, error: text } = error.run
    fields.push(['run', { run_id, status, reason, error: text && cut(text, MESSAGE_BYTES) }])
  }
  let bytes = size(data)
  for (const [name, value] of fields) {
    if (['name', 'message', 'stack'].includes(name) || (!isOwn && typeof value === 'object')) continue
    const json = plain(value)
    const more = json === undefined ? Infinity : size({ [name]: json })
    if (bytes + more > room) continue
    data.attributes![name] = json
    bytes += more
  }
  // The room shrinks with each level, also if an error is its own cause.
  const left = Math.min(room - bytes - 60, CAUSE_BYTES)
  const cause = error.cause instanceof Error && left > MEMBER_BYTES / 2 && memberOf(error.cause, known, left)
  if (cause && bytes + size(cause) <= room) data.cause = cause
  return { ...data, lost: lostFields(error, data, Math.max(room - size(data), room / 10)) }
}

/** As many as fit. The record's own members stand in for some fields, and `RunFailed` keeps a brief run on purpose. */
function lostFields(error: Error, data: Data, room: number): string[] | undefined {
  const own = [
    'name',
    'message',
    'stack',
    data.cause && 'cause',
    data.members && 'errors',
    error instanceof RunFailed && 'run',
  ]
  const lost: string[] = []
  room = Math.min(room, LOST_BYTES)
  for (const [name, value] of Object.entries(error)) {
    if (own.includes(name) || isKept(value, Object.hasOwn(data.attributes!, name))) continue
    if ((room -= size(name) + 1) < 0) break
    lost.push(name.toWellFormed())
  }
  return lost.length ? lost : undefined
}

function signalOf(error: Error, room: number): unknown {
  const knows = () => {
    throw new Unpackable()
  }
  try {
    const json = plain(pack(ownFields(error), ['error'], { knows }))
    return size(json) <= room ? json : null
  } catch {
    return null
  }
}

/** The members share the room. If not all fit, one of each class comes first. */
function addMembers(data: Data, errors: unknown[], known: ErrorClass[], room: number): void {
  let left = room - size(data)
  // The room shrinks with each level, also in a group that contains itself.
  const share = Math.max(left / (errors.length + 1), MEMBER_BYTES)
  const firsts = new Map(errors.map((one, at): [unknown, number] => [Object(one).constructor, at]).reverse())
  const written = new Map<number, Member>()
  for (const at of new Set([...firsts.values(), ...errors.slice(0, MOST_MEMBERS).keys()])) {
    if (left <= MEMBER_BYTES) break
    const member = memberOf(errors[at], known, share)
    if ((left -= size(member) + 1) >= 0) written.set(at, member)
  }
  data.members = [...written].sort(([a], [b]) => a - b).map(([, member]) => member)
  data.omitted = errors.length - written.size || undefined
}

function memberOf(error: unknown, known: ErrorClass[], room: number): Member {
  if (!(error instanceof Error)) return { value: plain(error) }
  const origin = recorded.get(error)
  if (!origin) return { kind: 'permanent', message: '', data: dataOf(error, known, room) }
  // The error of a call, as in `Promise.any`.
  const data = { ...(origin.data as Data), classes: origin.classes, traceback: undefined }
  const message = cut(origin.message, room / 4)
  const short =
    size(data) > room ? { classes: data.classes, message: data.message && cut(data.message, room / 4) } : data
  return { kind: origin.kind, step: origin.step, message, data: short }
}

/** If the error is that of a call, returns the failure of the code that it has left. Repeating that would not help. */
export function passedOn(error: unknown): Failure | undefined {
  const origin = error instanceof Error && recorded.get(error)
  return origin
    ? { kind: 'permanent', message: `${origin.step} failed: ${origin.message}`, ...details(error, []) }
    : undefined
}

/** Builds the error that the function gets for a failed call. */
export function rebuildError(step: string, { kind, message, type, data }: RecordedError, known: ErrorClass[]): Error {
  const kept = (typeof data === 'object' && data ? data : {}) as Data
  let classes = Array.isArray(kept.classes) ? kept.classes : type ? [type.slice(type.lastIndexOf('.') + 1)] : []
  const verdict = { rejected: 'Rejected', outcome_unknown: 'OutcomeUnknown' }[kind]
  const isAsThrown = !verdict || classes.includes(verdict)
  if (!isAsThrown) classes = [verdict]
  const signal = isAsThrown && kept.signal
  const candidates = [...known, ...STANDARD, ...(classes[0] === 'Error' ? [Error] : [])]
  const own = classes.map((name) => candidates.find((one) => one.name === name)).find(Boolean)
  const text = (own || signal) && isAsThrown && typeof kept.message === 'string' ? kept.message : message
  const error = own === DOMException ? new DOMException(text, kept.name) : new Error(text)
  // No other constructor is called: its parameters are unknown.
  Object.setPrototypeOf(error, (own ?? CallFailed).prototype)
  const name = own || signal ? (isAsThrown && kept.name) || classes[0] : 'CallFailed'
  const traceback = typeof kept.traceback === 'string' && kept.traceback
  const head = `${name}: ${error.message}\n    at the call ${step}`
  error.stack = traceback ? `${head}, which threw ${traceback}` : head
  Object.defineProperty(error, 'name', { value: name, writable: true, configurable: true })
  const place = { kind, type, step }
  // The fields of the user's own class come first, such as the `type` of a payment provider's error.
  for (const fields of own ? [place, isAsThrown && kept.attributes] : [kept.attributes, place]) {
    for (const [key, value] of Object.entries(fields || {})) {
      Object.defineProperty(error, key, { value, writable: true, configurable: true, enumerable: true })
    }
  }
  if (isAsThrown && Array.isArray(kept.lost)) watchLost(error, classes[0]!, kept.lost, step)
  if (isAsThrown && classes.includes(ItemsFailed.name)) data = { ...kept, ...takeFailedItems(error, kept) }
  recorded.set(error, { kind, classes, step, message, data: isAsThrown ? data : undefined })
  if (isAsThrown && Array.isArray(kept.members)) rebuildMembers(error, step, kept, known)
  // The SDK for Python has another form.
  if (isAsThrown && kept.cause && 'kind' in kept.cause) {
    Object.defineProperty(error, 'cause', {
      value: rebuildMember(kept.cause, step, known),
      writable: true,
      configurable: true,
    })
  }
  if (signal) restoreSignal(error, classes, unpack(signal) as Record<string, unknown>)
  else if (
    isAsThrown &&
    kept.classes &&
    kept.signal !== null &&
    own?.name !== classes[0] &&
    !classes.some((one) => NAMED.includes(one))
  ) {
    const problem = `threw a ${classes[0]}, which its caller got as ${own?.name ?? 'CallFailed'}`
    if (classes.length)
      losses.set(error, `${problem}; list the class in the worker's \`errors\`, or catch it in the step`)
  }
  return error
}

/** Makes the error of a call an `Expired`. Its name stays 'CallFailed', which programs compare. */
export function markExpired(error: Error): void {
  Object.setPrototypeOf(error, Expired.prototype)
}

/** Makes the error of a run an `OutcomeUnknown` as well, also in the record. Code that catches `RunFailed` still does. */
export function asOutcomeUnknown(error: RunFailed, step: string): RunFailed {
  const kind = 'outcome_unknown'
  Object.assign(error, { name: 'OutcomeUnknown', kind })
  const data = dataOf(error, [], ATTRIBUTES_END)
  const classes = (data.classes = [...data.classes!, 'OutcomeUnknown'])
  recorded.set(error, { kind, classes, step, message: error.message, data })
  return error
}

/** Makes the error of a run an `ItemsFailed` as well, as `asOutcomeUnknown` does. `failure` is that of the run. */
export function asItemsFailed(error: RunFailed, step: string, failure: { data?: unknown }): RunFailed {
  const data = dataOf(error, [], DATA_BYTES - FAILED_ITEMS_BYTES - 100)
  const classes = (data.classes = [...data.classes!, ItemsFailed.name])
  Object.assign(data, takeFailedItems(error, Object(failure.data)))
  Object.assign(error, { kind: 'permanent' })
  recorded.set(error, { kind: 'permanent', classes, step, message: error.message, data })
  return error
}

/** Gives an error the fields of `ItemsFailed`. Returns as much of them as the record of another error can hold. */
function takeFailedItems(error: Error, { count = 0, total = 0, errors = [] }: Data): FailedItems {
  Object.assign(error, { count, total })
  // Node would print all of them below the error.
  Object.defineProperty(error, 'errors', { value: errors.map(failedOf), writable: true, configurable: true })
  const kept: Failed[] = []
  let room = FAILED_ITEMS_BYTES
  for (const one of errors) {
    if ((room -= size(one) + 1) < 0) break
    kept.push(one)
  }
  return { count, total, errors: kept }
}

function rebuildMembers(error: Error, step: string, { members, omitted }: Data, known: ErrorClass[]): void {
  const value = members!.map((member) => rebuildMember(member, step, known))
  Object.defineProperty(error, 'errors', { value, writable: true, configurable: true })
  const loss = omitted
    ? 'threw an AggregateError whose members could not all be recorded; catch it in the step, and throw a smaller one'
    : value.map((one) => losses.get(one as object)).find(Boolean)
  if (loss) losses.set(error, loss)
}

function rebuildMember(member: Member, step: string, known: ErrorClass[]): unknown {
  if (!('kind' in member)) return member.value
  const { classes: [type] = [], message = '' } = member.data as Data
  return rebuildError(member.step ?? step, { ...member, type, message: member.message || message }, known)
}

function plain(value: unknown): unknown {
  try {
    return JSON.parse(hidden(encode(value, 'error') ?? ''))
  } catch {
    return undefined
  }
}

function size(value: unknown): number {
  return Buffer.byteLength(JSON.stringify(value))
}

/** The beginning of a text, whose JSON has at most so many bytes. */
function cut(text: string, bytes: number): string {
  text = hidden(text).slice(0, Math.max(bytes, 0))
  while (text && size(text) > bytes) text = text.slice(0, Math.floor(text.length * 0.9))
  return text.toWellFormed()
}
