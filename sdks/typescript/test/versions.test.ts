// Where a worker's code version comes from.

import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { after, afterEach, test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { Worker, type WorkerOptions } from 'crane-runtime'
import { server } from 'crane-runtime/testing'

type Files = Record<string, string>
type Define = (worker: Worker) => void

const FLOW = "export default (worker) => { worker.workflow('flow', { run() {} }) }\n"
const SCRIPT = { 'shop.mjs': FLOW, 'prices.ts': 'TEA = 5\n' }
const PACKAGE = { 'src/flows/order.mjs': FLOW, 'package.json': '{}', 'src/steps/prices.ts': 'TEA = 5\n' }

const node = await server()
const scratch = mkdtempSync(join(tmpdir(), 'crane-versions-'))
after(() => (rmSync(scratch, { recursive: true }), node.close()))
afterEach(() => ['CODE_VERSION', 'NEW_RUNS', 'REPLAY_GROUP'].forEach((name) => delete process.env[`CRANE_${name}`]))

/** Writes files to a new folder, and imports the first one. */
async function load(files: Files, root = mkdtempSync(join(scratch, 'code-'))): Promise<Define> {
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, name)), { recursive: true })
    writeFileSync(join(root, name), text)
  }
  return (await import(pathToFileURL(join(root, Object.keys(files)[0]!)).href)).default
}

/** Returns a function that starts and stops one worker, and returns the version in its log. */
function prepare(define: Define, options: WorkerOptions = {}): () => Promise<string | undefined> {
  let version: string | undefined
  const log = (line: string) => (version = line.split(' with code version ')[1])
  const worker = new Worker({ server: node.url, log, ...options })
  define(worker)
  return async () => (await (await worker.running()).stop(), version)
}

const version = async (files: Files) => prepare(await load(files))()

for (const [kind, files, unrelated] of [
  ['a script', SCRIPT, ['below/more.js', 'notes.txt', '.#shop.mjs']],
  ['a package', PACKAGE, ['beside.js', 'test/x.js', 'src/node_modules/x/x.js', 'src/.cache/x.js']],
] as [string, Files, string[]][]) {
  test(`hashes the paths and contents of the sources of ${kind}`, async () => {
    const [first, prices] = [await version(files), Object.keys(files).at(-1)!]
    assert.match(first ?? '', /^[0-9a-f]{12}$/)
    const more = Object.fromEntries(unrelated.map((name) => [name, '1']))
    assert.equal(await version({ ...files, ...more, [prices]: 'TEA = 5\r\n' }), first)
    assert.notEqual(await version({ ...files, [prices]: 'TEA = 6\n' }), first)
    const renamed = Object.entries(files).map(([name, text]) => [name.replace('prices', 'costs'), text])
    assert.notEqual(await version(Object.fromEntries(renamed)), first)
  })
}

test('hashes only the script in a huge folder', async () => {
  const others = Object.fromEntries(Array.from({ length: 1_000 }, (_, number) => [`other${number}.js`, '']))
  assert.equal(await version({ ...SCRIPT, ...others }), await version({ 'shop.mjs': FLOW }))
})

test('reads the files once', async () => {
  const root = join(scratch, 'edited')
  const define = await load(SCRIPT, root)
  const serve = prepare(define)
  const first = await serve()
  writeFileSync(join(root, 'prices.ts'), 'TEA = 6\n')
  assert.equal(await serve(), first)
  assert.notEqual(await prepare(define)(), first)
})

test('has no version without source', async () => {
  assert.equal(await prepare((await import(`data:text/javascript,${FLOW}`)).default)(), undefined)
  assert.equal(await prepare((0, eval)(FLOW.replace('export default', '')))(), undefined)
})

test('prefers options to variables', async () => {
  const define = await load(SCRIPT)
  Object.assign(process.env, { CRANE_CODE_VERSION: 'v1', CRANE_NEW_RUNS: '0' })
  assert.equal(await prepare(define)(), 'v1, taking no new runs')
  assert.equal(await prepare(define, { version: 'v2', newRuns: true })(), 'v2')
  process.env.CRANE_REPLAY_GROUP = 'replay:one'
  assert.equal(await prepare(define)(), 'v1')
})

test('refuses bad values', async () => {
  for (const version of ['', 'a b', 'é', 'x'.repeat(129), 7 as never]) {
    assert.throws(() => new Worker({ version }), /invalid version [^]*; use a string of 1 to 128/)
  }
  assert.throws(() => new Worker({ newRuns: 'no' as never }), /invalid newRuns 'no'/)
  const define = await load(SCRIPT)
  for (const name of ['CRANE_NEW_RUNS', 'CRANE_CODE_VERSION']) {
    process.env[name] = 'a b'
    await assert.rejects(prepare(define), new RegExp(`invalid ${name} .a b.`))
  }
})
