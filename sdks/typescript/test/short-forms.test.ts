// What a program may leave out: the expression of a key, a branch around approvers, and a second client for a token.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { it } from 'node:test'
import { step, Worker } from 'crane-runtime'
import { server } from 'crane-runtime/testing'
import { z } from 'zod'
import { prepare } from './flows.js'

it('takes the name of a field as a key', async () => {
  const worker = new Worker({ log() {} })
  const input = z.object({ customer: z.string() })
  const chat = worker.workflow('chat', { input, thread: 'customer', run: (_, ctx) => ctx.thread.key })
  const bill = worker.workflow('bill', { input, concurrency: 'customer', run() {} })
  // @ts-expect-error The input has no such field.
  const misspell = () => worker.workflow('other', { input, thread: 'custmer', run() {} })
  assert.throws(misspell, /\(customer\), and not "custmer"/)
  assert.match(JSON.stringify(bill.declaration), /"concurrency":\{"key":"\$\{input.customer\}"\}/)
  await using node = await server({ workers: [] })
  await node.attach(worker)
  assert.equal(await chat.run({ customer: 'ada' }), 'ada')
})

it('takes the time of an outage in milliseconds or as a string', () => {
  const declared = (outage: unknown) =>
    JSON.stringify(new Worker({ log() {} }).workflow('a', { outage: outage as never, run() {} }).declaration)
  assert.match(declared('15m'), /"outage":"15m"/)
  assert.match(declared(90_000), /"outage":"90000ms"/)
  assert.doesNotMatch(declared(undefined), /outage/)
  for (const wrong of ['15 min', true, -1]) {
    assert.throws(() => declared(wrong), /as the option outage of workflow "a"; use milliseconds/)
  }
  assert.throws(() => declared(15), /invalid duration 15 .*; use at least 1000 milliseconds/)
})

it('ignores the approvers of a call that does not ask, but not those of a definition', async () => {
  const { worker, run, serve } = prepare()
  const options = { approve: false, approvers: { groups: ['finance'] } }
  const [pay, send] = [step('pay', () => 1), worker.tool('send', { input: z.object({}), run: () => 2 })]
  await serve()
  assert.deepEqual(await run(async () => [await pay.options(options)(), await send.options(options)({})]), [1, 2])
  assert.throws(() => step('pay', () => 1, { approvers: options.approvers }).options(options), /needs no approval/)
})

it("has a kit that uses its worker's token", async () => {
  const token = 'a-token-that-only-this-one-test-ever-uses'
  const printed = execFileSync(process.env.CRANE_BIN ?? 'crane', ['config', 'token', '--stdin'], { input: token })
  const own = prepare({ token })
  const config = `[api.tokens.test]\nhash = "${/blake3:\w{64}/.exec(String(printed))?.[0]}"\nrole = "admin"`
  await using guarded = await server({ workers: [own.worker], config })
  const handle = await own.start((ctx) => ctx.approve('Go?').then(({ by }) => by))
  await guarded.approve(handle)
  assert.equal(await handle.result(), 'test')
})
