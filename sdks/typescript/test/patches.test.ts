// The table has all that the SDK changes in a process, and those changes leave the application alone.

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { after, it } from 'node:test'
import { recorded, step } from 'crane-runtime'
import { server } from 'crane-runtime/testing'
import { PATCHES, WHEN } from '../dist/patches/table.js'

const node = await server()
after(() => node.close())
let programs = 0

function execute(args: string[], variables = {}): Promise<{ code: unknown; stdout: string; stderr: string }> {
  const env = { ...process.env, CRANE_SERVER: node.url, ...variables }
  const options = { env, cwd: new URL('.', import.meta.url), timeout: 100_000 }
  return new Promise((resolve) =>
    execFile(process.execPath, args, options, (error, stdout, stderr) =>
      resolve({ code: error ? error.code : 0, stdout, stderr }),
    ),
  )
}

/** The arguments for a program, in which `run` executes a function as a workflow and returns the ended run. */
function program(code: string): string[] {
  const run = `async function run(run) {
    const crane = await import('crane-runtime')
    const [flow, worker] = [crane.workflow('flow${++programs}', { run }), await crane.running()]
    return (await crane.client()).wait(await flow.start()).finally(worker.stop)
  }`
  return ['--input-type=module', '--eval', `${run}\n${code}`]
}

async function outputOf(args: string[]) {
  const { code, stdout, stderr } = await execute(args)
  assert.equal(code, 0, stderr)
  return JSON.parse(stdout)
}

function unlisted(changes: string[], ...moments: string[]): string[] {
  const rows = PATCHES.filter(({ when }) => !moments.length || moments.includes(when))
  return changes.filter((name) => !rows.some(({ targets }) => targets.includes(name)))
}

it('changes only what the table lists for each moment', async () => {
  const { imported, serving, stopped, instrumented } = await outputOf(['cases/patched.js'])
  assert.deepEqual(unlisted(imported, WHEN.imported), [])
  assert.deepEqual(unlisted(serving, WHEN.imported, WHEN.served, WHEN.serving), [])
  assert.deepEqual(unlisted(stopped, WHEN.imported, WHEN.served), [])
  assert.deepEqual(unlisted(instrumented), [])
  for (const { when, targets } of PATCHES) if (when === WHEN.instrumented) assert.ok(instrumented.includes(targets[0]))
})

it('notices a change that the table lacks', async () => {
  const { instrumented } = await outputOf(['cases/patched.js', 'more'])
  assert.deepEqual(unlisted(instrumented), ['dns.lookupService', "process.on('SIGHUP')", "subscribe('other')"])
})

it('passes `this` and all arguments on, and keeps the properties of a function', async () => {
  const [before, outside, inside] = await outputOf(
    program(`
    import timers from 'node:timers/promises'
    import { promisify } from 'node:util'
    globalThis.fetch = function own(...args) { return [this, args] }
    const look = () => [
      fetch.call('this', 1, 2, 3), fetch.call('this'), promisify(setTimeout) === timers.setTimeout,
      [fetch, setTimeout, timers.setTimeout, timers.scheduler.wait, AbortSignal.timeout].map((f) => f.name + f.length),
    ]
    const before = look()
    ;(await import('crane-runtime')).instrument()
    console.log(JSON.stringify([before, look(), (await run(look)).result]))`),
  )
  assert.deepEqual([outside, inside], [before, before])
})

it('keeps the calls of a mock in sight', async () => {
  const count = await outputOf(
    program(`
    import { mock } from 'node:test'
    mock.method(globalThis, 'fetch', () => 1)
    ;(await import('crane-runtime')).instrument()
    fetch()
    console.log(fetch.mock.callCount())`),
  )
  assert.equal(count, 1)
})

it("gives a test's server the workflows that are defined after its start", async () => {
  const seen = await outputOf(
    program(`
    import { workflow } from 'crane-runtime'
    import { server } from 'crane-runtime/testing'
    const node = await server()
    const [first, second] = [1, 2].map((n) => workflow('late' + n, { run: () => n }))
    const handle = await second.start()
    console.log(JSON.stringify([await first.run(), await handle.result(), (await node.client().list()).length]))
    await node.close()`),
  )
  assert.deepEqual(seen, [1, 2, 2])
})

it('skips the patches that do not fit, and warns the run of those that record', async () => {
  const { stdout, stderr } = await execute(
    program(`
    Object.freeze(AbortSignal)
    delete globalThis.fetch
    const [key, dispatch] = [Symbol.for('undici.globalDispatcher.2'), () => {}]
    globalThis[key] = Object.freeze({ dispatch })
    ;(await import('crane-runtime')).instrument()
    const { result, warnings } = await run(() => 'done')
    console.log(result, ...warnings.map(({ kind }) => kind).sort())`),
  )
  assert.equal(stdout, 'done local_timer unrecorded_io unrecorded_io\n', stderr)
  assert.match(stderr, /warning: cannot patch AbortSignal.timeout: .*read-only.*warning: cannot patch fetch/s)
})

it('warns no more of a patch that fits later', async () => {
  const { stdout, stderr } = await execute(
    program(`
    const [{ instrument }, kept] = [await import('crane-runtime'), fetch]
    delete globalThis.fetch
    instrument()
    globalThis.fetch = kept
    instrument()
    console.log((await run(() => 'done')).warnings?.length ?? 0)`),
  )
  assert.equal(stdout, '0\n', stderr)
})

it("reports the application's rejections when two versions have served", async () => {
  const { stdout, stderr } = await execute(
    program(`
    await run(() => 'done')
    ;(await import(new URL('../patches/rejections.js?other', import.meta.resolve('crane-runtime')))).watchRejections()
    process.on('uncaughtException', ({ message }) => console.log(message))
    Promise.reject(new Error('seen'))
    await new Promise(setImmediate)`),
  )
  assert.equal(stdout, 'seen\n', stderr)
})

const REJECTIONS = `
  process.on('warning', ({ name }) => seen.add(name)).on('exit', () => console.log([...seen].sort()))
  const [seen, pause] = [new Set(), () => new Promise(setImmediate)]
  process.on('uncaughtException', (error, origin) => console.log(error.code ?? error.message, origin))
  const [late] = [Promise.reject(new Error('first')), Promise.reject('second')]
  await pause()
  late.catch(() => {})
  await pause()
  process.removeAllListeners('uncaughtException')
  Promise.reject(new Error('third'))
  await pause()
  console.log('survived')`

for (const mode of ['', 'throw', 'strict', 'warn', 'warn-with-error-code', 'none']) {
  it(`leaves the application's rejections to the mode "${mode}"`, async () => {
    const variables = mode ? { NODE_OPTIONS: '--unhandled-rejections=none' } : {}
    const flags = mode && mode !== 'none' ? ['--unhandled-rejections', mode] : []
    const plain = await execute([...flags, ...program(REJECTIONS)], variables)
    const served = await execute([...flags, ...program(`await run(() => 1)${REJECTIONS}`)], variables)
    assert.match(plain.stdout, /PromiseRejectionHandledWarning/)
    assert.deepEqual([served.code, served.stdout], [plain.code, plain.stdout], served.stderr)
  })
}

it("still takes a workflow's rejection after one of the application", async () => {
  const seen = await outputOf(
    program(`
    import { AsyncResource } from 'node:async_hooks'
    const [seen, reject] = [[], (text) => void Promise.reject(new Error(text))]
    const outside = AsyncResource.bind(reject)
    process.on('uncaughtException', ({ message }) => seen.push(message))
    await run(async (_, ctx) => { for (const n of 'ab') outside(n), reject('own'), await ctx.run(n, () => 1) })
    console.log(JSON.stringify(seen))`),
  )
  assert.deepEqual(seen, ['a', 'b'])
})

it('keeps the marks of a function that becomes a step', () => {
  const refund = Object.assign(async () => 1, { isTool: true })
  const marked = Object.assign(
    step('marked', () => 1),
    { isTool: true },
  )
  const all = [
    step('refund', refund),
    marked.options({ name: 'a' }),
    recorded({ refund }, { writes: ['refund'] }).refund,
  ]
  assert.deepEqual(
    all.map((one) => Reflect.get(one, 'isTool')),
    [true, true, true],
  )
})
