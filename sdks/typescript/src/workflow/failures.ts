// Errors on their way into the record and back. The function gets what the record has, in the first pass as well.

import { CallFailed, type ErrorClass, OutcomeUnknown, Permanent, recorded, Rejected, Transient } from '../errors.js'
import { encode } from '../json/encode.js'
import { hidden } from '../tokens.js'
import { InvalidOutput } from '../tool/output.js'
import type { Failure } from '../worker/protocol.js'
import type { RecordedError } from './protocol.js'

// The node drops data above 4 KiB.
const MESSAGE_BYTES = 1_000
const DATA_BYTES = 3_900
const ATTRIBUTES_END = 3_000

const STANDARD: ErrorClass[] = [
  ...[Permanent, Transient, OutcomeUnknown, Rejected],
  ...[TypeError, RangeError, SyntaxError, ReferenceError, EvalError, URIError],
]

/** What this SDK keeps of an error. Other SDKs have other members. */
interface Data {
  /** The names of its class and of the ancestors. */
  classes?: string[]
  message?: string
  attributes?: Record<string, unknown>
  traceback?: string
}

/** The members of a failure that let a workflow get the error as its own class. */
export function details(error: unknown, known: ErrorClass[]): Pick<Failure, 'type' | 'data'> {
  if (!(error instanceof Error)) return {}
  const origin = recorded.get(error)
  if (origin) return { type: origin.classes[0], data: origin.data }
  if (error instanceof InvalidOutput) return { type: 'TypeError' }
  const classes: string[] = []
  for (
    let level = Object.getPrototypeOf(error);
    level && level !== Error.prototype;
    level = Object.getPrototypeOf(level)
  ) {
    classes.push(String(level.constructor.name))
  }
  if (!classes.length) classes.push('Error')
  const data: Data = { classes, message: cut(String(error.message), MESSAGE_BYTES), attributes: {} }
  // The objects inside a library's error, such as its request, may hold credentials.
  const isOwn = [Permanent, Transient, OutcomeUnknown, ...known].some((kind) => error instanceof kind)
  let bytes = size(data)
  for (const [name, value] of Object.entries(error)) {
    if (['name', 'message', 'stack'].includes(name) || (!isOwn && typeof value === 'object')) continue
    const json = plain(value)
    const more = json === undefined ? Infinity : size({ [name]: json })
    if (bytes + more > ATTRIBUTES_END) continue
    data.attributes![name] = json
    bytes += more
  }
  data.traceback = cut(String(error.stack ?? ''), DATA_BYTES - bytes)
  return { type: classes[0], data }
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
  const candidates = [...known, ...STANDARD, ...(classes[0] === 'Error' ? [Error] : [])]
  const own = classes.map((name) => candidates.find((one) => one.name === name)).find(Boolean)
  const error = new Error(own && isAsThrown && typeof kept.message === 'string' ? kept.message : message)
  // No constructor is called: its parameters are unknown.
  Object.setPrototypeOf(error, (own ?? CallFailed).prototype)
  const name = own ? classes[0] : 'CallFailed'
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
  recorded.set(error, { classes, step, message, data: isAsThrown ? data : undefined })
  return error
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
