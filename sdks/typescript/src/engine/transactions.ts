// One attempt of a transaction: insert the call's row, run the function, store its result in the row, and commit.
//
// The call is *unsettled* from the moment that a commit may have been sent, by this attempt or an earlier one, until
// the database has answered that commit or another insert. Meanwhile the attempt neither fails nor times out.
//
// The timeout limits the first connection, and then starts anew. Time in which the attempt waits for its permit, or in
// which the database or a pool has no free connection, does not count.

import { OutcomeUnknown, Permanent, Transient } from '../errors.js'
import { describe } from '../protocol/causes.js'
import { InvalidOutput } from '../serialization/outputs.js'
import { outside } from '../support/context.js'
import { LONGEST_TIMER_MS } from '../support/wakeup.js'
import { checkLostRows } from './lost-rows.js'
import type { Scope } from './scope.js'
import { type CommitFailure, commitFailure, failedHook, isCrowded, thrownAfterCommit } from './transaction-errors.js'
import {
  checkRoom,
  createTable,
  evict,
  NoRoom,
  Pauses,
  Rollback,
  type Target,
  transact,
  write,
} from './transaction-parts.js'
import { Permit } from './transaction-permits.js'
import { AnotherTry, type Claim, Row } from './transaction-table.js'
import { warn } from './warnings.js'

// The permit is renewed after the deadline or after a pause, so it has to last a little longer.
const PERMIT_SLACK_MS = 5_000
const IN_DOUBT = 'may have committed, but the database did not confirm it; check that the database is up'
const CROWDED = 'waits for a free connection; if this lasts, allow more connections in the pool or the database'

/** The database has not ended a try by its deadline. */
class NoAnswer extends Transient {}

/** A commit that has failed, until the next insert shows what has become of it. */
interface Doubt {
  failure: CommitFailure
  error: unknown
  /** The deadline of its try. */
  deadline: number
}

/** An attempt, which may take several tries. */
export class Transaction<C> {
  readonly #row: Row<C>
  readonly #permit: Permit
  readonly #timeoutMs: number
  readonly #lostCommits: unknown[] = []
  readonly #onlySettles: boolean
  #isSettled: boolean
  #doubt: Doubt | undefined
  #lacksTable = false
  /** Whether a connection has started the timeout. */
  #hasBegun = false
  /** Whether this try has got its row. */
  #hasClaimed = false
  #deadline = 0
  #timer: NodeJS.Timeout | undefined
  #connection: AbortController | undefined
  #logged = ''

  constructor(
    readonly scope: Scope,
    reference: string,
    readonly target: Target<C>,
    readonly fn: (db: C, permit: Permit) => unknown,
  ) {
    const { request } = scope.call!
    const what = `transaction "${request.target}"`
    this.#timeoutMs = Math.min(request.body!.timeoutMs ?? Infinity, LONGEST_TIMER_MS)
    this.#row = new Row(target.database, what, reference, scope.attempt.task, this.#timeoutMs, target.habits)
    this.#permit = scope.permit = new Permit(target.source, this.#timeoutMs + PERMIT_SLACK_MS)
    this.#onlySettles = !!scope.attempt.record.due?.delete(scope.id!) && !scope.call!.scope.open.has(scope.call!)
    const earlier = scope.start!.attempt - 1
    this.#isSettled = !earlier || !!scope.attempt.record.get(this.#mark(earlier))
  }

  /** Returns the JSON of the output that the database has for the call. */
  async run(): Promise<string> {
    let result: string | null
    try {
      await this.#queue()
      result = await this.#persist()
    } catch (error) {
      this.#noteRollback()
      throw error
    } finally {
      clearTimeout(this.#timer)
      this.#permit.release()
    }
    if (result === null) throw this.#row.endedEarly()
    return result
  }

  async #queue(): Promise<void> {
    this.#stopClock()
    const granted = this.#permit.wait(this.scope.signal)
    // A worker that stops gives the function back.
    if (this.#permit.isWaiting && this.scope.attempt.surroundings.isDraining) this.scope.attempt.wake()
    await granted
  }

  async #persist(): Promise<string | null> {
    for (const pauses = new Pauses(); ;) {
      const earlier = this.#doubt
      try {
        return await this.#try()
      } catch (error) {
        if (this.#isOver) throw error
        if (error instanceof NoRoom) await this.#queue()
        // The row usually explains an unclear error at once.
        else if (this.#doubt !== earlier && this.#doubt?.failure === 'unclear') continue
        else if (!this.#lacksTable) await this.#recover(error, pauses)
      }
    }
  }

  /** Prepares the next try, or throws the error of this one. */
  async #recover(error: unknown, pauses: Pauses): Promise<void> {
    if (!this.#isSettled) this.#logWait(IN_DOUBT, describe(error))
    else if (!this.#hasClaimed && isCrowded(error)) {
      this.#stopClock()
      this.#logWait(CROWDED, describe(error))
    } else {
      // After the deadline, the timer is about to report the timeout.
      const isPassing = error instanceof AnotherTry || this.#row.isConflict(error) || this.#isLate
      if (!isPassing || error instanceof OutcomeUnknown) throw error
    }
    await pauses.sleep()
    if (!this.#isSettled) await evict((work) => this.#open(work), this.#row)
  }

  async #try(): Promise<string | null> {
    const row = this.#row
    const createsTable = this.#lacksTable
    this.#lacksTable = this.#hasClaimed = false
    if (createsTable) await createTable((work) => this.#open(work), row)
    let isCommitting = false
    try {
      return await this.#open(async (db, signal) => {
        if (!this.#hasBegun) this.#restartClock()
        this.#hasBegun = true
        await checkRoom(db, row, this.#permit)
        const mayExist = !this.#isSettled || !!this.scope.start!.lost_rows
        const claim = await row.claim(db, mayExist).catch((error: unknown) => {
          this.#lacksTable = !createsTable && !signal.aborted && row.isMissingTable(error)
          throw error
        })
        // A try that was given up may still get its answer, which says nothing about the tries since.
        signal.throwIfAborted()
        this.#settle(!!claim)
        if (!claim) throw new Rollback(await row.read(db))
        this.#checkTime()
        const result = await this.#work(db, claim)
        this.#checkTime()
        this.#isSettled = false
        isCommitting = true
        return result
      })
    } catch (error) {
      if (isCommitting) this.#noteFailedCommit(error)
      throw error
    }
  }

  #noteFailedCommit(error: unknown): void {
    const failure = commitFailure(error, !!this.target.database.isBare)
    if (failure === 'refused') this.#isSettled = true
    else this.#doubt = { failure, error, deadline: this.#deadline }
  }

  /** Draws the conclusions from an insert, which has made a new row or met a committed one. */
  #settle(isNew: boolean): void {
    const doubt = this.#doubt
    if (!this.#isSettled) this.#restartClock()
    this.#isSettled = this.#hasClaimed = isNew
    this.#doubt = undefined
    if (!doubt) return
    const { failure, error, deadline } = doubt
    if (!isNew) return this.target.database.isBare ? undefined : this.#warnOfHook(doubt)
    if (failure === 'lost' || error instanceof NoAnswer) this.#lostCommits.push(error)
    else if (this.#row.isConflict(error)) this.#restartClock(Math.max(deadline - performance.now(), 0))
    else throw error
  }

  /** Does all that comes between the insert and the commit. */
  async #work(db: C, claim: Claim): Promise<string> {
    const row = this.#row
    if (this.#onlySettles) {
      throw new Permanent(`${row.what} has not committed, and the workflow has stopped waiting for it`)
    }
    await checkLostRows(this.scope, row.database, db)
    // One commit may be lost on its way. If the next is lost too, the commit itself seems to end the connection.
    if (this.#lostCommits.length > 1) throw this.#lostCommits.at(-1)
    try {
      const call = async () => this.scope.call!.request.body!.write(await this.fn(db, this.#permit))
      return await write(db, row, claim, call)
    } catch (error) {
      if (!(error instanceof InvalidOutput)) throw error
      throw new Permanent(`cannot record the output of ${row.what}, so it is rolled back: ${error.reason}`)
    }
  }

  /** Does some work in a transaction. While the call is unsettled, it stops waiting for that at the deadline. */
  async #open<T>(work: (db: C, signal: AbortSignal) => Promise<T>): Promise<T> {
    if (!(this.#isSettled && this.#hasBegun)) this.#restartClock()
    this.#checkTime()
    const { signal } = (this.#connection = new AbortController())
    const connected = (db: C) => {
      this.#permit.isConnected = true
      // A pool may call back in the asynchronous context of whoever has freed the connection.
      return this.scope.run(() => work(db, signal))
    }
    try {
      return await new Promise<T>((resolve, reject) => {
        signal.addEventListener('abort', () => this.#isSettled || reject(signal.reason))
        transact(this.target.database, connected, signal).then(resolve, reject)
      })
    } finally {
      this.#connection = undefined
      this.#permit.disconnect()
    }
  }

  #restartClock(ms = this.#timeoutMs): void {
    clearTimeout(this.#timer)
    this.#deadline = performance.now() + ms
    this.#timer = outside(() => setTimeout(() => this.#expire(), ms).unref())
    this.#permit.renew()
  }

  #stopClock(): void {
    clearTimeout(this.#timer)
    this.#hasBegun = false
    this.#permit.renew()
  }

  /** Ends the try, which frees its locks, and also the attempt if that is settled. */
  #expire(): void {
    if (this.#isQueued && !this.#isOver) {
      this.#logWait(CROWDED, 'all connections of the pool are in use')
      return this.#restartClock()
    }
    if (this.#isSettled && !this.#isOver) {
      this.#noteRollback()
      this.scope.attempt.bodies.timeOut(this.scope)
    }
    if (this.#isOver) this.#permit.release()
    this.#connection?.abort(new NoAnswer(`the database has not answered within ${this.#timeoutMs}ms`))
  }

  /** Whether it waits for a pool. Of another adapter's pool, only the other transactions are known. */
  get #isQueued(): boolean {
    if (!this.#connection || this.#permit.isConnected) return false
    return this.target.database.isQueued?.() ?? this.#permit.isBehindOthers(this.#deadline - this.#timeoutMs)
  }

  #warnOfHook({ failure, error }: Doubt): void {
    const problem =
      error instanceof NoAnswer
        ? `did not return within the timeout of ${this.#timeoutMs}ms`
        : thrownAfterCommit(error, failure)
    warn(this.scope, 'failed_hook', failedHook(this.#row.what, problem))
  }

  #logWait(state: string, reason: string): void {
    const { surroundings, task } = this.scope.attempt
    if (reason !== this.#logged) surroundings.log(`${this.#row.what} of run ${task.run_id} ${state} (${reason})`)
    this.#logged = reason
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
