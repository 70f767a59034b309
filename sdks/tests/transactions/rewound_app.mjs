// A worker whose workflow makes the bookings that its input lists: the twin of rewound_app.py.

import { current, transaction } from 'crane-runtime'
import pg from 'pg'
import { z } from 'zod'
import { withParsedJson } from './orms.mjs'
import { settings, worker, write } from './world.mjs'

const { sqlite } = await import(`${process.cwd()}/sqlite.mts`)

function noteStatement(sql) {
  if (sql.includes('WHERE run_id')) write(current().runId, { note: 'searched' })
  else if (/pg_postmaster_start_time|pragma_database_list/.test(sql)) write(current().runId, { note: 'identified' })
}

class Client extends pg.Client {
  query(statement, ...rest) {
    noteStatement(statement.text ?? statement)
    return super.query(statement, ...rest)
  }
}

const file = sqlite('books.db')
const databases = {
  pg: new pg.Pool({ host: '127.0.0.1', port: settings.port, database: 'postgres', user: 'books', Client }),
  'interface.db': {
    ...file,
    query(db, sql, values) {
      noteStatement(sql)
      return withParsedJson(file.query(db, sql, values))
    },
  },
  'other.db': sqlite('other.db'),
}

async function book(db, { label }) {
  const sql = `INSERT INTO bookings VALUES ('${current().runId}', '${label}')`
  write(current().runId, { note: label })
  await (db.exec ? db.exec(sql) : db.query(sql))
  return label
}

const options = { retry: 1, output: z.string() }
const books = Object.fromEntries(
  Object.entries(databases).map(([name, database]) => [name, transaction('book', database, book, options)]),
)

const flow = worker.workflow(settings.flow, {
  lease: 300_000,
  input: z.object({ library: z.string(), script: z.array(z.string()) }),
  async run({ library, script }, ctx) {
    const make = (label) =>
      books[label.startsWith('other') ? 'other.db' : library]({ label, nonce: label.includes('*') ? ctx.uuid() : '' })
    const results = []
    for (const [position, line] of script.entries()) {
      if (line.startsWith('wait ')) await ctx.signal(line.slice('wait '.length))
      else if (line === 'child') {
        return [...results, ...(await flow.options({ child: true })({ library, script: script.slice(position + 1) }))]
      } else results.push(...(await Promise.all(line.split(' ').map(make))))
    }
    return results
  },
})

await worker.run()
