// The parts of a try that a transaction has both as a call and as an undo.

import { setTimeout as sleep } from 'node:timers/promises'
import { Permanent } from '../errors.js'
import { outside } from '../support/context.js'
import type { Permit, Source } from './transaction-permits.js'
import type { Claim, Database, Habits, Row } from './transaction-table.js'

const FIRST_PAUSE_MS = 5
const LONGEST_PAUSE_MS = 2_000

/** A database, with what the SDK's own adapters also know. */
export interface Adapter<C> extends Database<C> {
  /** Whether it runs no code of the application around its commit. */
  isBare?: boolean
  /** Whether its pool has lent all its connections, and somebody waits for one. */
  isQueued?(): boolean
}

/** What all calls of one transaction share. */
export interface Target<C> {
  database: Adapter<C>
  source: Source
  habits: Habits
}

/** A source's first connection has led to a database whose permits are all taken. */
export class NoRoom extends Error {}

/** The growing pauses between tries. */
export class Pauses {
  #longestMs = FIRST_PAUSE_MS

  async sleep(): Promise<void> {
    const ms = (this.#longestMs * (1 + Math.random())) / 2
    this.#longestMs = Math.min(2 * this.#longestMs, LONGEST_PAUSE_MS)
    await outside(() => sleep(ms))
  }
}

/** Thrown by some work to end its transaction without a commit, and so without the application's hooks. */
export class Rollback<T> extends Error {
  constructor(readonly value: T) {
    super('Crane has written nothing in this transaction, and rolls it back')
  }
}

/** Has a permit that was granted for an unknown database count for the real one. Throws `NoRoom`. */
export async function checkRoom<C>(db: C, row: Row<C>, permit: Permit): Promise<void> {
  if (permit.isIdentified) return
  if (!permit.identify(permit.source.database ? undefined : await row.identify(db))) throw new NoRoom()
}

/** Stores what `call` returns in the claimed row. */
export async function write<C>(db: C, row: Row<C>, claim: Claim, call: () => Promise<string>): Promise<string> {
  try {
    const result = await call().catch(async (error: unknown) => {
      await row.checkOpen(db, claim)
      throw error
    })
    if (!(await row.store(db, claim, result))) throw row.endedEarly()
    return result
  } catch (error) {
    throw row.explained(error)
  }
}

/** Creates the table in a transaction that `open` begins. The next insert shows whether its commit has worked. */
export async function createTable<C>(open: (work: (db: C) => Promise<void>) => Promise<void>, row: Row<C>) {
  let isCreated = false
  await open(async (db) => {
    await row.createTable(db)
    isCreated = true
  }).catch((error: unknown) => {
    if (!isCreated) throw error
  })
}

/** Ends a frozen session that has the row, if it can, from a transaction that `open` begins. */
export async function evict<C>(open: (work: (db: C) => Promise<void>) => Promise<void>, row: Row<C>) {
  await open(async (db) => {
    await row.evict(db)
    throw new Rollback(undefined)
  }).catch(() => {})
}

/** Returns the result of some work once it is committed. A rollback that fails does not hide its reason. */
export async function transact<C, T>(
  database: Database<C>,
  work: (db: C) => T,
  signal: AbortSignal,
): Promise<Awaited<T>> {
  let end: { value: Awaited<T> } | { error: unknown } | undefined
  let hasReturned = false
  try {
    await database.transaction(async (db) => {
      // Such an adapter may have dropped this promise, so it must not reject.
      if ((await isSynchronous(database, db)) || hasReturned) return
      try {
        signal.throwIfAborted()
        end = { value: await work(db) }
      } catch (error) {
        end = { error }
        throw error
      }
    }, signal)
  } catch (error) {
    if (end ? 'value' in end : !(await synchronous.get(database))) throw error
  } finally {
    hasReturned = true
  }
  if (!end) {
    throw new Permanent(
      'the method transaction of a Database has ended its transaction before its work; await the work between BEGIN ' +
        'and COMMIT, and do not use a synchronous transaction(callback), such as that of better-sqlite3 or libsql',
    )
  }
  if ('value' in end) return end.value
  if (end.error instanceof Rollback) return end.error.value
  throw end.error
}

const synchronous = new WeakMap<object, Promise<boolean>>()

/** Whether an adapter of SQLite has left its transaction by the first `await`. Each is examined once. */
function isSynchronous<C>(database: Database<C>, db: C): Promise<boolean> | undefined {
  async function begins(): Promise<boolean> {
    try {
      return !!(await database.query(db, 'BEGIN', []))
    } catch {
      return false
    }
  }

  async function examine(): Promise<boolean> {
    await Promise.resolve()
    // SQLite refuses BEGIN exactly inside a transaction. A stand-in of a test may accept every statement.
    if (!(await begins()) || (await begins())) return false
    await database.query(db, 'ROLLBACK', [])
    return true
  }

  if (database.dialect === 'sqlite' && !synchronous.has(database))
    synchronous.set(
      database,
      examine().catch(() => true),
    )
  return synchronous.get(database)
}
