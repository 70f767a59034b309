// A worker of several processes, and the worker that serves a script's `run`.

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import { after, describe, it, type TestContext } from 'node:test'
import { ApiError, step, Worker } from 'crane-runtime'
import { server } from 'crane-runtime/testing'
import { caught } from './flows.js'
import { startSpy } from './spy.js'

const node = await server()
const client = node.client()
after(() => node.close())
const options = { concurrency: true, timeout: 300_000 }

/** Starts a script. `end` resolves when it and all processes that share its output have ended. */
async function launch(t: TestContext, code: string, server = node.url) {
  const cwd = await mkdtemp(join(tmpdir(), 'crane-processes-'))
  const head = `import * as fs from 'node:fs'; import { step, Worker } from '${import.meta.resolve('crane-runtime')}'`
  await writeFile(join(cwd, 'main.mjs'), `${head}\n${code}`)
  const { CRANE_BIN, PATH } = process.env
  const env = { PATH, CRANE_BIN: CRANE_BIN && resolve(CRANE_BIN), CRANE_SERVER: server }
  const parent = spawn(process.execPath, ['main.mjs'], { cwd, env })
  const [closed, errors] = [once(parent, 'close'), text(parent.stderr)]
  const lines = createInterface(parent.stdout)[Symbol.asyncIterator]()
  t.after(() => (parent.kill('SIGKILL'), rm(cwd, { recursive: true, force: true })))
  async function end() {
    const rest: string[] = []
    for await (const line of lines) rest.push(line)
    return { status: (await closed)[0] as number | null, rest, errors: await errors }
  }
  return { parent, cwd, end, line: async () => String((await lines.next()).value) }
}

describe('a worker of several processes', options, () => {
  it('serves in each, replaces one that dies, and lets steps end at a signal', async (t) => {
    const { parent, cwd, line, end } = await launch(
      t,
      `const worker = new Worker({ workflowSlots: 1, onReady: () => console.log('ready') })
      const hold = step('hold', async () => {
        console.log(process.pid)
        while (!fs.existsSync('gate')) await new Promise((resolve) => setTimeout(resolve, 20))
      })
      worker.workflow('held', { lease: '10m', run: () => hold() })
      process.on('SIGTERM', () => console.log('signal'))
      await worker.run({ processes: 2 })
      console.log('behind')`,
    )
    const hold = async () => ({ run: await client.submit({ workflow: 'held' }), pid: Number(await line()) })
    assert.equal(await line(), 'ready')
    const [lost, kept] = [await hold(), await hold()]
    process.kill(lost.pid, 'SIGKILL')
    await client.cancel(lost.run)
    const later = await hold()
    assert.equal(new Set([parent.pid, lost.pid, kept.pid, later.pid]).size, 4)
    // A service manager signals all processes, which must not count as a second signal.
    for (const pid of [parent.pid!, kept.pid, later.pid]) process.kill(pid, 'SIGTERM')
    assert.deepEqual([await line(), await line(), await line()], ['signal', 'signal', 'signal'])
    await writeFile(join(cwd, 'gate'), '')
    const { status, rest, errors } = await end()
    assert.deepEqual([status, rest], [0, ['behind']])
    assert.match(errors, /has ended with SIGKILL; another starts in 0\.1s/)
    for (const { run } of [kept, later]) assert.equal(await client.output(run, 'held.hold.1'), null)
  })

  it('shares the embedded node, and stops from any process', async (t) => {
    const { end } = await launch(
      t,
      `const worker = new Worker({ onReady: () => void last.start() })
      const last = worker.workflow('last', { run: () => (console.log(process.ppid), worker.stop()) })
      await worker.run({ processes: 2 })
      console.log(process.pid)`,
      '',
    )
    const { status, rest } = await end()
    assert.deepEqual([status, rest.length, new Set(rest).size], [0, 2, 1])
  })

  it('leaves no process behind when it is killed, not even a blocked one', async (t) => {
    const { parent, line, end } = await launch(
      t,
      `const worker = new Worker({ onReady: () => void block.start() })
      const block = worker.workflow('block', { run() {
        console.log('blocked')
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100_000)
        console.log('survived')
      } })
      await worker.run({ processes: 2 })`,
    )
    assert.equal(await line(), 'blocked')
    parent.kill('SIGKILL')
    assert.deepEqual((await end()).rest, [])
  })

  it('ends with the error of a start that fails', async (t) => {
    const { end } = await launch(
      t,
      `const worker = new Worker()
      worker.workflow('invalid', { schedule: { cron: 'never' }, run() {} })
      await worker.run({ processes: 2 }).catch((error) => console.log(error.name, error.status, error.message))`,
    )
    assert.match((await end()).rest.join('\n'), /^ApiError 422 cannot declare "invalid"[^]*cron/)
  })

  it('refuses a run that each process would start', async (t) => {
    const { end } = await launch(
      t,
      `const worker = new Worker()
      await worker.workflow('early', { run() {} }).start()
      await worker.run({ processes: 2 })`,
    )
    const { status, errors } = await end()
    assert.match(errors, /would start its own run of "early"[^]*status 1 before it could serve/)
    assert.deepEqual([status, (await client.list({ plan: 'early' })).length], [1, 1])
  })

  it('gives each the directory and the variables that the program has started with', async (t) => {
    const { end } = await launch(
      t,
      `process.chdir(fs.mkdtempSync('inner'))
      console.log(process.cwd().match(/inner/g).length, (process.env.MARKS = (process.env.MARKS ?? '') + 'x'))
      const worker = new Worker({ onReady: () => worker.stop() })
      worker.workflow('moved', { run() {} })
      await worker.run({ processes: 2 })`,
    )
    assert.deepEqual((await end()).rest, ['1 x', '1 x', '1 x'])
  })

  it('refuses a text and an unknown option', async () => {
    await assert.rejects(new Worker().run({ processes: '2' as never }), /invalid processes '2';/)
    await assert.rejects(new Worker().run({ process: 2 } as never), /TypeError: unknown option "process"/)
  })

  it('needs a whole number', async () =>
    assert.match((await caught(new Worker().run({ processes: 0 }))).message, /^invalid processes 0; use 1 or more/))
})

describe('the worker of a script', options, () => {
  it('serves its next run too, keeps no process alive, and leaves in order', async (t) => {
    const bodies: string[] = []
    const { cwd, end } = await launch(
      t,
      `// No timer of the SDK fires, so only the end of the program can make the worker leave.
      const plain = setTimeout
      globalThis.setTimeout = (fire, ms, ...more) => plain(fire, ms === 1_000 ? 1e9 : ms, ...more)
      const twice = new Worker().workflow('twice', { run: () => 1 })
      const first = await twice.run()
      await new Promise((resolve) => plain(resolve, 100))
      fs.writeFileSync('sum', String(first + (await twice.run())))`,
      await startSpy(node, { onRequest: ({ url }, body) => void (url === '/api/v1/work' && bodies.push(body)) }),
    )
    assert.deepEqual([(await end()).status, await readFile(join(cwd, 'sum'), 'utf8')], [0, '2'])
    const polls = bodies.map((body) => JSON.parse(body) as { session: string; closing?: boolean })
    assert.deepEqual(
      [new Set(polls.map(({ session }) => session)).size, polls.some(({ closing }) => closing)],
      [1, true],
    )
  })
})

describe('a program that waits for a result', options, () => {
  it('reads no steps and no events', async (t) => {
    const reads: string[] = []
    const onRequest = ({ url = '' }) => void (url.startsWith('/api/v1/runs') && reads.push(url))
    const worker = new Worker({ server: await startSpy(node, { onRequest }), proxy: '', log() {} })
    const slow = worker.workflow('slow', { run: (_, ctx) => ctx.sleep(600).then(step('last', () => 'x'.repeat(2e6))) })
    const running = await worker.running()
    t.after(() => running.stop())
    const results = [await slow.run(), await (await slow.handle(await slow.start())).result()]
    assert.deepEqual(
      [results.map(({ length }) => length), reads.filter((url) => !url.includes('view=summary'))],
      [[2e6, 2e6], []],
    )
  })

  it('starts its run although another caller has just declared the workflow', async () => {
    const define = (server: string) => new Worker({ server, proxy: '' }).workflow('racing', { run() {} })
    let isFirst = true
    // The first submission meets the refusal that it would have got a moment earlier.
    const onRequest = ({ method = '' }, body: string) =>
      method === 'POST' && isFirst ? ((isFirst = false), body.replace('racing', 'not_yet')) : body
    await define(node.url).start()
    const spied = define(await startSpy(node, { onRequest }))
    assert.ok((await spied.start()).runId)
    assert.ok((await caught(spied.options({ priority: 'wrong' as never }).start())) instanceof ApiError)
  })
})
