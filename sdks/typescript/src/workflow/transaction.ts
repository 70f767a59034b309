// A step whose writes to the application's own database happen exactly once.

import type { z } from 'zod'
import { checkOptions } from '../engine/options.js'
import { Origin } from '../engine/origins.js'
import type { Recorded } from '../engine/recorded-outputs.js'
import { referenceOf } from '../engine/references.js'
import { currentScope, currentTool } from '../engine/scope.js'
import { transact } from '../engine/transaction-parts.js'
import { type Permit, Source } from '../engine/transaction-permits.js'
import type { Database } from '../engine/transaction-table.js'
import { undoOnce } from '../engine/transaction-undos.js'
import { Transaction } from '../engine/transactions.js'
import { inTry, isInTransaction } from '../engine/tries.js'
import { Permanent } from '../errors.js'
import { fromPool, type PgClient, type PgPool } from '../integrations/pg-pool.js'
import { knownParameters, parametersOf } from '../support/parameters.js'
import { addStep } from './step-tools.js'
import { define, SETTINGS, type StepFunction, type StepSettings } from './step.js'
import { servedSteps } from './tool-flow.js'

const ONLY_FOR_STEPS = ['idempotent', 'pure', 'reconcile', 'replay', 'description', 'interruptible'] as const
const TIMEOUT = '1m'

/** The settings of a transaction. `A` are its arguments, without the database. */
export type TransactionSettings<A extends unknown[]> = Omit<StepSettings<A>, (typeof ONLY_FOR_STEPS)[number]> & {
  /**
   * It waits while this many transactions of the process are open in its database. Default: the environment variable
   * `CRANE_MAX_CONNECTIONS`, or 8.
   */
  maxConnections?: number
}

/** Makes a function a transaction, whose result is rebuilt from the record by the schema `output`. */
export function transaction<C, A extends unknown[], S extends z.ZodType>(
  name: string,
  database: PgPool<C> | Database<C>,
  fn: (db: NoInfer<C>, ...args: A) => z.input<S> | Promise<z.input<S>>,
  settings: NoInfer<TransactionSettings<A>> & { output: S },
): StepFunction<A, z.output<S>>
/**
 * Makes a function a step that runs in one transaction of PostgreSQL or SQLite, which commits exactly once.
 *
 * `database` is a `pg.Pool`, or a `Database` for another library. The function's first parameter gets the client, and
 * its callers leave that out. The default `timeout` is a minute.
 */
export function transaction<C, A extends unknown[], R>(
  name: string,
  database: PgPool<C> | Database<C>,
  fn: (db: NoInfer<C>, ...args: A) => R,
  settings?: NoInfer<TransactionSettings<A>>,
): StepFunction<A, Recorded<Awaited<R>>>
export function transaction(
  name: string,
  given: unknown,
  fn: (db: unknown, ...args: unknown[]) => unknown,
  settings: TransactionSettings<unknown[]> = {},
): StepFunction<unknown[], unknown> {
  if (typeof name !== 'string' || !name || typeof fn !== 'function') {
    throw new TypeError("invalid arguments of transaction; write transaction('book', pool, (db, claim) => ...)")
  }
  const what = `transaction "${name}"`
  const known = SETTINGS.filter((option) => !ONLY_FOR_STEPS.some((other) => other === option))
  checkOptions(settings, [...known, 'maxConnections'], what)
  const { maxConnections, ...stepSettings } = settings
  const database = checkedDatabase(given, what)
  const target = { database, source: new Source(what, maxConnections), habits: {} }

  async function body(...args: unknown[]): Promise<unknown> {
    if (isInTransaction()) {
      throw new Permanent(`${what} begins inside an open transaction, but needs its own; end that one first`)
    }
    const work = (reference?: string) => (db: unknown, permit?: Permit) =>
      inTry(what, reference, permit, () => fn(db, ...args))
    const context = currentTool()?.context
    if (context && servedSteps.get(context) === name) return undoOnce(target, what, context, work(context.reference))
    const scope = currentScope()
    if (scope?.call?.request.body?.fn !== body) return transact(database, work(), new AbortController().signal)
    const reference = referenceOf(scope)
    scope.committed = await new Transaction(scope, reference, target, work(reference)).run()
    return undefined
  }

  Object.defineProperty(body, 'length', { value: Math.max(fn.length - 1, 0) })
  knownParameters.set(body, parametersOf(fn).slice(1))
  const all = { ...stepSettings, timeout: settings.timeout ?? TIMEOUT, isTransaction: true }
  const defined = define(name, body, all, currentScope() ? undefined : new Origin(name, fn))
  addStep(defined, name, body, all)
  return defined
}

function checkedDatabase(given: unknown, what: string): Database<unknown> {
  const { totalCount, connect, dialect, transaction, query } = Object(given) as Record<string, unknown>
  if (typeof totalCount === 'number' && typeof connect === 'function') return fromPool(given as PgPool<PgClient>, what)
  const hasMethods = typeof transaction === 'function' && typeof query === 'function'
  if (hasMethods && (dialect === 'postgresql' || dialect === 'sqlite')) return given as Database<unknown>
  throw new TypeError(
    `invalid database of ${what}; use a pg.Pool, or an object with the dialect 'postgresql' or 'sqlite' and the ` +
      'methods transaction and query',
  )
}
