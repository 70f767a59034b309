// Modules that are executed again, and copies of the SDK.

import assert from 'node:assert/strict'
import { EventEmitter, once } from 'node:events'
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { runInThisContext } from 'node:vm'
import * as crane from 'crane-runtime'
import * as testing from 'crane-runtime/testing'
import { z } from 'zod'
import { startSpy } from './spy.js'

type Flow = crane.Workflow<object, unknown>
type Exports = { flow: Flow; worker: crane.Worker; served: crane.Running }

const sdk = fileURLToPath(new URL('..', import.meta.url))
const scratch = mkdtempSync(join(tmpdir(), 'crane-reloads-'))
const node = await testing.server()
const client = node.client()
const events = new EventEmitter()
const settings = { server: node.url, log() {} }
crane.configure(settings)
Object.assign(globalThis, { crane, events, settings, z })
const loaded: Partial<Exports>[] = []
let loads = 0

after(async () => {
  // A test that has failed leaves them serving.
  await Promise.allSettled(loaded.map(({ served }) => served?.stop()))
  rmSync(scratch, { recursive: true })
  await node.close()
})

/** Writes a module into a folder of its own, and executes it as a reloader does. */
async function load(name: string, code: string): Promise<Exports> {
  mkdirSync(join(scratch, name), { recursive: true })
  writeFileSync(join(scratch, name, 'app.mjs'), code)
  const exports: Exports = await import(`${pathToFileURL(join(scratch, name, 'app.mjs')).href}?${loads++}`)
  loaded.push(exports)
  return exports
}

async function until(condition: () => Promise<boolean>): Promise<void> {
  for (let tries = 0; !(await condition()); tries++) {
    assert.ok(tries < 6_000, 'the condition has not come true')
    await sleep(20)
  }
}

/** The workers that the node knows for a workflow. */
async function workersOf(name: string): Promise<{ code_version: string }[]> {
  const all = (await (await fetch(`${node.url}/api/v1/workers`)).json()) as Record<string, never>[]
  return all.filter(({ tools, state }) => [tools].flat().includes(name as never) && state !== 'closing') as never
}

/** Waits until a single worker serves a workflow, with another code version than `old`, and returns its version. */
async function soleVersion(name: string, old?: string): Promise<string> {
  let versions: string[] = []
  await until(async () => {
    versions = (await workersOf(name)).map(({ code_version }) => code_version)
    return versions.length === 1 && versions[0] !== old
  })
  return versions[0]!
}

for (const [name, worker] of [
  ['shared', 'crane.defaultWorker()'],
  ['own', 'new crane.Worker(settings)'],
] as const) {
  test(`only the newest code answers, with ${worker}`, async () => {
    const code = (text: string) => `
      export const worker = ${worker}
      export const flow = worker.workflow('${name}', { run: () => word({}) })
      const word = worker.tool('${name}_word', { input: z.object({}), run: () => '${text}' })
      export const served = await worker.running()`
    const first = await load(name, code('v1'))
    assert.equal(await first.flow.run(), 'v1')
    const before = await soleVersion(name)
    const all = [first, await load(name, code('v2')), await load(name, code('v3'))]
    await soleVersion(name, before)
    assert.deepEqual(await Promise.all([...all, ...all].map(({ flow }) => flow.run())), Array(6).fill('v3'))
    await Promise.all(all.map(({ served }) => served.stop()))
    await until(async () => !(await workersOf(name)).length)
  })
}

test('a running step ends in peace, and is not repeated when it was edited', async () => {
  const code = (text: string) => `
    const worker = new crane.Worker({ ...settings, graceMs: 0 })
    const pay = crane.step('pay', async () => {
      await new Promise((resolve) => events.once('go', resolve).emit('paying'))
      return 'paid by ${text}'
    }, { idempotent: false })
    export const flow = worker.workflow('edited', { run: async () => (await pay()) + ', told by ${text}' })
    export const served = await worker.running()`
  const paying = once(events, 'paying')
  const first = await load('edited', code('v1'))
  const handle = await first.flow.start()
  await paying
  const second = await load('edited', code('v2'))
  await sleep(500)
  events.emit('go')
  await until(async () => !!(await client.get(handle)).completed_at || (await client.waits()).length > 0)
  assert.match(String((await client.get(handle)).result), /^paid by v1/)
  await Promise.all([first.served.stop(), second.served.stop()])
})

test('a waiting run continues with the record of a step that was edited', async () => {
  const code = (text: string) => `
    const worker = new crane.Worker(settings)
    const quote = crane.step('quote', () => '${text}')
    export const flow = worker.workflow('waits', { run: async (_, ctx) => [await quote(), await ctx.signal('go'), '${text}'] })
    export const served = await worker.running()`
  const first = await load('waits', code('v1'))
  const handle = await first.flow.start()
  await until(async () => (await client.waits()).length > 0)
  const before = await soleVersion('waits')
  const second = await load('waits', code('v2'))
  await soleVersion('waits', before)
  await handle.signal('go', 1)
  await until(async () => !!(await client.get(handle)).completed_at || (await client.waits())[0]?.kind === 'diverged')
  assert.deepEqual((await client.get(handle)).result, ['v1', 1, 'v2'])
  await Promise.all([first.served.stop(), second.served.stop()])
})

test('a signal right after a reload goes to the new code', async () => {
  // The earlier instance goes on for as long as the new declarations are refused.
  const code = (text: string, options = '') => `
    const worker = new crane.Worker(settings)
    const tell = crane.step('tell', () => '${text}')
    export const flow = worker.workflow('signaled', { ${options} run: (_, ctx) => ctx.signal('go').then(() => tell()) })
    export const served = await worker.running().catch(() => {})`
  const first = await load('signaled', code('v1'))
  const handle = await first.flow.start()
  await until(async () => (await client.waits()).some(({ run_id }) => run_id === handle.runId))
  await load('signaled', code('v2', "schedule: { cron: 'never' },"))
  await handle.signal('go', 1)
  assert.equal((await client.wait(handle)).result, 'v2')
  await first.served.stop()
  await until(async () => !(await workersOf('signaled')).length)
})

for (const worker of ['crane.defaultWorker()', 'new crane.Worker(settings)']) {
  test(`an old name is no longer served, with ${worker}`, async () => {
    const id = `renamed${loads}`
    const code = (name: string) => `
      const worker = ${worker}
      export const flow = worker.workflow('${id}_${name}', { run: () => 1 })
      export const served = await worker.running()`
    const neighbor = await load(`${id}_neighbor`, code('neighbor'))
    const first = await load(id, code('old'))
    await soleVersion(`${id}_old`)
    const second = await load(id, code('new'))
    await assert.rejects(first.flow.run(), /is no longer a workflow/)
    await until(async () => !(await workersOf(`${id}_old`)).length)
    assert.deepEqual([await second.flow.run(), await neighbor.flow.run()], [1, 1])
    await Promise.all([first, second, neighbor].map(({ served }) => served.stop()))
  })
}

test('a stub outlives the execution of its module', async () => {
  const code = `
    export const worker = new crane.Worker({ log() {} })
    export const pay = crane.step('pay', () => 'real')
    export const flow = worker.workflow('stubbed', { run: () => pay() })`
  const { worker, flow, pay } = (await load('stubbed', code)) as Exports & { pay: crane.StepFunction<[], string> }
  await using own = await testing.server({ workers: [worker] })
  own.stub(pay, () => 'stub')
  await load('stubbed', code)
  assert.equal(await flow.run(), 'stub')
})

test('a declaration that is refused does not end the worker', async () => {
  const code = (options: string) => `
    export const worker = new crane.Worker(settings)
    export const flow = worker.workflow('cron', { ${options} run: () => 1 })`
  const served = await (await load('cron', code(''))).worker.running()
  loaded.push({ served })
  await assert.rejects((await load('cron', code("schedule: { cron: 'never' },"))).flow.run(), /cannot declare "cron"/)
  assert.equal(await (await load('cron', code(''))).flow.run(), 1)
  await soleVersion('cron')
  await served.stop()
})

test('workers of one execution stay apart, and each continues its own', async () => {
  const code = (text: string) => `
    export const worker = []
    for (const number of [1, 2]) {
      worker.push(new crane.Worker(settings))
      worker.at(-1).tool('twin', { input: z.object({}), run: () => '${text} ' + number })
      await new Promise((resolve) => setTimeout(resolve))
    }`
  const ask = ({ worker }: Exports) => Promise.all([worker].flat().map(({ tools }) => tools.get('twin')!({} as never)))
  const first = await load('twins', code('v1'))
  assert.deepEqual(await ask(first), ['v1 1', 'v1 2'])
  assert.deepEqual(await ask(await load('twins', code('v2'))), ['v2 1', 'v2 2'])
  assert.deepEqual(await ask(first), ['v2 1', 'v2 2'])
})

test('any other definition with a taken name is refused', async () => {
  const define = "crane.workflow('taken', { run() {} });"
  await load('taken', define)
  await assert.rejects(load('other', define), /duplicate workflow "taken".*taken.app\.mjs:1 .* restart/)
  await assert.rejects(load('taken', define + define), /duplicate workflow "taken"/)
  await assert.rejects(load('taken', `${define} await new Promise(setImmediate); ${define}`), /duplicate workflow/)
})

test('require and the loaders of hosts also execute modules again', async () => {
  const [file, require] = [join(scratch, 'app.cjs'), createRequire(import.meta.url)]
  writeFileSync(file, "crane.workflow('required', { run() {} })")
  require(file)
  delete require.cache[file]
  require(file)
  const evaluate = () => runInThisContext("crane.workflow('evaluated', { run() {} })", join(scratch, 'app.ts'))
  evaluate()
  assert.throws(evaluate, /duplicate workflow "evaluated"/)
  await sleep(0)
  evaluate()
})

test('a second copy of the SDK gives all that the first exports', async () => {
  const copy = join(scratch, 'node_modules/crane-runtime')
  for (const name of ['dist', 'package.json']) cpSync(join(sdk, name), join(copy, name), { recursive: true })
  symlinkSync(join(sdk, 'node_modules/zod'), join(scratch, 'node_modules/zod'))
  const hook = setTimeout
  const own = (name: string) => import(pathToFileURL(join(sdk, 'dist', name)).href)
  assert.deepEqual({ ...(await load('copy', "export * from 'crane-runtime'")) }, { ...(await own('index.js')) })
  const kit = await load('copy', "export * from 'crane-runtime/testing'")
  assert.deepEqual({ ...kit }, { ...(await own('testing.js')) })
  assert.equal(setTimeout, hook)
  const { version } = JSON.parse(readFileSync(join(sdk, 'package.json'), 'utf8'))
  assert.equal(
    (await own('support/first-copy.js')).VERSION,
    version,
    'copy the version of package.json to first-copy.ts',
  )
})

for (const [name, serves] of [
  ['late_own', 'export const served = await worker.running()'],
  ['late_borrowed', ''],
] as const) {
  test(`a run that starts during a reload meets the new schema, in ${name}`, async () => {
    const gate = new EventEmitter()
    const [isHeld, isReleased] = [once(gate, 'held'), once(gate, 'released')]
    const server = await startSpy(node, {
      async delay({ method }, body) {
        if (method === 'PUT' && body.includes('"maximum":2') && gate.emit('held')) await isReleased
      },
    })
    const code = (version: number) => `
      export const worker = new crane.Worker({ ...settings, server: '${server}', graceMs: 0 })
      export const flow = worker.workflow('${name}', {
        input: z.object({ least: z.int().max(${version}) }),
        run: ({ least }) => least === 1 ? ${name}() : ${version},
      })
      ${version === 1 ? serves : ''}`
    const [hasBegun, mayEnd] = [once(gate, 'begun'), once(gate, 'end')]
    Object.assign(globalThis, { [name]: () => (gate.emit('begun'), mayEnd) })
    const { flow, served } = await load(name, code(1))
    // This run keeps a worker that only `run` has started.
    const first = flow.run({ least: 1 })
    await hasBegun
    try {
      await load(name, code(2))
      await isHeld
      const starting = (await load(name, code(3))).flow.start({ least: 3 })
      // A start that does not wait is refused after three requests, which take the same way as these.
      const requests = async () => {
        for (let count = 0; count < 20; count++) await (await fetch(`${server}/api/v1/tools/${name}`)).text()
      }
      await Promise.race([starting, requests()]).finally(() => gate.emit('released'))
      assert.equal((await client.wait(await starting)).result, 3)
    } finally {
      gate.emit('end')
      await first
      await served?.stop()
    }
  })
}
