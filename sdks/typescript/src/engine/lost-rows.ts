// Keeps a transaction of a rewound run from writing again what it has committed under another reference.
//
// The start of such a transaction says which tables were searched, and how many *lost rows* each has: rows of the run
// that belong to none of its calls. Unless its own table is known to have none, a transaction that has found no row of
// its own stops before its function. The node then asks a person, or starts it again.

import { createHash } from 'node:crypto'
import { CraneError } from '../errors.js'
import type { Attempt } from './attempt.js'
import { referenceOf } from './references.js'
import type { Scope } from './scope.js'
import { type Database, marked, unmarked } from './transaction-table.js'
import type { MissingRow, TransactionRow } from './wire.js'

// All workers must get the same answer, whatever their URLs are. A restart of PostgreSQL only costs another search.
const TABLE = `SELECT concat_ws(' ', extract(epoch FROM pg_postmaster_start_time()), current_database(),
  'crane_transactions'::regclass::oid) AS name`
const SQLITE_TABLE = "SELECT file AS name FROM pragma_database_list WHERE name = 'main'"
// A result is left out and not cut, since the node could not recognize a part of a secret.
const ROWS = `SELECT reference, ${marked('CAST(created_at AS text)')} AS time,
    CASE WHEN length(result) <= 500 THEN ${marked('result')} END AS result
  FROM crane_transactions WHERE run_id = ? ORDER BY created_at`
const RESULT_CHARACTERS = 100_000

interface SelectedRow {
  reference: string
  time: string
  result: string | null
}

/** The search of one table, for which the function's other transactions wait. */
interface Search {
  /** The calls that have been stopped since it began. If one comes again, the node has not got the rows. */
  stopped: Set<string>
  isRunning: boolean
}

const searches = new WeakMap<Attempt, Map<string, Search>>()

/** Follows the insert of a new row. Ends the attempt and throws if the function must not run yet. */
export async function checkLostRows<C>(scope: Scope, database: Database<C>, db: C): Promise<void> {
  const { attempt, start } = scope
  const counts = start?.lost_rows
  if (!counts || !attempt.hasDrops) return
  const isSqlite = database.dialect === 'sqlite'
  const [{ name }] = (await database.query(db, isSqlite ? SQLITE_TABLE : TABLE, [])) as [{ name: string }]
  const table = createHash('sha256').update(name).digest('hex')
  if (counts[table] === 0) return
  const missing: MissingRow = { table }
  const search = table in counts ? undefined : takeSearch(attempt, start.id, table)
  try {
    if (search) {
      const rows = await database.query(db, isSqlite ? ROWS : ROWS.replace('?', '$1'), [attempt.task.run_id])
      const own = referenceOf(scope)
      missing.rows = reported((rows as SelectedRow[]).filter((row) => row.reference !== own))
    }
    attempt.bodies.stopAtMissingRow(scope, missing)
  } finally {
    if (search) search.isRunning = false
  }
  throw new CraneError('the transaction is stopped before its function, since its run was rewound')
}

/** A new search, unless the node is about to get the rows from another call. */
function takeSearch(attempt: Attempt, call: string, table: string): Search | undefined {
  const own = searches.get(attempt) ?? new Map<string, Search>()
  const other = own.get(table)
  if (other && (other.isRunning || !other.stopped.has(call))) {
    other.stopped.add(call)
    return undefined
  }
  const search = { stopped: new Set([call]), isRunning: true }
  searches.set(attempt, own.set(table, search))
  return search
}

/** The rows as an entry has them. The newest get their results first, since those are the ones that may be lost. */
function reported(rows: SelectedRow[]): TransactionRow[] {
  let room = RESULT_CHARACTERS
  const newestFirst = rows.reverse().map((row) => {
    const result = unmarked(row.result)
    room -= result?.length ?? 0
    return { reference: row.reference, created_at: unmarked(row.time)!, result: room < 0 ? undefined : result }
  })
  return newestFirst.reverse()
}
