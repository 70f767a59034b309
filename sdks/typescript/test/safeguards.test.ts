// Ordinary ways of writing a call that must not take it past its approval or its look-up.

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { runInThisContext } from 'node:vm'
import { Expired, step } from 'crane-runtime'
import { z } from 'zod'
import { caught, prepare, until } from './flows.js'
import { warningsOf } from './warned.js'

const { worker, serve, run, start } = prepare()
const input = z.object({ cents: z.int().default(900), fees: z.array(z.object({ fee: z.int().default(1) })).optional() })
const paid = () => 'paid'
const plain = worker.tool('plain', { input, run: paid })
const doubted = worker.tool('doubted', { input, run: paid, reconcile: 'ask' })
const ruled = worker.tool('ruled', { input, run: paid, approve: { when: '${input.cents == 900}' } })
const outer = worker.tool('outer', {
  input,
  run: (given, context) =>
    Promise.all(
      [
        plain(given),
        doubted(given),
        doubted(given, context),
        plain.options({ approve: true })(given),
        plain.options({ approvers: { groups: ['finance'] } })(given),
      ].map((call) => call.catch((error) => /outside of a workflow/.test(String(error)))),
    ),
})
const { node, client } = await serve({ replay: true })

it('refuses a protected tool inside another tool', async () => {
  assert.deepEqual(await run(() => outer({})), ['paid', true, true, true, true])
})

describe('a default that the approver would not see', () => {
  it('is refused for a step', async () => {
    const cases: [string, unknown[], string?][] = [
      ['id, cents = 900', ['a'], 'cents'],
      ['id = Math.max(1, 2), cents = 900', ['a', undefined], 'cents'],
      ['{ id, "sum": { cents: amount = 900 } }', [{ id: 'a', sum: {} }], 'sum.cents'],
      ['id, cents = 900, db = 1', ['a', 1]],
      ['{ id = [1, { a: 1 == 2 }], db = 1, note }, more', [{ id: 'a' }]],
    ]
    for (const [parameters, args, missing] of cases) {
      const fn = runInThisContext(`(${parameters}) => { const a = 1 }`) as (...args: unknown[]) => void
      const call = run(() => step('any', fn, { approve: { when: false }, ignore: [2, 'db'] })(...args))
      await (missing ? assert.rejects(call, new RegExp(`leaves out "${missing}"`)) : call)
    }
  })

  it('is refused for a tool', async () => {
    for (const given of [{}, { cents: 1, fees: [{}] }]) {
      await assert.rejects(
        run(() => plain.options({ approve: { when: false } })(given)),
        /leaves out/,
      )
      await assert.rejects(
        run(() => ruled(given)),
        /leaves out/,
      )
      const byName = await start((ctx) => ctx.call('ruled', given))
      if (!given.cents) await node.approve(byName)
      await assert.rejects(byName.result(), /required/)
    }
    assert.equal(await run(() => ruled({ cents: 1 })), 'paid')
  })
})

it('does not call an awaited call unawaited if the step around it times out', async () => {
  const lost = step('lost', () => assert.fail('500'), { reconcile: 'ask' })
  let hasEnded = false
  const handle = await start(async (ctx) => {
    const busy = ctx.run('busy', () => until(() => hasEnded))
    await caught(ctx.run('around', () => lost(), { timeout: 300, retry: 1 }))
    await ctx.run('note', () => (hasEnded = true))
    await busy
  })
  await until(() => hasEnded)
  assert.doesNotMatch(String(await warningsOf(client, handle)), /unawaited/)
})

it('keeps the name CallFailed for a wait that expires', async () => {
  const seen = await run(async (ctx) => {
    const errors = [ctx.approve('Pay?', { timeout: 0 }), ctx.signal('paid', { timeout: 0 })].map(caught)
    return (await Promise.all(errors)).map((error) => error instanceof Expired && error.name)
  })
  assert.deepEqual(seen, ['CallFailed', 'CallFailed'])
})
