// The warning `unrecorded_read`. cases/libraries.ts has the queries.

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import nodeCrypto, { randomUUID } from 'node:crypto'
import { readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { build } from 'esbuild'
import { prepare } from './flows.js'
import { installed, project } from './installed.js'
import { warningsOf, watching } from './warned.js'

const library = await installed<() => unknown>('ids', 'export default () => [Date.now(), Math.random()]')
const uuid = await installed<() => string>('uuid', 'export default () => crypto.randomUUID()')
const kept = Date.now
const { serve, start } = prepare({ logger: { ...console, info: () => void Date.now() } })
const { node, client, waitOf } = await serve()
const watch = watching(client, start)
const lines = readFileSync(new URL(import.meta.url), 'utf8').split('\n')

const READS: [read: () => unknown, replacement: string][] = [
  [() => Date.now(), 'now'],
  [() => kept(), 'now'],
  [() => Math.random(), 'random'],
  [() => Array.from([1, 2], Math.random), 'random'],
  [() => crypto.randomUUID(), 'uuid'],
  [() => nodeCrypto.randomUUID(), 'uuid'],
  [() => randomUUID(), 'uuid'],
  [() => uuid(), 'uuid'],
]
for (const [read, replacement] of READS) {
  it(`names the line and the replacement of ${String(read)}, before the approval`, async () => {
    const run = await start((ctx) => ctx.approve(`Accept ${String(read())}?`))
    await waitOf(run, 'approval')
    const line = lines.findIndex((text) => text.includes(`[${String(read)}`)) + 1
    const expected = `^unrecorded_read: .*reads\\.test\\.js:${line}, .*use ctx\\.${replacement}\\(\\).*$`
    assert.match((await warningsOf(client, run)).join('\n'), new RegExp(expected))
    await run.cancel()
  })
}

it('is silent about steps, packages, loggers, monotonic clocks, files and recorded values', async () => {
  const seen = await watch(async (ctx) => {
    await ctx.run('reads', () => READS.map(([read]) => read()))
    ctx.logger.info('logged')
    void [library(), performance.now(), process.hrtime(), readFileSync(new URL(import.meta.url))]
    void [ctx.now(), ctx.uuid(), ctx.random()]
  })
  assert.deepEqual(seen, [null])
})

for (const file of ['lazy.mjs', 'lazy.cjs']) {
  it(`is silent about the top of ${file}, which the workflow happens to load`, async () => {
    writeFileSync(`${project}/${file}`, 'const loadedAt = Date.now()')
    assert.deepEqual(await watch(async () => void (await import(`${project}/${file}`))), [null])
  })
}

it('changes no value, and still looks after a package has read much', async () => {
  const before = Date.now()
  const [now, warning] = await watch(async (ctx) => {
    for (let count = 0; count < 5_000; count++) library()
    await ctx.run('next', () => 1)
    return Date.now()
  })
  assert.ok(before <= Number(now) && Number(now) <= Date.now())
  assert.match(String(warning), /^unrecorded_read/)
})

it('leaves fake clocks alone, and watches again after them', async (t) => {
  const now = Date.now()
  t.mock.timers.enable({ apis: ['Date'], now })
  assert.deepEqual(await watch(() => Date.now()), [now])
  t.mock.timers.reset()
  t.mock.method(Date, 'now', () => kept() + 1)
  assert.deepEqual(await watch(() => void library()), [null])
  t.mock.reset()
  assert.equal((await watch(() => Date.now())).length, 2)
})

it("tells the user's code from packages in a bundle by its source map, and blames nobody without one", async () => {
  symlinkSync(fileURLToPath(new URL('..', import.meta.url)), `${project}/node_modules/crane-runtime`)
  const code = `import { client, running, workflow } from 'crane-runtime'
    import library from 'ids/index.mjs'
    const flow = workflow('bundled', { run: (_, ctx) => [library(), ctx.uuid(), ctx.random(), Date.now()] })
    const worker = await running()
    const { warnings = [] } = await (await client()).wait(await flow.start()).finally(worker.stop)
    console.log(warnings.map(({ message }) => /[\\w.]+:\\d+/.exec(message)).join())`
  writeFileSync(`${project}/app.mjs`, code)
  const [external, entryPoints, outfile] = [['crane-runtime'], [`${project}/app.mjs`], `${project}/out.mjs`]
  await build({ entryPoints, outfile, external, bundle: true, platform: 'node', format: 'esm', sourcemap: true })
  const options = { env: { CRANE_SERVER: node.url }, timeout: 60_000 }
  const places = async (...flags: string[]) =>
    (await promisify(execFile)(process.execPath, [...flags, outfile], options)).stdout
  assert.deepEqual([await places('--enable-source-maps'), await places()], ['app.mjs:3\n', '\n'])
})
