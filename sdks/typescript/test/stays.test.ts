// Which waiting functions stay in their worker.

import assert from 'node:assert/strict'
import { after, describe, it, type TestContext } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { runInThisContext } from 'node:vm'
import { type Flow, step, Worker, type WorkerOptions } from 'crane-runtime'
import { server } from 'crane-runtime/testing'

type Wait = (ctx: Flow) => Promise<unknown>

const other = new Worker({ log() {} })
const cheap = other.workflow('cheap', { run: (_, ctx) => ctx.sleep(500).then(() => ctx.signal('go')) })
const node = await server({ workers: [other] })
const client = node.client()
after(() => node.close())

const large = step('large', (n: number) => 'x'.repeat(950_000 + n))
const packageTimer = runInThisContext('(ms) => setTimeout(() => {}, ms).unref()', {
  filename: '/app/node_modules/framework/index.js',
}) as (ms: number) => NodeJS.Timeout
let workers = 0

/** Lets a function with 10 MB of results wait for longer than a cheap one stays. Returns how often it has started. */
async function starts(t: TestContext, options: WorkerOptions, wait: Wait = (ctx) => ctx.signal('go')): Promise<number> {
  const worker = new Worker({ server: node.url, proxy: '', log() {}, ...options })
  let count = 0
  const expensive = worker.workflow(`expensive${++workers}`, {
    async run(_, ctx) {
      count++
      for (let n = 0; n < 11; n++) await large(n)
      await wait(ctx)
      return count
    },
  })
  const running = await worker.running()
  t.after(() => running.stop())
  const handle = await expensive.start()
  while (!(await client.waits()).some(({ run_id }) => run_id === handle.runId)) await sleep(200)
  for await (const { type } of client.events(await cheap.start())) if (type.includes('suspended')) break
  await handle.signal('go')
  return handle.result()
}

describe('an expensive function', { concurrency: true, timeout: 300_000 }, () => {
  it('stays while a cheap one leaves', async (t) =>
    assert.equal(await starts(t, {}, (ctx) => (clearTimeout(packageTimer(2_000)), ctx.signal('go'))), 1))

  it('leaves when its time is over', async (t) => assert.equal(await starts(t, { maxStay: '1s' }), 2))

  it('leaves when memory is short', async (t) => assert.equal(await starts(t, { stayMemory: 10_000_000 }), 2))

  it('leaves when its slot is needed', async (t) => assert.equal(await starts(t, { workflowSlots: 1 }), 2))

  it('leaves before the timer of a package', async (t) =>
    assert.equal(await starts(t, {}, (ctx) => (packageTimer(6_000), ctx.signal('go'))), 2))
})

it('refuses invalid limits when the worker is made', () => {
  for (const name of ['maxStay', 'stayMemory']) {
    for (const value of [-1, NaN, '256MiB', true, null]) {
      assert.throws(() => new Worker({ [name]: value }), { name: 'TypeError', message: new RegExp(name) })
    }
  }
})
