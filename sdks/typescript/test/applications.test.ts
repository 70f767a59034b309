// What applications use: files, streamed text, fixed arguments, traces of errors, and plans with own tools.

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { EventEmitter, once } from 'node:events'
import { createReadStream } from 'node:fs'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { it } from 'node:test'
import { current, File, Permanent, type RunRef, step, Worker } from 'crane-runtime'
import { z } from 'zod'
import { prepare } from './flows.js'
import { startModel } from './model.js'

const model = await startModel()
const { worker, serve, run, start } = prepare({ logger: { ...console, info() {} } })
const events = new EventEmitter()
// They need more than one request.
const PIECES = Array.from({ length: 2_000 }, (_, n) => `${n}😀`.padStart(112))
const UNKNOWN = { $file: { id: '0'.repeat(32), name: 'a.pdf', type: 'application/pdf', bytes: 3 } }

const shout = worker.tool('shout', {
  input: z.object({ text: File.schema }),
  output: File.schema,
  run: async ({ text }) => File.fromBytes(Buffer.from(String(await text.read()).toUpperCase()), `loud ${text.name}`),
})
const orders = worker.tool('orders', {
  input: z.object({ customer: z.string() }),
  run: ({ customer }, { labels }) => `orders of ${customer} in ${labels.region}`,
})
const count = worker.tool('count', {
  input: z.object({}),
  run: (_, ctx) => write(ctx),
})
const total = worker.tool('total', {
  input: z.object({}),
  run(_, { logger }) {
    for (let n = 0; n < 100; n++) logger.info('line %d', n, 'é'.repeat(200))
    throw new Permanent('no total', { cause: new RangeError('x'.repeat(30_000)) })
  },
})
const { node, client } = await serve({
  config: `${model.config}[limits]\npayload_bytes = "9MiB"`,
  replay: true,
})

let followed: Promise<unknown>

async function write(ctx: { text(piece: string): void }): Promise<void> {
  await followed
  for (const piece of PIECES) ctx.text(piece)
}

it('passes files through workflows, steps and tools', async () => {
  const path = join(node.directory, 'first ü.txt')
  await writeFile(path, 'hello')
  const uploads: string[] = []
  const both = step('both', async (pages: File[]) => ({
    all: await File.fromBytes(Buffer.concat(await Promise.all(pages.map((page) => page.read()))), 'all.txt'),
  }))
  const second = await File.fromBytes(Buffer.from(' world'), 'second.txt')
  const loud = await run(async () => {
    const first = await File.fromPath(path)
    uploads.push(`${first.name} ${first.id}`)
    return shout({ text: (await both([first, second])).all })
  })
  await loud.save(path)
  await assert.rejects(new File(UNKNOWN).save(path), /404/)
  assert.deepEqual([loud.name, await readFile(path, 'utf8')], ['loud all.txt', 'HELLO WORLD'])
  assert.ok(uploads.length > 1 && new Set(uploads).size === 1 && uploads[0]!.startsWith('first ü.txt'))
})

it('streams a large file, also across a restart, and says why it refuses one', async () => {
  const content = randomBytes(8_000_000)
  const file = await client.upload(Readable.from([content.subarray(0, 5), content.subarray(5)]), { type: 'image/png' })
  const pieces = client.download(file.toJSON())
  const { value: first } = await pieces.next()
  await node.kill()
  await node.start()
  assert.ok(Buffer.concat([first, await buffer(pieces)]).equals(content))
  assert.equal((await (await client.upload(Buffer.alloc(0))).read()).length, 0)
  await assert.rejects(client.upload(Buffer.alloc(20_000_000)), /payload_bytes/)
  await assert.rejects(client.upload(join(node.directory, 'missing')), /ENOENT/)
})

it('rejects the upload of a stream that fails before it is read', async () => {
  await assert.rejects(client.upload(createReadStream(join(node.directory, 'missing'))), /ENOENT.*missing/)
  await assert.rejects(client.upload(new Readable().destroy(new Error('torn'))), /torn/)
})

it('refuses a directory and an unknown option of an upload', async () => {
  await assert.rejects(File.fromPath('.'), /cannot upload "\.": it is a directory/)
  const [content, options] = [Buffer.from('a'), { contentType: 'text/plain' } as object]
  await assert.rejects(client.upload(content, options), /unknown option "contentType" of client.upload; use name, type/)
  await assert.rejects(File.fromPath('a.txt', options), /unknown option "contentType" of File.fromPath/)
  await assert.rejects(File.fromBytes(content, 'a.txt', options), /unknown option "contentType" of File.fromBytes/)
})

it('uploads a web File, a Blob and an ArrayBuffer', async () => {
  const { buffer: content } = new Uint8Array([104, 105])
  const files = [
    await client.upload(new globalThis.File(['hi'], 'a.txt', { type: 'text/csv' })),
    await client.upload(new Blob(['h', 'i']), { name: 'b.pdf' }),
    await client.upload(content, { name: 'c.pdf' }),
    await File.fromBytes(content, 'd.pdf'),
  ]
  assert.deepEqual(await Promise.all(files.map(async (file) => `${file.name} ${file.type} ${await file.read()}`)), [
    'a.txt text/csv hi',
    'b.pdf application/pdf hi',
    'c.pdf application/pdf hi',
    'd.pdf application/pdf hi',
  ])
})

it('never leaves a missing fixed argument to the model', async () => {
  const missing = { prompt: 'My orders?', tools: [{ tool: orders, input: { customer: undefined } }] }
  const asked = model.requests.length
  await assert.rejects(
    run((ctx) => ctx.agent('chat', missing)),
    /customer/,
  )
  assert.equal(model.requests.length, asked)
})

for (const kind of ['tool', 'step']) {
  it(`streams the whole text of a ${kind} before its end`, async () => {
    followed = once(events, 'followed')
    const begun =
      kind === 'tool'
        ? client.submit({ steps: [count.step('a', {})] })
        : start(() => step('a', () => write(current()))())
    let text = ''
    for await (const item of client.stream(await begun)) {
      events.emit('followed')
      if ('text' in item) text += item.text
      else if (item.type === 'step_completed') break
    }
    assert.equal(text, PIECES.join(''))
  })
}

it('keeps the stack and the last lines of a failed attempt', async () => {
  async function trace(run: RunRef, address: string) {
    for await (const { step, data } of client.events(run)) {
      if (step === address && 'log' in data) return data as unknown as { log: string[]; traceback: string }
    }
    assert.fail(`${address} has no trace`)
  }
  const tool = await trace(await client.submit({ steps: [total.step('a', {})] }), 'a')
  assert.match(tool.log.at(-1)!, /^INFO line 99 é/)
  assert.match(tool.traceback, /applications\.test.*caused by RangeError/s)
  const subtotal = step('subtotal', () => (current().logger.info('looking it up'), JSON.parse('{')), { retry: 1 })
  const own = await trace(await start(() => subtotal()), 'any.subtotal.1')
  assert.deepEqual([own.log, own.traceback.split(':')[0]], [['INFO looking it up'], 'SyntaxError'])
})

it('declares the tools that the server lacks before it stores a plan', async () => {
  const later = new Worker()
  const [fresh] = ['fresh', 'unnamed'].map((name) => later.tool(name, { input: z.object({}), run: () => 1 }))
  later.tool('total', { input: z.object({ other: z.string() }), run: () => 1 })
  await client.putPlan('early', { steps: [fresh!.step('a', {}), total.step('b', {})] })
  await assert.rejects(client.submit({ steps: [{ id: 'a', tool: 'unnamed' }] }), /unnamed/)
  assert.equal(later.tools.size, 3)
})
