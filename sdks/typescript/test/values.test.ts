// Values on their way from a tool or the client to the node, and back.

import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { describe, it } from 'node:test'
import { runInNewContext } from 'node:vm'
import { Worker } from 'crane-runtime'
import { z } from 'zod'
import { start } from './calls.js'

const ID = 7615917337495251231n
const SCHEMAS = {
  any: z.any(),
  bigint: z.coerce.bigint(),
  string: z.coerce.string(),
  number: z.number(),
  coerced: z.coerce.number(),
  transformed: z.unknown().transform((id) => new Set([Number(id)])),
  caught: z.number().catch(0),
  printed: z.coerce.number().transform(String),
  union: z.union([z.object({ n: z.number() }), z.number(), z.string()]),
  date: z.date().optional(),
}
const received: unknown[] = []
const { node, client, log, perform, failure } = await start((worker) => {
  for (const [name, id] of Object.entries(SCHEMAS)) {
    worker.tool(name, { input: z.object({ id, pad: z.string() }), run: ({ id }) => void received.push(id) })
  }
  worker.tool('same', { input: z.looseObject({}), run: (input) => input })
  const output = z.object({ found: z.looseObject({}) })
  worker.tool('typed', { input: z.object({}), output, run: () => ({ found: new Map([['a', 1]]) as never }) })
})

/** Runs a tool with an input whose JSON the SDK has not written. */
async function send(tool: string, id: string | bigint, pad = '') {
  received.length = 0
  const plan = `{"steps": [{"id": "a", "tool": "${tool}", "input": {"pad": "${pad}", "id": ${id}}}]}`
  const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: `{"plan": ${plan}}` }
  const response = await fetch(`${node.url}/api/v1/runs`, request)
  assert.ok(response.ok, await response.clone().text())
  return client.wait((await response.json()) as { run_id: string })
}

class Money {
  currency = 'EUR'
  #cents = 5
  get cents() {
    return this.#cents
  }
}

class Sealed {
  #value = 1
  read() {
    return this.#value
  }
}

class User {
  name = 'Ada'
  greet = () => this.#upper()
  get initial() {
    return this.#upper()[0]
  }
  #upper() {
    return this.name.toUpperCase()
  }
}

describe('an output', () => {
  it('keeps the content of maps and sets', async () => {
    const run = await perform(() => ({ deep: [new Map([['a', new Set([1, 2])]])] }))
    assert.deepEqual(run.result, { deep: [{ a: [1, 2] }] })
  })

  it('is what JSON.stringify writes when that loses nothing', async () => {
    const shared = { a: -0 }
    const value = [
      [new Date(0), new Date(NaN), undefined, { a: undefined }, {}, Object.create(null), new Array(2), shared, shared],
      [new User(), new (class Empty {})(), new URL('http://a/'), Buffer.from('a'), new Uint8Array(1), Object('a')],
      [runInNewContext('({ a: {}, b: [] })'), JSON.parse('{"__proto__": 1}'), '"\\\n😀', 1e21, 0.1],
      Object.assign(new Sealed(), { toJSON: (key: string) => key }),
    ]
    assert.deepEqual((await perform(() => value)).result, JSON.parse(JSON.stringify(value)))
    assert.equal((await perform(() => {})).status, 'completed')
  })

  const circular: Record<string, unknown> = {}
  circular.self = circular
  const refused: [string, unknown][] = [
    ['a Response', new Response('a')],
    ['a Headers', new Headers({ a: 'b' })],
    ['a URLSearchParams', new URLSearchParams('a=b')],
    ['a TypeError', Object.assign(new TypeError('a'), { code: 'A' })],
    ['a Promise', Promise.resolve(1)],
    ['a RegExp', /a/],
    ['an ArrayBuffer', new ArrayBuffer(1)],
    ['a Blob', new Blob(['a'])],
    ['a Readable', Readable.from(['a'])],
    ['a Generator', (function* () {})()],
    ['an AsyncGenerator', (async function* () {})()],
    ['an Iterator', new Map([[1, 2]]).keys()],
    ['a Map with keys', new Map([[1, 2]])],
    ['a Money', new Money()],
    ['a Sealed', new Sealed()],
    ['an Object', Object.create({ inherited: 1 })],
    ['a function', () => 1],
    ['a symbol', Symbol()],
    ['NaN', NaN],
    ['a BigInt', 1n],
    ['a circular', circular],
  ]
  for (const [type, value] of refused) {
    it(`fails with its path when it contains ${type}`, async () => {
      const { kind, message } = await failure(await perform(() => ({ items: [{ value }] })))
      assert.match(message, new RegExp(`output\\.items\\.0\\.value(\\.self)? is ${type}`))
      assert.equal(kind, 'outcome_unknown')
    })
  }

  it('fails when its schema would empty it', async () => {
    const run = await client.wait(await client.submit({ steps: [{ id: 'a', tool: 'typed' }] }))
    assert.match(run.error ?? '', /output\.found is a Map/)
  })
})

describe('a large whole number', () => {
  for (const pad of ['', 'x'.repeat(600_000)]) {
    it(`reaches the function exactly or not at all, beside ${pad.length} bytes`, async () => {
      for (const [tool, expected] of Object.entries({ any: ID, bigint: ID, string: String(ID) })) {
        await send(tool, tool === 'string' ? `"${ID}"` : ID, pad)
        assert.deepEqual(received, [expected])
      }
      for (const tool of pad ? ['number'] : ['number', 'coerced', 'transformed', 'caught', 'printed', 'union']) {
        assert.match((await send(tool, ID, pad)).error ?? '', new RegExp(`invalid input: id is ${ID}, .*bigint\\(\\)$`))
        assert.deepEqual(received, [])
      }
    })
  }

  it('is not rounded when it comes as a string', async () => {
    assert.match((await send('transformed', '"25000000000000000001"')).error ?? '', /id is 25000000000000000001/)
  })

  it('stays a number for a schema of numbers when JavaScript holds it or has written it', async () => {
    for (const id of [2n ** 60n, 1766768860123000000n]) {
      for (const tool of ['number', 'caught']) {
        await send(tool, id)
        assert.deepEqual(received, [Number(id)])
      }
      await send('union', `{"n": ${id}}`)
      assert.deepEqual(received, [{ n: Number(id) }])
      await send('bigint', id)
      assert.deepEqual(received, [id])
    }
  })

  it('passes through the client and a tool', async () => {
    const input = {
      ids: [ID, -ID, 2n ** 64n - 1n, 10n ** 18n + 1n],
      numbers: [2 ** 53, 1e18, 0.12345678901234568],
      text: `\\" ${ID}\\`,
    }
    const run = await client.wait(await client.submit({ steps: [{ id: 'a', tool: 'same', input }] }))
    assert.deepEqual(run.result, input)
    assert.deepEqual(await client.output(run, 'a'), input)
    assert.deepEqual((await client.list({ limit: 1 }))[0]?.result, input)
    const outputs = []
    for await (const { type, data } of client.events(run)) {
      if (type === 'step_completed') outputs.push((data as { output: unknown }).output)
    }
    assert.deepEqual(outputs, [input])
  })
})

it('replaces half an emoji', async () => {
  const half = 'ok 😀'.slice(0, 4)
  assert.deepEqual((await perform(() => ({ [half]: half }))).result, { 'ok \ufffd': 'ok \ufffd' })
  const run = await client.submit({ steps: [{ id: 'a', tool: 'echo', input: { half } }], wait: '60s' })
  assert.deepEqual(run.result, { half: 'ok \ufffd' })
  const worker = new Worker({ log() {} })
  worker.tool('halved', { description: half, input: z.object({}), run() {} })
  await node.attach(worker)
})

it('refuses a request that would lose a value', async () => {
  const submission = client.submit({ prompt: 'calculate 1 + 1', input: { page: new Response('a') } })
  await assert.rejects(submission, { name: 'TypeError', message: /request\.input\.page is a Response/ })
})

it('logs progress that cannot be written, and continues', async () => {
  assert.equal((await perform(({ progress }) => progress({ last: /a/ }))).status, 'completed')
  assert.match(log.join('\n'), /progress was not sent \(.*data\.last is a RegExp/)
})

describe('an input schema', () => {
  it('gets a warning for each type that JSON does not have', () => {
    const warnings: string[] = []
    const tree: z.ZodType = z.lazy(() => z.object({ at: z.date().nullable(), children: z.array(tree) }))
    const input = z.object({
      tree,
      ids: z.array(z.bigint()),
      tags: z.set(z.string()).optional(),
      coerced: z.coerce.date(),
      either: z.union([z.date(), z.string()]),
      prepared: z.preprocess((text) => new Date(String(text)), z.date()),
    })
    new Worker({ log: (message) => warnings.push(message) }).tool('a', { input, run() {} })
    const places = warnings.map((warning) => /^warning: tool "a": (\S+) is/.exec(warning)?.[1])
    assert.deepEqual(places, ['input.tree.at', 'input.ids.*', 'input.tags'])
    assert.match(warnings[0]!, /use z\.coerce\.date\(\)/)
  })

  it('fails only the call that sends such a type', async () => {
    assert.match((await send('date', '"2030-01-01"')).error ?? '', /id: .*use z\.coerce\.date\(\)/)
    const run = await client.submit({ steps: [{ id: 'a', tool: 'date', input: { pad: '' } }], wait: '60s' })
    assert.equal(run.status, 'completed')
  })

  it('advises to leave out null only when the field is optional', async () => {
    const input = z.object({ query: z.string(), page: z.object({ limit: z.number().default(3) }) })
    const search = new Worker().tool('search', { input, run() {} })
    await assert.rejects(search({ query: null, page: { limit: null } } as never), {
      message: /^invalid input: query: [^;]*received null; page\.limit must be a number, not null; leave it out$/,
    })
  })
})
