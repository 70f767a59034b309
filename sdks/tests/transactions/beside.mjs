// A worker whose transaction acts beside its own connection, with a script for each try: the twin of beside.py.

import { appendFileSync, statSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { Client, current, Permanent, step, transaction } from 'crane-runtime'
import { sql as drizzleSql } from 'drizzle-orm'
import { drizzle } from 'drizzle-orm/node-postgres'
import { CompiledQuery, Kysely, PostgresDialect } from 'kysely'
import pg from 'pg'
import { z } from 'zod'
import { settings, worker, write } from './world.mjs'

const CONFLICT = "DO $$ BEGIN RAISE EXCEPTION 'a conflict' USING errcode = '40001'; END $$"
const connection = { connectionString: settings.url }
const pool = new pg.Pool({ ...connection, max: 50 }).on('connect', (one) => one.query("SET application_name = 'shop'"))
const [orm, builder, client] = [drizzle(pool), new Kysely({ dialect: new PostgresDialect({ pool }) }), new Client()]

const payout = worker.workflow('payout', { input: z.object({ text: z.string() }), run: ({ text }) => text })
const enter = transaction('enter', pool, () => 'entered', { maxConnections: 1 })
const entry = worker.workflow('entry', { input: z.object({}), run: () => enter() })
const scan = worker.workflow('scan', { input: z.object({ page: z.any() }), run() {} })
const listener = worker.workflow('listener', { input: z.object({}), run: (_, ctx) => ctx.signal('end') })
const chat = worker.workflow('chat', {
  thread: { key: '${input.topic}' },
  input: z.object({ topic: z.string() }),
  run: (_, ctx) => ctx.signal('end'),
})

function execute(db, statement) {
  if (db.executeQuery) return db.executeQuery(CompiledQuery.raw(statement))
  return db.execute ? db.execute(drizzleSql.raw(statement)) : db.query(statement)
}

async function through(other, statement, close) {
  await other.query(statement).finally(close)
}

/** Each gets the transaction's connection, and the rest of its line. */
const actions = {
  start: (_, text) => payout.start({ text }),
  start_with_key: (_, key) => payout.options({ key }).start({ text: 'a' }),
  start_later: (_, delay) => payout.options({ delay }).start({ text: 'a' }),
  start_with_file: async (_, text) =>
    scan.start({ page: await client.upload(Buffer.from(text), { name: 'page.txt' }) }),
  start_in_task: (_, text) => new Promise((resolve) => setTimeout(() => resolve(payout.start({ text })))),
  run: (_, text) => payout.run({ text }),
  run_entry: () => entry.run({}),
  await_entry: async () => (await client.wait(await client.submit({ workflow: 'entry', input: {} }))).result,
  submit: (_, text) => client.submit({ workflow: 'payout', input: { text } }),
  submit_yaml: () => client.submit({ plan: 'steps:\n  - {id: nap, wait: {signal: go}}\n' }),
  run_plan: (_, name) => client.runPlan(name),
  fork: (_, run) => client.fork(run),
  get: (_, run) => client.get(run),
  signal: async (_, run) => (await listener.handle(run)).signal('news'),
  client_signal: (_, run) => client.signal(run, 'news'),
  end: (_, run) => client.signal(run, 'end').then(() => client.wait(run)),
  cancel: async (_, run) => (await listener.handle(run)).cancel(),
  client_cancel: (_, run) => client.cancel(run),
  message: (_, topic) => chat.start({ topic }),
  stop: (_, topic) => chat.thread(topic).stop({ all: true }),
  set_state: (_, topic) => chat.thread(topic).setState(7),
  erase: async (_, topic) => client.wait(await chat.thread(topic).erase()),
  conflict: (db) => execute(db, CONFLICT),
  own: execute,
  pool: (_, statement) => pool.query(statement),
  config: (_, text) => pool.query({ text }),
  async lent(_, statement) {
    const other = await pool.connect()
    await through(other, statement, () => other.release())
  },
  async client(_, statement) {
    const other = new pg.Client(connection)
    await other.connect()
    await through(other, statement, () => other.end())
  },
  drizzle: (_, statement) => execute(orm, statement),
  kysely: (_, statement) => execute(builder, statement),
}

async function book(db, { tries }) {
  // A file counts the tries, since a worker may be killed.
  const { runId } = current()
  appendFileSync(`${runId}.tries`, '.')
  for (const line of tries[statSync(`${runId}.tries`).size - 1]) {
    const [, name, rest] = /^(\S+) ?(.*)$/s.exec(line)
    if (name === 'hang') await sleep(300_000, write(runId, { note: 'hangs' }))
    if (name === 'raise' || name === 'fail') throw new (name === 'raise' ? Error : Permanent)('no such claim')
    const result = await actions[name](db, rest)
    write(runId, { line: `${name} ${rest}`, got: result?.run_id ?? String(result) })
  }
}

const databases = {
  pg: pool,
  drizzle: {
    dialect: 'postgresql',
    transaction: (work) => orm.transaction(work),
    query: async (tx, sql, values) => (await tx.session.client.query(sql, values)).rows,
  },
  kysely: {
    dialect: 'postgresql',
    transaction: (work) => builder.transaction().execute(work),
    query: async (tx, sql, values) => (await tx.executeQuery(CompiledQuery.raw(sql, values))).rows,
  },
}
const [retry, input] = [{ max_attempts: 3, initial: 1 }, z.object({ tries: z.array(z.array(z.string())) })]
const books = Object.fromEntries(
  Object.entries(databases).map(([name, one]) => [name, transaction('book', one, book, { retry })]),
)
const reserve = step('reserve', () => {}, { undo: transaction('unbook', pool, book, { retry, input }) })
const plain = step('plain', (call) => book(undefined, call))

worker.workflow('flow', {
  lease: 300_000,
  input: input.extend({ library: z.string() }),
  async run({ library, tries }) {
    if (library === 'undo') {
      await reserve({ tries })
      throw new Permanent('a later failure')
    }
    if (library === 'twice') await books.pg({ tries })
    await (library === 'step' ? plain : (books[library] ?? books.pg))({ tries })
  },
})

await worker.run()
