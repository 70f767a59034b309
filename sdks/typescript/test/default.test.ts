// The default worker, with `aroundStep` and the testing kit, and scripts in the places where it must not serve.

import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { execFile } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import {
  type Client,
  configure,
  current,
  defaultWorker,
  running,
  step,
  type StepInfo,
  tool,
  workflow,
} from 'crane-runtime'
import { server } from 'crane-runtime/testing'
import { z } from 'zod'

const sdk = fileURLToPath(new URL('..', import.meta.url))
const scratch = mkdtempSync(join(tmpdir(), 'crane-default-'))
mkdirSync(join(scratch, 'node_modules'))
symlinkSync(sdk, join(scratch, 'node_modules/crane-runtime'))
for (const name of ['zod', '@types']) symlinkSync(join(sdk, 'node_modules', name), join(scratch, 'node_modules', name))
after(() => rmSync(scratch, { recursive: true }))

const session = new AsyncLocalStorage<string>()
const charge = step('charge', (cents: number) => `real ${cents} ${session.getStore()}`, { idempotent: false })
const mail = tool('mail', { input: z.object({}), run: () => `mailed ${session.getStore()}` })
const order = workflow('order', {
  input: z.object({ cents: z.int() }),
  run: async ({ cents }) => [await charge.options({ name: 'card' })(cents), await mail({}), session.getStore() ?? null],
})
configure({ log() {} })

describe('the default worker', () => {
  it('runs stubs once for each call, and only until their server closes', async () => {
    const calls: unknown[] = []
    {
      await using crane = await server({ replay: true })
      crane.stub(charge, (cents) => (calls.push([cents, current().attempt]), 'fake'))
      crane.stub(mail, () => 'unsent')
      // @ts-expect-error: it must return what the step returns
      void (() => crane.stub(charge, () => 1))
      assert.throws(() => crane.stub(order as never, () => 1), /use a step or a tool/)
      assert.deepEqual(await order.run({ cents: 5 }), ['fake', 'unsent', null])
    }
    assert.deepEqual([calls, await charge(1), await mail({})], [[[5, 1]], 'real 1 undefined', 'mailed undefined'])
  })

  it('keeps stubs from the runs of other servers', async () => {
    const real = ['real 1 undefined', 'mailed undefined', null]
    await using shared = await server({ workers: [] })
    configure({ server: shared.url })
    await using served = await running()
    await using first = await server()
    first.stub(charge, () => 'fake')
    first.stub(mail, () => 'unsent')
    const client = shared.client()
    assert.deepEqual((await client.wait(await client.submit({ workflow: 'order', input: { cents: 1 } }))).result, real)
    const second = await server()
    const result = await order.run({ cents: 1 }).finally(() => second.close())
    assert.deepEqual([result, await order.run({ cents: 1 })], [real, ['fake', 'unsent', null]])
    assert.throws(() => second.stub(charge, () => 'late'), /this server is closed/)
    await served.stop()
  })

  it('runs a step neither twice nor late for aroundStep', async (t) => {
    t.after(() => configure({ aroundStep: undefined, log() {} }))
    const logged: string[] = []
    let effects = 0
    const pay = step('pay', () => ++effects, { idempotent: false })
    const paying = workflow('paying', { run: () => pay() })
    const crane = await server()
    t.after(() => crane.close())
    configure({ aroundStep: (run) => run().then(run), log: (line) => logged.push(line) })
    assert.equal(await paying.run(), 1)
    assert.match(logged.join(), /aroundStep cannot run "pay" twice/)
    let late!: () => Promise<unknown>
    configure({ aroundStep: (run) => void (late = run) })
    await assert.rejects(paying.run(), /aroundStep has not run "pay"/)
    await assert.rejects(late(), /cannot run "pay" after aroundStep has returned/)
    assert.equal(effects, 1)
  })

  it('wraps each step and tool, but not the workflow, from the moment that it is configured', async (t) => {
    const crane = await server()
    t.after(() => crane.close())
    const seen: StepInfo[] = []
    configure({ aroundStep: (run, info) => void (seen.push(info), session.run(info.name, run)) })
    const handle = await order.start({ cents: 5 })
    assert.deepEqual(await handle.result(), ['real 5 charge', 'mailed mail', null])
    assert.deepEqual(seen[0], { name: 'charge', runId: handle.runId, step: 'order.card.1', attempt: 1 })
    configure({ aroundStep() {} })
    await assert.rejects(order.run({ cents: 5 }), /aroundStep has not run "charge"/)
    configure({ aroundStep: undefined })
  })

  it('serves later definitions and another server, until all callers have stopped', async () => {
    await using one = await server({ workers: [] })
    await using other = await server({ workers: [] })
    const ask = async (client: Client) => (await client.wait(await client.submit({ workflow: 'late' }))).result
    configure({ server: one.url })
    await using first = await running()
    await (await running()).stop()
    const late = workflow('late', { run: () => 7 })
    assert.equal(await late.run(), 7)
    assert.equal(await ask(one.client()), 7)
    configure({ server: other.url })
    await late.start()
    assert.equal(await ask(other.client()), 7)
    await first.stop()
  })

  it('has a server that answers the questions of one run', async () => {
    await using crane = await server()
    const survey = workflow('survey', { run: (_, ctx) => ctx.ask('How many?', z.int()) })
    const other = await survey.start()
    await crane.question(other)
    const handle = await survey.start()
    await crane.answer(handle, 3)
    assert.equal(await handle.result(), 3)
    await assert.rejects(crane.question(handle), /has no question; it is completed/)
  })

  it('refuses unknown and invalid settings', () => {
    assert.throws(() => configure({ slot: 1 } as never), /unknown option "slot" of configure; use server/)
    assert.throws(() => configure({ aroundStep: 1 as never }), /invalid aroundStep 1/)
    const before = { ...defaultWorker().options }
    for (const bad of [{ slots: 0 }, { workflowSlots: '4' }, { graceMs: '5s' }, { server: 'nonsense' }]) {
      assert.throws(() => configure(bad as never), new RegExp(`invalid ${Object.keys(bad)[0]} `))
    }
    for (const name of ['name', 'token', 'dataDir', 'onReady', 'log', 'logger', 'errors']) {
      assert.throws(() => configure({ [name]: 5 }), new RegExp(`invalid ${name} of type number; use`))
    }
    assert.deepEqual(defaultWorker().options, before)
    configure({ graceMs: -1, server: '' })
    configure({ graceMs: undefined })
  })
})

describe('a script', { concurrency: true }, () => {
  const FLOW = "const flow = crane.workflow('flow', { run() {} })\n"

  async function script(code: string, env = {}, first = FLOW) {
    const cwd = mkdtempSync(join(scratch, 'script-'))
    writeFileSync(join(cwd, 'app.mjs'), `import * as crane from 'crane-runtime'\n${first}${code}`)
    const options = { cwd, env: { ...process.env, CRANE_SERVER: '', ...env }, timeout: 100_000 }
    const { stdout, stderr } = await promisify(execFile)(process.execPath, ['app.mjs'], options)
    return { stdout, stderr, hasNode: existsSync(join(cwd, 'crane-data')) }
  }

  it('is warned once if nothing serves what it starts', async () => {
    const { stderr } = await script('await flow.start(); await flow.start()')
    assert.equal(stderr.match(/warning: no process serves the workflow "flow"/g)?.length, 1)
  })

  it('ends if it closes its test server while a result is pending', async () => {
    const code = `const stuck = crane.workflow('stuck', { run: (_, ctx) => ctx.signal('never') })
      const node = await (await import('crane-runtime/testing')).server()
      const handle = await stuck.start()
      handle.result().catch(({ message }) => console.log(message))
      await node.kill()
      await node.start()
      while (!(await handle.get()).waiting_for) await new Promise((done) => setTimeout(done, 20))
      console.log('closing')
      await node.close()`
    assert.match((await script(code)).stdout, /^closing\nthe test's server was closed before the run had ended/)
  })

  it('is not warned if it awaits the result', async () => {
    assert.doesNotMatch((await script('await (await flow.start()).result()')).stderr, /warning/)
  })

  it('may serve before its first definition', async () => {
    const code = `${FLOW} const { runId } = await flow.start()
      console.log((await (await crane.client()).wait(runId)).status); await served.stop()`
    assert.equal((await script(code, {}, 'const served = await crane.running()\n')).stdout, 'completed\n')
  })

  it('is told to keep the SDK out of its bundle', async () => {
    const [cwd, esbuild] = [mkdtempSync(join(scratch, 'bundle-')), join(sdk, 'node_modules/.bin/esbuild')]
    writeFileSync(join(cwd, 'app.mjs'), `import * as crane from 'crane-runtime'\n${FLOW}await flow.run()`)
    const run = (file: string, ...args: string[]) => promisify(execFile)(file, args, { cwd, timeout: 100_000 })
    await run(esbuild, 'app.mjs', '--bundle', '--platform=node', '--format=esm', '--outfile=bundle.mjs')
    await assert.rejects(run(process.execPath, 'bundle.mjs'), /mark crane-runtime as external/)
  })

  it('starts and serves nothing in a build', async () => {
    const code = `await (await crane.running()).stop(); await crane.serve(); await crane.defaultWorker().serve()
      for (const act of [flow.run, flow.start, crane.client]) await act().catch(({ message }) => console.log(message))`
    const { stdout, ...rest } = await script(code, { NEXT_PHASE: 'phase-production-build' })
    assert.deepEqual([stdout.match(/during `next build`/g)?.length, rest], [3, { stderr: '', hasNode: false }])
  })

  it('is sent to WSL on Windows', async () => {
    const code = `Object.defineProperty(process, 'platform', { value: 'win32' })
      const { server } = await import('crane-runtime/testing')
      for (const act of [flow.run, server]) await act().catch(({ message }) => console.log(message))`
    assert.equal((await script(code)).stdout.match(/run this program in WSL/g)?.length, 2)
  })
})

it('has a SKILL.md whose examples compile and pass', async () => {
  const skill = readFileSync(join(sdk, 'SKILL.md'), 'utf8')
  assert.match(skill, /^---\nname: [a-z-]{1,64}\ndescription: .{1,1024}\n---\n/)
  assert.ok(Buffer.byteLength(skill) <= 8_000)
  const files = [...skill.matchAll(/^```ts\n(\/\/ (\S+)\n[^]*?)^```/gm)].map(([, code, name]) => {
    writeFileSync(join(scratch, name!), code!)
    return name!
  })
  assert.equal(files.length, skill.split('```ts').length - 1)
  const env = { PATH: process.env.PATH, CRANE_BIN: process.env.CRANE_BIN }
  const node = (...args: string[]) =>
    promisify(execFile)(process.execPath, args, { cwd: scratch, env, timeout: 200_000 })
  const flags = ['--strict', '--skipLibCheck', '--module', 'nodenext', '--target', 'es2022', '--lib', 'es2023']
  await node(join(sdk, 'node_modules/typescript/bin/tsc'), ...flags, ...files)
  assert.doesNotMatch((await node('refund.test.mjs')).stderr, /warning|Ctrl-C/i)
  assert.match((await node('main.mjs')).stdout, /^refunded/)
})
