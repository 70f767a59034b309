// What a tool has thrown, with the members of groups and the chains of causes: its message, and what it means.

import { constants } from 'node:os'
import { inspect } from 'node:util'
import { OutcomeUnknown, Permanent, Transient } from '../errors.js'

const PART_CHARACTERS = 1_000
const MOST_PARTS = 20

// An `AbortError` is how many clients end a request that takes too long. A timeout of connecting has had no effect.
const UNANSWERED_NAME = /^(AbortError|HTTPParserError|(?!ConnectTimeout)\w*Timeout(Error|Exception)?)$/
const UNANSWERED_CODES = [
  // Sockets and streams
  /^(E(SOCKET)?TIMEDOUT|ECONN(RESET|ABORTED)|ENETRESET|EPIPE|ERR_SOCKET_CLOSED|ERR_STREAM_PREMATURE_CLOSE)$/,
  // fetch
  /^UND_ERR_(SOCKET|ABORTED|(HEADERS|BODY)_TIMEOUT|RES_CONTENT_LENGTH_MISMATCH|HEADERS_OVERFLOW)$/,
  // A response of node:http or node:http2 that breaks off or cannot be read
  /^(HPE_\w+|Z_BUF_ERROR|ERR_HTTP2_(STREAM|SESSION)_ERROR)$/,
  // A child process that was ended for the size of its output
  /^ERR_CHILD_PROCESS_STDIO_MAXBUFFER$/,
  // The common clients of SMTP and MySQL
  /^(ECONNECTION|PROTOCOL_CONNECTION_LOST)$/,
]
const LOST_ERRNOS = [constants.errno.ECONNRESET, constants.errno.EPIPE, constants.errno.ETIMEDOUT]

type Thrown = Partial<Record<'name' | 'code' | 'errno' | 'syscall' | 'killed' | 'signal' | 'timedOut', unknown>>

/** The errors of an `AggregateError`, at any depth, or else the error alone. */
export function members(error: unknown): unknown[] {
  const all = reachable(error, group)
  const single = all.filter((one) => !group(one).length)
  return single.length ? single : [error]
}

/** Whether the error, one inside it or one of their causes is a timeout or a lost connection. */
export function isUnanswered(error: unknown): boolean {
  return reachable(error, (one) => [...group(one), ...cause(one)]).some((one) => isObject(one) && isCutOff(one))
}

/** The message of an error, followed by its members in brackets and by its causes. */
export function describe(error: unknown): string {
  const seen = new Set<unknown>()
  const tell = (one: unknown): string => {
    seen.add(one)
    const isNew = (other: unknown) => !seen.has(other) && seen.size < MOST_PARTS
    const inner = group(one).flatMap((member) => (isNew(member) ? [tell(member)] : []))
    if (inner.length < group(one).length) inner.push(`${group(one).length - inner.length} more`)
    const behind = cause(one).filter(isNew).map(tell)
    // One long message must leave room for the others.
    const own = headline(one, one === error).slice(0, seen.size > 1 ? PART_CHARACTERS : undefined)
    const head = inner.length ? `${own} [${inner.join('; ')}]` : own
    return [head, ...behind.filter((text) => !own.includes(text))].join('; caused by ')
  }
  return tell(error)
}

function headline(error: unknown, isOutermost: boolean): string {
  if (!(error instanceof Error)) return inspect(error)
  const isVerdict = [Permanent, Transient, OutcomeUnknown].some((kind) => error instanceof kind)
  return isOutermost && isVerdict ? error.message || error.name : String(error)
}

function isCutOff(error: Thrown): boolean {
  const { name, code, errno, syscall, killed, signal, timedOut } = error
  // Many libraries leave `name` alone, or replace `code` with one of their own.
  if ([name, error.constructor?.name].some((one) => typeof one === 'string' && UNANSWERED_NAME.test(one))) return true
  if (typeof code === 'string' && UNANSWERED_CODES.some((codes) => codes.test(code))) return true
  if (typeof errno === 'number' && LOST_ERRNOS.includes(-errno)) return true
  if ((code === 'EHOSTUNREACH' || code === 'ENETUNREACH') && syscall !== 'connect') return true
  // A child process that was ended, such as by the option `timeout`, has not reported how far it came.
  return killed === true || timedOut === true || (typeof signal === 'string' && signal.startsWith('SIG'))
}

function reachable(start: unknown, next: (one: unknown) => unknown[]): unknown[] {
  // The loop over a set also visits what is added meanwhile, and nothing twice.
  const all = new Set([start])
  for (const one of all) for (const other of next(one)) all.add(other)
  return [...all]
}

function group(error: unknown): unknown[] {
  return error instanceof AggregateError && Array.isArray(error.errors) ? error.errors : []
}

function cause(error: unknown): unknown[] {
  return error instanceof Error && error.cause !== undefined && error.cause !== null ? [error.cause] : []
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null
}
