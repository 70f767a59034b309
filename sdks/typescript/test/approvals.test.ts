// `Approve` for steps, calls, tools and agents; `Expired`; and the people whom an approval excludes.

import assert from 'node:assert/strict'
import { EventEmitter, once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { describe, it } from 'node:test'
import { runInThisContext } from 'node:vm'
import { type Approve, CallFailed, current, Expired, type Flow, Rejected, type RunRef } from 'crane-runtime'
import { agentStep, step } from 'crane-runtime'
import { call } from 'crane-runtime/testing'
import { z } from 'zod'
import { caught, prepare, until } from './flows.js'
import { warningsOf } from './warned.js'

const model = createServer(async (request, response) => {
  const tool_calls = [{ index: 0, id: 'c', function: { name: 'plain', arguments: '{"cents":700}' } }]
  const isDone = (await text(request)).includes('tool_call_id')
  const choice = { delta: isDone ? { content: 'done' } : { tool_calls }, finish_reason: isDone ? 'stop' : 'tool_calls' }
  response.writeHead(200, { 'content-type': 'text/event-stream', connection: 'close' })
  response.end(`data: ${JSON.stringify({ choices: [choice] })}\n\ndata: [DONE]\n\n`)
})
await once(model.listen(0, '127.0.0.1').unref(), 'listening')

const { worker, serve, run, start } = prepare()
const input = z.object({ cents: z.int() })
const terms = { groups: ['finance'], notSubmitter: true, timeout: '3d' }
const rule = { when: '${input.cents > 500}', text: 'Pay ${input.cents}?', ...terms }
const bob = { by: 'bob', groups: ['finance'] }
const approver = () => current().approval?.by ?? 'nobody'
const pay = step('pay', (cents: number) => cents && approver(), {
  idempotent: false,
  approve: { when: (cents) => cents > 500, text: (cents) => `Pay ${cents}?`, ...terms },
})
const wire = worker.tool('wire', { input, approve: rule, run: approver })
const plain = worker.tool('plain', { input, idempotent: false, run: approver })
const payout = worker.workflow('payout', { run: () => pay(700) })
const starter = worker.tool('starter', { input: z.object({}), run: async () => (await payout.start()).runId })
const claim = worker.workflow('claim', {
  run: async (_, ctx) => [
    (await payout.start()).runId,
    (await payout.options({ key: 'claim-7', onBehalfOf: 'eve' }).start()).runId,
    await ctx.run(
      'submit',
      async (): Promise<string> => (await client.submit({ workflow: 'payout', key: 'k' })).run_id,
    ),
    await starter({}),
  ],
})
const chat = worker.workflow('chat', {
  input: z.object({ chat: z.string(), text: z.string() }),
  thread: { key: '${input.chat}' },
  run: () => pay(700),
})
const url = `http://127.0.0.1:${(model.address() as AddressInfo).port}/v1`
const { node, client } = await serve({
  replay: true,
  config: `[models.m]\nwire = "openai"\nurl = "${url}"\nmodel = "m"`,
})

const ofCall: Approve<[{ cents: number }]> = { when: ({ cents }) => cents > 500, text: 'Pay 700?', ...terms }
const ways: Record<string, (cents: number, ctx: Flow) => Promise<unknown>> = {
  'a step': (cents) => pay(cents),
  'a tool that is called by its name': (cents, ctx) => ctx.call('wire', { cents }, { approve: false }),
  'a tool that a framework calls': (cents) => wire({ cents }, { toolCallId: 'c' } as never),
  'one call of a tool': (cents) => plain.options({ approve: ofCall })({ cents }),
}

for (const [name, way] of Object.entries(ways)) {
  describe(`the approval of ${name}`, () => {
    it('asks its groups above the limit, with a sentence and named values', async () => {
      assert.equal(await run((ctx) => way(500, ctx)), 'nobody')
      const handle = await start((ctx) => way(700, ctx))
      const question = await node.question(handle)
      assert.deepEqual([question.text, question.call?.arguments], ['Pay 700?', { cents: 700 }])
      for (const who of [{}, { by: 'eve' }]) assert.equal((await caught(node.approve(handle, who))).status, 403)
      await node.approve(handle, bob)
      assert.equal(await handle.result(), 'bob')
    })

    it('expires, or is rejected', async () => {
      for (const kind of ['timeout', 'rejected']) {
        const handle = await start((ctx) => way(700, ctx))
        await node.question(handle)
        await (kind === 'timeout' ? node.skip(handle) : node.reject(handle, bob))
        const { cause } = await caught(handle.result())
        assert.ok(cause instanceof CallFailed && cause.kind === kind, String(cause))
        assert.deepEqual(
          [cause instanceof Expired, cause instanceof Rejected],
          [kind === 'timeout', kind !== 'timeout'],
        )
      }
    })
  })
}

describe('an approval', () => {
  it("has the same fields for an agent's tool and for ctx.approve", async () => {
    const handle = await start(async (ctx) => {
      await ctx.agent('payer', { model: 'm', prompt: 'Pay.', tools: [{ tool: plain, approve: rule }] })
      return (await ctx.approve('Book it?', terms)).by
    })
    for (const asked of ['Pay 700?', 'Book it?']) {
      const { text, approvers, expires_at } = await node.question(handle)
      assert.deepEqual([text, approvers, !!expires_at], [asked, { groups: ['finance'], not_submitter: true }, true])
      await node.approve(handle, bob)
    }
    assert.equal(await handle.result(), 'bob')
  })

  it("judges the call of an agent in a plan, and not the plan's input", async () => {
    const payer = agentStep('payer', { model: 'm', prompt: 'Pay.', tools: [{ tool: plain, approve: rule }] })
    const started = await client.submit({ steps: [payer], input: { cents: 1 } })
    assert.equal((await node.question(started)).text, 'Pay 700?')
  })

  it('names the arguments of any function, and shows files', async () => {
    const file = await client.upload(Buffer.from('7 EUR'), { name: 'receipt.txt' })
    const names = {
      'async function f(/* x, */ a = ",)", b = Math.max(1, 2), db) {}': { a: 1, b: 2 },
      'async a => Math.max(a, 1)': { a: 1, 'argument 2': 2 },
      '({ x, y }, größe) => {}': { 'argument 1': 1, größe: 2 },
      '(a = /,x/, b) => {}': { a: 1, 'argument 2': 2 },
      '(...args) => {}': { 'argument 1': 1, 'argument 2': 2 },
    }
    for (const [source, shown] of Object.entries(names)) {
      const fn = runInThisContext(`(${source})`) as (...args: unknown[]) => void
      const handle = await start(() =>
        step('any', fn, { approve: { files: () => [file] }, ignore: [2] })(1, 2, 'hidden'),
      )
      const { call, text } = await node.question(handle)
      assert.deepEqual([call?.arguments, call?.files?.length], [shown, 1])
      assert.doesNotMatch(String(text), /args|hidden/)
    }
  })

  it('is skipped only for false, and is not judged again once its call has ended', async () => {
    for (const value of [undefined, 0, Promise.resolve(false)]) {
      await node.question(await start(() => pay.options({ approve: { when: () => value as never } })(1)))
    }
    let judged = 0
    assert.equal(await run(() => pay.options({ approve: { when: () => ++judged > 1 } })(1)), 'nobody')
    assert.equal(judged, 1)
  })

  it('is not released by an edit', async () => {
    let [limit, isReplayed] = [500, false]
    const handle = await start(async (ctx) => {
      const paying = pay.options({ approve: { when: (cents) => cents > limit } })(700)
      await ctx.signal('deployed')
      await ctx.run('note', () => (isReplayed = true))
      return paying
    })
    await node.question(handle)
    limit = 1_000
    await handle.signal('deployed')
    await until(() => isReplayed)
    await node.approve(handle, bob)
    assert.equal(await handle.result(), 'bob')
  })

  it('judges new arguments anew', async () => {
    for (const first of [100, 700]) {
      let cents = first
      const handle = await start(async (ctx) => {
        const by = await pay.options({ ifChanged: 'repeat' })(cents)
        await ctx.approve('Deployed?')
        return by
      })
      if (first > 500) await node.approve(handle, bob)
      await node.question(handle)
      cents = 900
      await node.approve(handle)
      assert.match(String((await node.question(handle)).text), /Pay 900\?$/)
    }
  })

  it('is asked again when a retry repeats its call', async () => {
    const handle = await start((ctx) => ctx.run('pay', () => assert.fail('500'), { idempotent: false, approve: {} }))
    await node.approve(handle)
    await client.retry(await client.wait(handle))
    assert.equal((await node.question(handle)).kind, 'approval')
  })

  it('refuses what would leave a call unprotected', async () => {
    const mistakes = [
      { group: ['a'] },
      { groups: 'a' },
      { groups: [] },
      { when: '${x}' },
      { timeout: 'soon' },
      () => true,
    ]
    for (const approve of mistakes) assert.throws(() => pay.options({ approve: approve as never }), TypeError)
    assert.throws(() => pay.options({ approvers: { groups: ['a'] } }), /name the groups in approve/)
    // @ts-expect-error -- the node cannot run a function
    assert.throws(() => worker.tool('odd', { input, run: approver, approve: ofCall }), /use an expression/)
    await assert.rejects(
      run((ctx) => pay.options({ approve: { text: () => ctx.uuid() } })(700)),
      /uses ctx/,
    )
    await assert.rejects(wire({ cents: 700 }), /needs an approval/)
    await assert.rejects(pay(700), /needs an approval/)
    assert.equal(await call(wire, { cents: 700 }), 'nobody')
  })

  it('warns if a deadline of its own passes during the call', async () => {
    const bank = new EventEmitter()
    const transfer = () => (bank.emit('begun'), once(bank, 'answer'))
    const handle = await start(async (ctx) => {
      await ctx.race([ctx.run('transfer', transfer, { idempotent: false, approve: true }), ctx.sleep('7d')])
      bank.emit('answer')
    })
    await Promise.all([once(bank, 'begun'), node.approve(handle)])
    await node.skip(handle)
    await handle.result()
    assert.match(String(await warningsOf(client, handle)), /^abandoned_effect: step "transfer"/)
  })
})

it("throws Expired only for the call's own wait", async () => {
  const errors = await run(async (ctx) => {
    const calls = [
      ctx.approve('Pay?', { timeout: 0 }),
      ctx.signal('paid', { timeout: 0 }),
      ctx.run('slow', () => once(ctx.abortSignal, 'abort'), { timeout: 1, retry: 1 }),
      ctx.run('outer', () => ctx.approve('Book?', { timeout: 0 })),
    ]
    return (await Promise.all(calls.map(caught))).map((error) => error instanceof Expired)
  })
  assert.deepEqual(errors, [true, true, false, false])
})

describe('onBehalfOf', () => {
  const forAda = { onBehalfOf: 'Ada' }

  async function excludesAda(asking: RunRef): Promise<void> {
    assert.equal((await caught(node.approve(asking, { ...bob, by: 'ada' }))).status, 403)
    await node.reject(asking, bob)
  }

  it('excludes that person, however the run is started', async () => {
    const control = await payout.start()
    await node.reject(control, { ...bob, by: 'ada' })
    await excludesAda(await payout.options(forAda).start())
    await excludesAda(await client.submit({ workflow: 'payout', ...forAda }))
    await excludesAda(await client.runPlan('payout', forAda))
    await excludesAda(await client.fork(await client.wait(control), forAda))
  })

  it('passes to the runs that a workflow, a step or a tool starts', async () => {
    for (const started of await claim.options(forAda).run()) await excludesAda(started)
  })

  it('passes to the turns of a chat', async () => {
    const pass = await chat.options(forAda).chatPass({ input: { chat: 'c' } })
    const body = JSON.stringify({ messages: [{ id: 'm', role: 'user', parts: [{ type: 'text', text: 'Pay.' }] }] })
    const headers = { authorization: `Bearer ${pass.token}`, 'content-type': 'application/json' }
    await (await fetch(`${pass.url}/chat/ai-sdk`, { method: 'POST', headers, body })).body?.cancel()
    await excludesAda((await chat.thread('c').turns())[0]!)
  })
})
