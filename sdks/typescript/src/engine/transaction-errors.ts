// What the errors of drivers, pools and ORMs mean for a transaction.

import { describe } from '../protocol/causes.js'

/**
 * What an error at the end of a transaction means. After `refused`, it is certainly rolled back. After `lost`, only the
 * call's row can tell. `unclear` is either a refusal or the error of a hook after the commit, and the row tells which.
 */
export type CommitFailure = 'refused' | 'lost' | 'unclear'

const DEEPEST_CAUSE = 10
// Prisma's own codes, such as P2010, and Node's, such as EPIPE, have five characters too.
const SQLSTATE = /^(?!P[1-9]|E[A-Z]{4})[0-9A-Z]{5}$/
// With these, a server or a proxy may also answer a commit that has taken effect.
const UNCLEAR_STATE = /^(08|25|40003|53|57|58|F0|XX)/
const BROKEN_STATE = /^(08|25P0[34]|57P)/
const BROKEN_CODE = /^(ECONNRESET|EPIPE|ETIMEDOUT|CONNECTION_(CLOSED|ENDED|DESTROYED)|P1017)$/
const BROKEN_TEXT = /connection ?(terminated|closed|lost|reset)|closed the connection|not queryable/i
// Those of poolers, and of the pools of pg, Knex and Prisma.
const CROWDED_TEXTS = [
  'no more connections allowed',
  'max client connections reached',
  'query_wait_timeout',
  'timeout exceeded when trying to connect',
  'timeout acquiring a connection',
  'unable to start a transaction in the given time',
]

/** Judges the error of a commit. A database that `isBare` runs no code of the application around its commit. */
export function commitFailure(error: unknown, isBare: boolean): CommitFailure {
  const state = stateOf(error)
  if (isBare) return state && !UNCLEAR_STATE.test(state) ? 'refused' : 'lost'
  const isBroken = state
    ? BROKEN_STATE.test(state)
    : causes(error).some(({ code, message }) => BROKEN_CODE.test(String(code)) || BROKEN_TEXT.test(String(message)))
  return isBroken ? 'lost' : 'unclear'
}

/** The message of the warning `failed_hook`. */
export function failedHook(what: string, problem: string): string {
  const advice = 'its commit hooks may not have run, so check their work, and move work that must happen into a step'
  return `${what} committed, but its Database ${problem}; ${advice}`
}

/** The problem of an adapter that has thrown although it has committed. A hook's connection can break too. */
export function thrownAfterCommit(error: unknown, failure: CommitFailure): string {
  const reason = failure === 'lost' ? ", because a broken connection cut off a hook or the commit's answer" : ''
  return `then threw ${describe(error)}${reason}`
}

/** Whether the database has refused a transaction only because of another one. */
export function isConflict(error: unknown, isSqlite: boolean): boolean {
  if (isSqlite) return hasText(error, 'database is locked')
  return ['40001', '40P01'].includes(stateOf(error) ?? '') || hasCode(error, 'P2034')
}

/** Whether a statement has failed for lack of its table. */
export function isMissingTable(error: unknown, isSqlite: boolean): boolean {
  return isSqlite ? hasText(error, 'no such table') : stateOf(error) === '42P01'
}

/** Whether SQLite does not know a savepoint. */
export function isMissingSavepoint(error: unknown): boolean {
  return hasText(error, 'no such savepoint')
}

/** Whether the current role of PostgreSQL lacks a privilege. */
export function isDenied(error: unknown): boolean {
  return stateOf(error) === '42501'
}

/** Whether PostgreSQL has ignored a statement, because an earlier one has failed. */
export function isAborted(error: unknown): boolean {
  return stateOf(error) === '25P02'
}

/** Whether the database or a pool has no free connection. */
export function isCrowded(error: unknown): boolean {
  return stateOf(error) === '53300' || hasCode(error, 'P2024', 'P2037') || hasText(error, ...CROWDED_TEXTS)
}

/** Drivers have it in `code`. Prisma's adapters have it in `originalCode`, and its older engine in `meta.code`. */
function stateOf(error: unknown): string | undefined {
  return causes(error)
    .flatMap(({ originalCode, code, meta }) => [originalCode, code, meta?.code])
    .find((code): code is string => typeof code === 'string' && SQLSTATE.test(code))
}

function hasCode(error: unknown, ...codes: unknown[]): boolean {
  return causes(error).some(({ code }) => codes.includes(code))
}

function hasText(error: unknown, ...texts: string[]): boolean {
  const messages = causes(error).map(({ message, originalMessage }) => `${message} ${originalMessage}`.toLowerCase())
  return messages.some((message) => texts.some((text) => message.includes(text)))
}

type Thrown = Record<string, unknown> & { meta?: Record<string, unknown> }

/** Libraries wrap the driver's error in a few of their own. */
function causes(error: unknown): Thrown[] {
  const all: Thrown[] = []
  for (let one = error as Thrown; one && all.length < DEEPEST_CAUSE;) {
    all.push(one)
    one = (one.cause ?? one.meta?.driverAdapterError) as Thrown
  }
  return all
}
