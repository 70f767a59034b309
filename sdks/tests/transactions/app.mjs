// A worker with a transaction for each library, whose function follows a script: the twin of app.py.

import { current, Permanent, step, transaction } from 'crane-runtime'
import pg from 'pg'
import { z } from 'zod'
import { executeInOrm, orms, withParsedJson } from './orms.mjs'
import { isOpen, passage, settings, worker, write } from './world.mjs'

const { sqlite } = await import(`${process.cwd()}/sqlite.mts`)
const server = { host: '127.0.0.1', port: settings.port, database: 'postgres' }
const ignore = () => {}

const small = settings.pool_seconds && { max: 1, connectionTimeoutMillis: settings.pool_seconds * 1000 }

const databases = {
  pg: new pg.Pool({ ...server, user: 'pg', ...small }).on('error', ignore),
  // It ignores the signal, as most libraries do.
  interface: {
    dialect: 'postgresql',
    async transaction(work) {
      const client = new pg.Client({ ...server, user: 'interface' }).on('error', ignore)
      await client.connect()
      try {
        await client.query('BEGIN')
        await work(client)
        await client.before_commit?.()
        await client.query('COMMIT')
        await client.after_commit?.()
      } finally {
        await client.end()
      }
    },
    query: async (db, sql, values) => withParsedJson((await db.query(sql, values)).rows),
  },
  ...(await orms(server)),
  'interface.db': sqlite('interface.db'),
}

if (small) {
  const pool = new pg.Pool({ ...server, user: 'interface', ...small }).on('error', ignore)
  databases.interface.transaction = async (work) => {
    const client = await pool.connect()
    await client.query('BEGIN')
    await work(client)
      .then(() => client.query('COMMIT'))
      .finally(() => client.query('ROLLBACK').finally(() => client.release()))
  }
}

const note = (word) => write(current().runId, { note: word })

async function gate(name) {
  note(name)
  if (current().attempt === 1) await passage(current().runId, name)
}

async function hook(action) {
  note('hook')
  if (action === 'raise') throw Object.assign(new Error('the mail server is down'), { code: 'ECONNREFUSED' })
  if (action === 'reset') throw Object.assign(new Error('the mail server has hung up'), { code: 'ECONNRESET' })
  if (action === 'refuse') throw new Permanent('the mail server refuses it')
  if (action === 'violate') throw Object.assign(new Error('the mail server has it already'), { code: '23505' })
  await (action === 'call' ? other() : gate('slow'))
}

async function book(db, script) {
  const execute = async (sql) => executeInOrm(db, sql) ?? (db.exec ? db.exec(sql) : db.query(sql))
  note('called')
  for (const line of script) {
    if (line === 'wait') await gate('inside')
    else if (line === 'raise') throw new Error('no such claim')
    else if (line === 'call') await other()
    else if (line === 'nest') await books.pg.function([])
    else if (line === 'commit()' || line === 'rollback()') await execute(line.slice(0, -2))
    else if (line === 'hide') await execute('ROLLBACK').catch(ignore)
    else if (/^(before|after)_commit /.test(line)) db[line.split(' ')[0]] = () => hook(line.split(' ')[1])
    else if (line.startsWith('catch ')) await execute(line.slice('catch '.length)).catch(ignore)
    else if (line === 'unwritable') return { db: new WeakMap() }
    else await execute(line.replace('RUN', current().runId))
  }
  return { attempt: current().attempt }
}

const books = Object.fromEntries(Object.entries(databases).map(([name, one]) => [name, transaction('book', one, book)]))
const asUndo = { input: z.object({ script: z.array(z.string()) }), retry: { max_attempts: 10, initial: 200 } }
const undos = Object.fromEntries(
  Object.entries(databases).map(([name, one]) => {
    const undo = transaction(`undo_${name}`, one, (db, { script }) => book(db, script), asUndo)
    return [name, { undo, 'control undo': step(`control_${name}`, (call) => undo.function(call), asUndo) }]
  }),
)
const reserve = step('reserve', () => note('reserved'))
const other = step('other', () => note('other'))
const unbook = worker.tool('unbook', { input: z.object({}), run: () => note('undone') })
const sibling = step('sibling', async () => {
  await passage(current().runId, 'sibling')
  throw new Permanent('the sibling has failed')
})

worker.options.aroundStep = async (run) => {
  try {
    await run()
  } finally {
    note('returned')
  }
  if (current().labels.raise && current().attempt === 1) throw new Error('after the commit')
  if (current().labels.undo && current().key.includes(':undo')) {
    if (current().labels.undo === 'wait') await gate('after')
    else if (!isOpen(current().runId, 'mended')) throw new Permanent('after the commit')
  }
  if (current().labels.after) await gate('after')
}

const flow = worker.workflow(settings.flow, {
  lease: 300_000,
  input: z.object({ library: z.string(), script: z.array(z.string()), options: z.any(), way: z.string() }),
  async run({ library, script, options, way }, ctx) {
    if (way in undos[library]) {
      await reserve.options({ undo: undos[library][way] })({ script })
      throw new Permanent('a later failure')
    }
    if (way === 'leak') {
      await step('leak', () => databases.pg.query('BEGIN').then(ignore))()
    }
    const chosen = way === 'control' ? step('book', (lines) => books[library].function(lines)) : books[library]
    const undo = way === 'no undo' ? undefined : { tool: unbook, input: () => ({}) }
    const call = chosen.options({ undo, ...options })(script)
    const [output] = await Promise.all([call, way === 'sibling' && sibling()])
    if (way === 'twice') await chosen(script)
    if (way === 'fail' && !isOpen(ctx.runId, 'mended')) throw new Permanent('a later failure')
    return output
  },
})

worker.workflow(`${settings.flow}_turn`, {
  lease: 300_000,
  thread: { key: '${input.library}' },
  input: z.object({ library: z.string(), script: z.array(z.string()) }),
  run: (input) => flow.options({ child: true })({ ...input, options: {}, way: 'undo' }),
})

await worker.run()
