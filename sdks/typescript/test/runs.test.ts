// What a workflow does with other runs and with signals, how a program waits for a run, and runs of earlier releases.

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { describe, it } from 'node:test'
import { promisify } from 'node:util'
import { ApiError, Client, RunFailed, step, Worker } from 'crane-runtime'
import { z } from 'zod'
import { caught, prepare } from './flows.js'
import { startSpy } from './spy.js'
import { warningsOf, watching } from './warned.js'

const { worker, serve, start } = prepare()
const inbox = worker.workflow('inbox', {
  output: z.object({ got: z.array(z.string()), at: z.date() }),
  async run(_, ctx) {
    const got: string[] = []
    for (let text; (text = await ctx.signal('mail', z.string())) !== 'end';) got.push(text)
    return { got, at: new Date(0) }
  },
})
const parent = worker.workflow('parent', { run: async () => (await (await inbox.start()).get()).labels.customer })
const { node, client, waitOf } = await serve({ replay: true, config: '[tenants]\nlabel = "customer"' })
const watch = watching(client, start)
const options = { concurrency: true, timeout: 300_000 }

describe('what a workflow does with another run', options, () => {
  it('happens once, and has the same results in a replay', async () => {
    const ids = new Set<string>()
    const seen = await watch(async () => {
      const box = await inbox.start()
      ids.add(box.runId)
      const { completed_at } = await (await inbox.handle(box.runId)).get()
      await box.signal('mail', 'hello')
      await box.signal('mail', 'end')
      const { got, at } = await box.result()
      return [completed_at ?? null, got, at.getTime()]
    })
    assert.deepEqual([seen, ids.size], [[[null, ['hello'], 0]], 1])
  })

  it('throws the errors of the plain requests', async () => {
    const seen = await watch(async () => {
      const box = await inbox.start()
      await box.cancel()
      const [ended, late] = [await caught(box.result()), await caught(box.cancel())]
      return [ended instanceof RunFailed && ended.run.status, late instanceof ApiError && late.status]
    })
    assert.deepEqual(seen, [['cancelled', 409]])
  })

  it('keeps no function from ending, and needs no await', async () => {
    const box = await inbox.start()
    const seen = await watch(async (ctx) => {
      const own = await inbox.handle(box)
      await Promise.race([own.result(), ctx.sleep(50)])
      void own.signal('mail', 'last words')
    })
    await box.signal('mail', 'end')
    assert.deepEqual([seen, (await box.result()).got], [[null], ['last words']])
  })

  it("gives a new run its starter's tenant", async () =>
    assert.deepEqual(await parent.options({ labels: { customer: 'acme' } }).run(), 'acme'))
})

describe('a wait', options, () => {
  it('whose deadline has passed takes what is there, or ends at once', async () => {
    const handle = await start(async (ctx) => {
      await ctx.approve('Go on?')
      const wait = (timeout: number | string) => ctx.signal('paid', { timeout, default: null })
      return [await wait(-5), await wait(0), await wait('-2s')]
    })
    const approval = await waitOf(handle, 'approval')
    await handle.signal('paid', 7)
    await client.approve(approval, approval.step)
    assert.deepEqual(await handle.result(), [7, null, null])
  })

  it('passes over a signal that only zod refuses', async () => {
    const even = z.int().refine((n) => n % 2 === 0)
    const handle = await start((ctx) => ctx.signal('paid', even))
    for (const cents of [1, 2]) await handle.signal('paid', cents)
    assert.equal(await handle.result(), 2)
    assert.match((await warningsOf(client, handle)).join(), /^unfit_signal: the wait for paid discarded a signal/)
  })
})

describe('a program', options, () => {
  it('learns of the end of a run although its stream stays silent', async () => {
    const box = await inbox.start()
    const answer = (path: string) => (path.endsWith('/events') ? (void box.cancel(), null) : undefined)
    const silent = new Client({ server: await startSpy(node, { answer }), proxy: '' })
    assert.equal((await silent.wait(box)).status, 'cancelled')
  })

  it('that was killed in a payment makes no new run until a person has decided', async (t) => {
    const cwd = await mkdtemp(join(tmpdir(), 'crane-script-'))
    t.after(() => rm(cwd, { recursive: true, force: true }))
    const code = `
      import { appendFileSync, readFileSync } from 'node:fs'
      import { step, Worker } from '${import.meta.resolve('crane-runtime')}'
      const charge = step('charge', () => {
        appendFileSync('charges', 'x')
        if (readFileSync('charges').length === 1) process.kill(process.pid, 'SIGKILL')
      }, { idempotent: false })
      await new Worker().workflow('order', { run: () => charge() }).run()`
    await writeFile(join(cwd, 'order.mjs'), code)
    const { CRANE_BIN, PATH } = process.env
    const env = { PATH, CRANE_BIN: CRANE_BIN && resolve(CRANE_BIN) }
    const execute = (file: string, ...args: string[]) => promisify(execFile)(file, args, { cwd, env })
    const script = () => execute(process.execPath, 'order.mjs')
    assert.equal((await caught(script())).signal, 'SIGKILL')
    await caught(script())
    const stderr = String((await caught(script())).stderr)
    const command = /--assume[^]*--repeat[^]*crane (runs mark-checked \S+)/.exec(stderr)?.[1]
    assert.equal(await readFile(join(cwd, 'charges'), 'utf8'), 'x')
    await execute(env.CRANE_BIN ?? 'crane', ...command!.split(' '))
    await script()
    assert.equal(await readFile(join(cwd, 'charges'), 'utf8'), 'xx')
  })

  it('continues a run of an earlier release, whose requests about runs stay plain on its ground', async () => {
    let isOld = true
    // Such a release has sent the same calls, without the values of the SDK's own.
    const onRequest = (_: unknown, body: string) => (isOld ? body.replace(/,"values":\[.*?\]/g, '') : body)
    const upgraded = new Worker({ server: await startSpy(node, { onRequest }), proxy: '', workflowSlots: 1, log() {} })
    const box = await inbox.start()
    let charges = 0
    const charge = step('charge', () => ++charges, { idempotent: false })
    const old = upgraded.workflow('old', {
      strict: true,
      async run(_, ctx) {
        await (isOld ? client.get(box) : box.get())
        await charge()
        await ctx.approve('Go on?')
        await box.get()
        await ctx.sleep(200)
      },
    })
    const running = await upgraded.running()
    try {
      const handle = await old.start()
      for await (const { type } of client.events(handle)) if (type.includes('suspended')) break
      isOld = false
      const approval = await waitOf(handle, 'approval')
      await client.approve(approval, approval.step)
      const steps = (await client.wait(handle)).execution_log.map(({ id }) => id)
      const reads = steps.filter((address) => address.includes('get_run'))
      assert.deepEqual([await handle.result(), charges, reads], [null, 1, ['old.get_run.1']])
    } finally {
      await running.stop()
    }
  })
})
