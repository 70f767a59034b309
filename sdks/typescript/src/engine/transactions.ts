// One attempt of a transaction: insert the call's row, run the function, store its result in the row, and commit.
//
// The call is *unsettled* from the moment that a commit may have been sent, by this attempt or an earlier one, until
// the database has answered that commit or another insert. Meanwhile the attempt neither fails nor times out.

import { setTimeout as sleep } from 'node:timers/promises'
import { OutcomeUnknown, Permanent, Transient } from '../errors.js'
import { describe } from '../protocol/causes.js'
import { InvalidOutput } from '../serialization/outputs.js'
import { outside } from '../support/context.js'
import { LONGEST_TIMER_MS } from '../support/wakeup.js'
import type { Scope } from './scope.js'
import { type Database, Row } from './transaction-table.js'

const FIRST_PAUSE_MS = 5
const LONGEST_PAUSE_MS = 2_000

/** An attempt, which may take several tries. */
export class Transaction<C> {
  readonly #row: Row<C>
  readonly #timeoutMs: number
  readonly #failedCommits: unknown[] = []
  readonly #onlySettles: boolean
  #isSettled: boolean
  #lacksTable = false
  #deadline = 0
  #timer: NodeJS.Timeout | undefined
  #connection: AbortController | undefined

  constructor(
    readonly scope: Scope,
    reference: string,
    database: Database<C>,
    readonly fn: (db: C) => unknown,
  ) {
    const { target, body } = scope.call!.request
    this.#timeoutMs = Math.min(body!.timeoutMs ?? Infinity, LONGEST_TIMER_MS)
    this.#row = new Row(database, `transaction "${target}"`, reference, scope.attempt.task, this.#timeoutMs)
    this.#onlySettles = !!scope.attempt.record.due?.delete(scope.id!) && !scope.call!.scope.open.has(scope.call!)
    const earlier = scope.start!.attempt - 1
    this.#isSettled = !earlier || !!scope.attempt.record.get(this.#mark(earlier))
  }

  /** Returns the JSON of the output that the database has for the call. */
  async run(): Promise<string> {
    let result: string | null
    this.#restartClock()
    try {
      result = await this.#persist()
    } catch (error) {
      this.#noteRollback()
      throw error
    } finally {
      clearTimeout(this.#timer)
    }
    if (result === null) throw this.#row.endedEarly()
    return result
  }

  async #persist(): Promise<string | null> {
    const { surroundings, task } = this.scope.attempt
    const row = this.#row
    let logged = ''
    for (let pause = FIRST_PAUSE_MS; ; pause = Math.min(2 * pause, LONGEST_PAUSE_MS)) {
      try {
        return await this.#try()
      } catch (error) {
        if (this.#isOver) throw error
        if (this.#lacksTable) continue
        if (this.#isSettled) {
          // After the deadline, the timer is about to report the timeout.
          if (error instanceof OutcomeUnknown || !(row.isConflict(error) || this.#isLate)) throw error
        } else if (logged !== (logged = describe(error))) {
          surroundings.log(
            `${row.what} of run ${task.run_id} may have committed, and waits for its database: ${logged}`,
          )
        }
      }
      await outside(() => sleep((pause * (1 + Math.random())) / 2))
      if (!this.#isSettled) await this.#open((db) => row.evict(db)).catch(() => {})
    }
  }

  async #try(): Promise<string | null> {
    const row = this.#row
    const createsTable = this.#lacksTable
    this.#lacksTable = false
    if (createsTable) await this.#open((db) => row.createTable(db))
    let isCommitting = false
    try {
      return await this.#open(async (db, signal) => {
        const id = await row.claim(db).catch((error: unknown) => {
          this.#lacksTable = !createsTable && !signal.aborted && row.isMissingTable(error)
          throw error
        })
        // A try that was given up may still get its answer, which says nothing about the tries since.
        signal.throwIfAborted()
        if (!this.#isSettled) this.#restartClock()
        this.#isSettled = !!id
        if (!id) return row.read(db)
        this.#checkTime()
        const result = await this.#work(db, id)
        this.#checkTime()
        this.#isSettled = false
        isCommitting = true
        return result
      })
    } catch (error) {
      if (isCommitting && row.isConflict(error)) this.#isSettled = true
      else if (isCommitting) this.#failedCommits.push(error)
      throw error
    }
  }

  /** Does all that comes between the insert and the commit. */
  async #work(db: C, id: string): Promise<string> {
    const row = this.#row
    if (this.#onlySettles) {
      throw new Permanent(`${row.what} has not committed, and the workflow has stopped waiting for it`)
    }
    // One commit may be lost on its way. If the next fails too, the database refuses it, as for a deferred check.
    if (this.#failedCommits.length > 1) throw this.#failedCommits.at(-1)
    let result: string
    try {
      result = await this.scope.call!.request.body!.write(await this.fn(db))
    } catch (error) {
      await row.checkOpen(db, id)
      if (!(error instanceof InvalidOutput)) throw error
      throw new Permanent(`cannot record the output of ${row.what}, so it is rolled back: ${error.reason}`)
    }
    if (!(await row.store(db, id, result))) throw row.endedEarly()
    return result
  }

  /** Does some work in a transaction. While the call is unsettled, it stops waiting for that at the deadline. */
  async #open<T>(work: (db: C, signal: AbortSignal) => Promise<T>): Promise<T> {
    if (!this.#isSettled) this.#restartClock()
    this.#checkTime()
    const { signal } = (this.#connection = new AbortController())
    try {
      return await new Promise<T>((resolve, reject) => {
        signal.addEventListener('abort', () => this.#isSettled || reject(signal.reason))
        // A pool may call back in the asynchronous context of whoever has freed the connection.
        transact(this.#row.database, (db) => this.scope.run(() => work(db, signal)), signal).then(resolve, reject)
      })
    } finally {
      this.#connection = undefined
    }
  }

  #restartClock(): void {
    clearTimeout(this.#timer)
    this.#deadline = performance.now() + this.#timeoutMs
    this.#timer = outside(() => setTimeout(() => this.#expire(), this.#timeoutMs).unref())
  }

  /** Ends the try, which frees its locks, and also the attempt if that is settled. */
  #expire(): void {
    if (this.#isSettled && !this.#isOver) {
      this.#noteRollback()
      this.scope.attempt.bodies.timeOut(this.scope)
    }
    this.#connection?.abort(new Transient(`the database has not answered within ${this.#timeoutMs}ms`))
  }

  get #isOver(): boolean {
    return this.scope.isOver || this.scope.attempt.isClosed
  }

  get #isLate(): boolean {
    return this.#isOver || performance.now() >= this.#deadline
  }

  #checkTime(): void {
    if (this.#isLate) throw new Transient(`${this.#row.what} has run out of time`)
  }

  #mark(attempt: number): string {
    return `:rolled_back.${this.#row.reference}.${attempt}`
  }

  /** Tells the next attempt that it may fail without an answer of the database, as for a wrong password. */
  #noteRollback(): void {
    if (!this.#isOver) this.scope.attempt.remember(this.#mark(this.scope.start!.attempt), true)
  }
}

/** Returns the result of some work once it is committed. A rollback that fails does not hide its reason. */
export async function transact<C, T>(
  database: Database<C>,
  work: (db: C) => T,
  signal: AbortSignal,
): Promise<Awaited<T>> {
  let end: { value: Awaited<T> } | { error: unknown } | undefined
  try {
    await database.transaction(async (db) => {
      try {
        signal.throwIfAborted()
        end = { value: await work(db) }
      } catch (error) {
        end = { error }
        throw error
      }
    }, signal)
  } catch (error) {
    if (!end || 'value' in end) throw error
  }
  if (!end) throw new Permanent('the method transaction of a database has returned before its work; await that')
  if ('error' in end) throw end.error
  return end.value
}
