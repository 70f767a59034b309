// One attempt of a transaction as an undo. The node times and repeats it, and its row keeps it from writing twice.
//
// It need not wait until a commit is settled, since a failed undo is repeated under the same reference.

import { AsyncResource } from 'node:async_hooks'
import { Transient } from '../errors.js'
import type { ToolContext } from '../protocol/tool-context.js'
import { LONGEST_TIMER_MS } from '../support/wakeup.js'
import { required } from './references.js'
import { type Database, Row } from './transaction-table.js'
import { transact } from './transactions.js'

/** Resolves when this attempt or an earlier one has committed. No code reads an undo's result, so the row keeps none. */
export async function undoOnce<C>(
  database: Database<C>,
  what: string,
  { reference, runId, tenant, attempt, deadline, signal }: ToolContext,
  fn: (db: C) => unknown,
): Promise<void> {
  const timeoutMs = Math.min(Math.max(deadline - Date.now(), 1), LONGEST_TIMER_MS)
  const row = new Row(database, what, required(reference), { run_id: runId, tenant }, timeoutMs)
  // A pool may call back in the asynchronous context of whoever has freed the connection.
  const open = (work: (db: C) => Promise<void>): Promise<void> => transact(database, AsyncResource.bind(work), signal)
  let hasTable = false

  async function write(db: C): Promise<void> {
    const id = await row.claim(db)
    if (!id) {
      if ((await row.read(db)) === null) throw row.endedEarly()
      return
    }
    hasTable = true
    try {
      await fn(db)
    } catch (error) {
      await row.checkOpen(db, id)
      throw error
    }
    if (!(await row.store(db, id, 'null'))) throw row.endedEarly()
    if (signal.aborted || Date.now() >= deadline) {
      throw new Transient(`${what} is rolled back, since its attempt is over`)
    }
  }

  if (attempt > 1) await open((db) => row.evict(db)).catch(() => {})
  await open(write).catch(async (error: unknown) => {
    if (hasTable || !row.isMissingTable(error)) throw error
    await open((db) => row.createTable(db))
    await open(write)
  })
}
