// Which steps can be undos and tools of agents. sdks/tests/twins shows that their options hold, and
// sdks/tests/workflows/test_typescript_step_tools.py has kills and rehearsals.

import assert from 'node:assert/strict'
import { beforeEach, describe, it } from 'node:test'
import { type AgentOptions, current, Permanent, step, transaction, Worker } from 'crane-runtime'
import { z } from 'zod'
import { caught, prepare } from './flows.js'
import { startModel } from './model.js'

const { worker, run, start, serve } = prepare()
const seen: unknown[] = []
const see = (value: unknown) => void seen.push(value)
const input = z.object({})

const unbook = step('unbook', ({ city, output }: { city: string; output?: string }) => see([city, output]))
const book = step('book', ({ city }: { city: string }) => `room in ${city}`, { undo: unbook, idempotent: false })
const release = step('release', ({ args, key }: { args: [object, string]; key: string }) => see([args, key]))
const hold = step('hold', (db: object, seat: string) => db && seat && current().key, { undo: release, ignore: [0] })
const typed = step('typed', (call: { output?: string }) => see(call), {
  input: z.object({ output: z.string().optional() }),
})
const pay = step('pay', () => see(`paid for ${current().approval?.by}`), {
  input,
  approve: { text: 'Pay ${all}?', groups: ['finance'] },
  reconcile: () => seen.length > 0,
})
const payLarge = step('pay_large', () => see('paid'), { input, approve: { when: () => false, groups: ['finance'] } })
const payOld = step('pay_old', () => see('paid'), { input, approvers: { groups: ['finance'] } })
const send = step('send', () => see('sent'), { input, idempotent: false })
const mail = worker.tool('mail', { input, idempotent: false, run: () => see('mailed') })
const find = step('find', ({ customer }: { customer: string }) => `orders of ${customer}`, {
  input: z.object({ customer: z.string() }),
  description: 'Finds orders.',
  pure: true,
})
const database = { dialect: 'sqlite', transaction() {}, query() {} } as never
const row = transaction('row', database, () => 1, { input })
const unserved = step('unserved', () => 1)

const model = await startModel()
const { node, client } = await serve({ config: model.config, replay: true })

type Entry = NonNullable<AgentOptions['tools']>[number]

const asking = (tool: Entry) => start((ctx) => ctx.agent('help', { model: 'm', prompt: 'Go.', tools: [tool] }))
const failing = (call: () => Promise<unknown>) => start(() => call().then(() => Promise.reject(new Permanent('no'))))
const undoing = (undo: typeof send) => failing(() => current().run('first', () => 1, { undo }))

beforeEach(() => void (seen.length = 0))

describe('a step as an undo', () => {
  it('gets the fields or the arguments of its call, the output and the key', async () => {
    let key = ''
    await client.wait(await failing(async () => [await book({ city: 'Oslo' }), (key = await hold(client, '7a'))]))
    assert.deepEqual(seen, [
      [[null, '7a'], key],
      ['Oslo', 'room in Oslo'],
    ])
  })

  it('gets no output of a call without an answer', async () => {
    node.loseAnswer(book, { times: 2 })
    await client.wait(await failing(() => book({ city: 'Rome' })))
    await client.wait(await failing(() => book.options({ undo: typed })({ city: 'Rome' })))
    assert.deepEqual(seen, [['Rome', undefined], { output: undefined }])
  })

  it('is refused before the call if it would get other values than it expects', async () => {
    // @ts-expect-error The call has no field `city`.
    const byPosition = step('by_position', (city: string) => see(city), { undo: unbook })
    await assert.rejects(
      run(() => byPosition('Oslo')),
      /its undo expects "city"/,
    )
    await assert.rejects(
      run(() => book({ city: new Date(0) as never })),
      /as JSON, which changes input.city/,
    )
    assert.deepEqual(seen, [])
  })
})

describe('a step as a tool of an agent', () => {
  it('has its description, fixed arguments and stub, and no timeout', async () => {
    const entry = { tool: find, input: { customer: 'ada' } }
    assert.match(String(await (await asking(entry)).result()), /orders of ada/)
    assert.match(JSON.stringify(model.requests.at(-1)?.tools), /Finds orders/)
    node.stub(find, () => 'stubbed')
    assert.match(String(await (await asking(entry)).result()), /stubbed/)
    const { timeout_ms, pure } = (await (await fetch(`${node.url}/api/v1/tools/find`)).json()) as Record<
      string,
      unknown
    >
    assert.deepEqual([timeout_ms, pure], [365 * 86_400_000, true])
  })

  it('asks its approvers whatever the entry says', async () => {
    const handle = await asking({ tool: payOld, approve: 'never' })
    await assert.rejects(node.approve(handle, { by: 'eve' }), { status: 403 })
    await node.reject(handle, { by: 'ada', groups: ['finance'] })
    await handle.result()
    assert.deepEqual(seen, [])
  })

  it('makes no inner call that would lose its protection', async () => {
    for (const inner of [() => pay(), () => mail({}), () => hold({}, '7a')]) {
      node.stub(find, async () => (await caught(inner())).message)
      const handle = await asking({ tool: find, input: { customer: 'ada' } })
      assert.match(String(await handle.result()), /has options that need a workflow/)
    }
    assert.deepEqual(seen, [])
  })

  it('needs a schema', async () => {
    await assert.rejects((await asking(unbook)).result(), /"unbook" has no schema for the model/)
  })
})

const uses = { 'an undo': undoing, 'a tool': (tool: typeof send) => asking({ tool, approve: 'never' }) }
for (const [role, use] of Object.entries(uses)) {
  describe(`the options of a step as ${role}`, () => {
    it('are refused if the node cannot follow them', async () => {
      const refusals = [
        [payLarge, /cannot call the function "when"/],
        [send.options({ retry: 2 }), /with \.options\(\)/],
        [unserved, /no worker serves it/],
      ] as const
      for (const [one, message] of refusals) await assert.rejects((await use(one as never)).result(), message)
    })
  })
}

it('says what to write in place of a step that an agent cannot call', async () => {
  await assert.rejects((await asking(payLarge)).result(), /approve: 'always'/)
  await assert.rejects((await asking(row)).result(), /call the transaction from the workflow/)
})

describe('the definition of such a step', () => {
  it('is refused if it would lose an option', async () => {
    const refusals = [
      [book, /its option undo/],
      [step('ignoring', () => 1, { ignore: ['token'] }), /its option ignore/],
      [step('two', (a: number, b: number) => a + b), /several parameters/],
      [step('no name', () => 1), /cannot have that name/],
      [payLarge, /the function "when".*ask for every undo/],
    ] as const
    for (const [undo, message] of refusals) assert.throws(() => step('a', () => 1, { undo: undo as never }), message)
    assert.throws(() => step('a', (text: string) => text, { input: z.string() }), /use z\.object/)
    await assert.rejects(
      run((ctx) => ctx.run('a', () => 1, { input })),
      /defined inside a run/,
    )
  })

  it('is refused if its name is taken', async () => {
    assert.throws(() => step('find', () => 1, { input }), /which the step at \S+ has too/)
    const other = new Worker()
    other.workflow('find', { run() {} })
    await assert.rejects(node.attach(other), /which the workflow at \S+ has too/)
  })
})
