// What is particular to approvals in TypeScript. sdks/tests/twins has the scenarios of both SDKs.

import assert from 'node:assert/strict'
import { EventEmitter, once } from 'node:events'
import { describe, it } from 'node:test'
import { runInThisContext } from 'node:vm'
import { type Approve, current, step } from 'crane-runtime'
import { call } from 'crane-runtime/testing'
import { z } from 'zod'
import { prepare, until } from './flows.js'
import { warningsOf } from './warned.js'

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
const { node, client } = await serve({ replay: true })

const ofCall: Approve<[{ cents: number }]> = { when: ({ cents }) => cents > 500, text: 'Pay 700?', ...terms }

describe('an approval', () => {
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

  it('is not judged again once its call has ended', async () => {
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
