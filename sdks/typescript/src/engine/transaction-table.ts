// The statements on `crane_transactions`, the table in the application's database that has a row for each call.

import { OutcomeUnknown, Transient } from '../errors.js'
import { describe } from '../protocol/causes.js'
import type { Task } from '../protocol/messages.js'

/** How `transaction` uses a library other than `pg`. `C` is what the transaction's function gets. */
export interface Database<C> {
  dialect: 'postgresql' | 'sqlite'
  /**
   * Calls `work` once, in a new transaction. Commits if it resolves, and otherwise rolls back and rejects. When the
   * signal aborts, Crane has stopped waiting, and the connection should be closed.
   */
  transaction(work: (db: C) => Promise<void>, signal: AbortSignal): PromiseLike<unknown>
  /** Returns the rows of a statement as objects. Its parameters are `$1` and so on in PostgreSQL, and `?` in SQLite. */
  query(db: C, sql: string, values: (string | null)[]): readonly unknown[] | PromiseLike<readonly unknown[]>
}

const CREATE = `CREATE TABLE IF NOT EXISTS crane_transactions (
    reference text PRIMARY KEY,
    run_id text NOT NULL,
    tenant text,
    created_at timestamp with time zone NOT NULL DEFAULT CURRENT_TIMESTAMP,
    result text
)`
// The limits travel with another statement, to save a round trip. A stricter one of the application stays.
const LIMITS = `(SELECT count(set_config(name, least(
    nullif(extract(epoch FROM current_setting(name)::interval) * 1000, 0), ?::int)::int::text, true))
  FROM unnest(ARRAY['lock_timeout', 'statement_timeout', 'idle_in_transaction_session_timeout']) name) > 0`
const INSERT = 'INSERT INTO crane_transactions (reference, run_id, tenant) SELECT ?, ?, ?'
// The shared lock excludes nobody. It only lets EVICT find the session.
const CLAIM = `${INSERT} WHERE ${LIMITS} AND pg_try_advisory_xact_lock_shared(?::bigint) IS NOT NULL
  ON CONFLICT (reference) DO NOTHING RETURNING txid_current()::text AS id`
const STORE = 'UPDATE crane_transactions SET result = ? WHERE reference = ? AND result IS NULL'
const EVICT = `SELECT pg_terminate_backend(pid) FROM pg_locks JOIN pg_stat_activity USING (pid)
  WHERE locktype = 'advisory' AND (classid::bigint << 32 | objid::bigint) = ?::bigint
  AND datname = current_database() AND wait_event_type = 'Client'
  AND xact_start < now() - ?::int * interval '1 millisecond'`
// The bytes of "crane", as in the Python SDK.
const CREATION_LOCK = 0x6372616e65
const DEEPEST_CAUSE = 10

/** The row of one call, which `what` names. */
export class Row<C> {
  readonly #isSqlite: boolean
  readonly #columns: (string | null)[]
  readonly #lock: string
  readonly #ms: string

  constructor(
    readonly database: Database<C>,
    readonly what: string,
    readonly reference: string,
    task: Pick<Task, 'run_id' | 'tenant'>,
    timeoutMs: number,
  ) {
    this.#isSqlite = database.dialect === 'sqlite'
    this.#columns = [reference, task.run_id, task.tenant ?? null]
    this.#lock = String(BigInt(`0x${reference.slice(0, 15)}`))
    this.#ms = String(Math.ceil(timeoutMs))
  }

  /**
   * Inserts the row and returns the id of the transaction, unless the row exists. Unlike a SELECT, this waits for a
   * commit that is under way.
   */
  async claim(db: C): Promise<string | undefined> {
    if (!this.#isSqlite) return (await this.#first(db, CLAIM, ...this.#columns, this.#ms, this.#lock))?.id
    const row = await this.#first(db, `${INSERT} WHERE true ON CONFLICT DO NOTHING RETURNING 1`, ...this.#columns)
    // SQLite's transactions have no ids, but a savepoint ends with its transaction.
    await this.#first(db, 'SAVEPOINT crane_transaction')
    return row && 'crane_transaction'
  }

  /** The result in the row that `claim` has met. */
  async read(db: C): Promise<string | null> {
    const row = await this.#first(db, 'SELECT result FROM crane_transactions WHERE reference = ?', this.reference)
    if (row) return row.result ?? null
    throw new Transient(`${this.what} cannot read its row in crane_transactions; check the policies of that table`)
  }

  /** Updates the row. Returns whether this is still the transaction with that id. */
  async store(db: C, id: string, result: string | null): Promise<boolean> {
    const values = [result, this.reference]
    if (!this.#isSqlite) {
      return !!(await this.#first(db, `${STORE} AND txid_current() = ?::bigint RETURNING 1`, ...values, id))
    }
    try {
      await this.#first(db, `RELEASE ${id}`)
    } catch (error) {
      if (this.#isAny(error, [], 'no such savepoint')) return false
      throw error
    }
    return !!(await this.#first(db, `${STORE} RETURNING 1`, ...values))
  }

  /** Follows an error of the function. Another try is safe only if it has not ended the transaction before. */
  async checkOpen(db: C, id: string): Promise<void> {
    if (!(await this.store(db, id, null).catch(() => true))) throw this.endedEarly()
  }

  /** The error for a row that is gone, or committed without a result. */
  endedEarly(): OutcomeUnknown {
    return new OutcomeUnknown(
      `${this.what} was ended inside its function, so a part of its writes may be committed; check them and the ` +
        `row ${this.reference} of crane_transactions, and remove COMMIT and ROLLBACK from the function`,
    )
  }

  /** Ends the session of a worker that froze in the middle of a statement, where no limit on idle time applies. */
  async evict(db: C): Promise<void> {
    if (!this.#isSqlite) await this.#first(db, EVICT, this.#lock, this.#ms)
  }

  /** Creates the table. Without the lock, simultaneous statements fail despite their IF NOT EXISTS. */
  async createTable(db: C): Promise<void> {
    const lock = `SELECT pg_advisory_xact_lock(${CREATION_LOCK})::text WHERE ${LIMITS}`
    if (!this.#isSqlite) await this.#first(db, lock, this.#ms)
    try {
      await this.#first(db, CREATE)
    } catch (error) {
      const advice = "add the migration that the manual's page on transactions prints"
      throw new Transient(`${this.what} cannot create the table crane_transactions (${describe(error)}); ${advice}`)
    }
  }

  /** Whether the database has refused a transaction only because of another one. */
  isConflict(error: unknown): boolean {
    return this.#isAny(error, ['40001', '40P01'], 'database is locked')
  }

  /** Whether a statement has failed for lack of its table. */
  isMissingTable(error: unknown): boolean {
    return this.#isAny(error, ['42P01'], 'no such table')
  }

  /** Libraries wrap the driver's error in a few of their own. Those of SQLite differ only by their text. */
  #isAny(error: unknown, states: unknown[], sqliteText: string): boolean {
    for (let depth = 0; error && depth < DEEPEST_CAUSE; depth++) {
      const { code, message, cause } = error as Record<string, unknown>
      if (this.#isSqlite ? String(message).includes(sqliteText) : states.includes(code)) return true
      error = cause
    }
    return false
  }

  async #first(db: C, sql: string, ...values: (string | null)[]): Promise<Record<string, string> | undefined> {
    let count = 0
    const rows = await this.database.query(db, this.#isSqlite ? sql : sql.replace(/\?/g, () => `$${++count}`), values)
    if (Array.isArray(rows)) return rows[0]
    throw new TypeError(`the method query of the database of ${this.what} has returned no array; return the rows`)
  }
}
