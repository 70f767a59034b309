// One attempt of a transaction as an undo. The node times and repeats it, and its row keeps it from writing twice.
//
// It need not wait until a commit is settled, since a failed undo is repeated under the same reference.

import { AsyncResource } from 'node:async_hooks'
import { Transient } from '../errors.js'
import type { ToolContext } from '../protocol/tool-context.js'
import { LONGEST_TIMER_MS } from '../support/wakeup.js'
import { required } from './references.js'
import { commitFailure, failedHook, isCrowded, thrownAfterCommit } from './transaction-errors.js'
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
import { AnotherTry, Row } from './transaction-table.js'

/** Resolves when this attempt or an earlier one has committed. No code reads an undo's result, so the row keeps none. */
export async function undoOnce<C>(
  { database, source }: Target<C>,
  what: string,
  { reference, runId, tenant, attempt, deadline, signal, logger }: ToolContext,
  fn: (db: C, permit: Permit) => unknown,
): Promise<void> {
  const timeoutMs = Math.min(Math.max(deadline - Date.now(), 1), LONGEST_TIMER_MS)
  // Without earlier habits, no try is lost to a change of the role.
  const row = new Row(database, what, required(reference), { run_id: runId, tenant }, timeoutMs, {})
  // The node's clock runs while it waits.
  const permit = new Permit(source, timeoutMs, true)
  // A pool may call back in the asynchronous context of whoever has freed the connection.
  const open = (work: (db: C) => Promise<void>): Promise<void> => transact(database, AsyncResource.bind(work), signal)
  let [hasCalled, isCommitting] = [false, false]

  function checkTime(): void {
    if (signal.aborted || Date.now() >= deadline) {
      throw new Transient(`${what} is rolled back, since its attempt is over`)
    }
  }

  async function work(db: C): Promise<void> {
    await checkRoom(db, row, permit)
    // Even the first attempt may repeat an undo from before a retry of the run.
    const claim = await row.claim(db, true)
    if (!claim) throw (await row.read(db)) === null ? row.endedEarly() : new Rollback(undefined)
    hasCalled = true
    await write(db, row, claim, async () => {
      await fn(db, permit)
      return 'null'
    })
    checkTime()
    isCommitting = true
  }

  /** Throws the error of a commit again, unless the row shows that it came from a hook or a lost answer. */
  async function settle(error: unknown): Promise<void> {
    const failure = commitFailure(error, !!database.isBare)
    if (failure === 'refused' || !(await hasCommitted(open, row))) throw error
    if (!database.isBare) logger.warn(failedHook(what, thrownAfterCommit(error, failure)))
  }

  async function persist(): Promise<void> {
    const pauses = new Pauses()
    for (let lacksTable = false; ;) {
      checkTime()
      try {
        if (lacksTable) await createTable(open, row)
        return await open(work)
      } catch (error) {
        if (isCommitting) return settle(error)
        if (hasCalled) throw error
        if (error instanceof AnotherTry) continue
        if (error instanceof NoRoom) await permit.wait(signal)
        else if (!lacksTable && row.isMissingTable(error)) lacksTable = true
        else if (isCrowded(error)) await pauses.sleep()
        else throw error
      }
    }
  }

  try {
    await permit.wait(signal)
    if (attempt > 1) await evict(open, row)
    await persist()
  } finally {
    permit.release()
  }
}

/** False also if the database does not answer, since the next attempt asks again. */
async function hasCommitted<C>(open: (work: (db: C) => Promise<void>) => Promise<void>, row: Row<C>) {
  let isFound = false
  await open(async (db) => {
    isFound = !(await row.claim(db, true))
    throw new Rollback(undefined)
  }).catch(() => {})
  return isFound
}
