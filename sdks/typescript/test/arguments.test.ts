// A step runs with the arguments that were recorded, and calls with odd input say what to do.

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { current, type Flow, step } from 'crane-runtime'
import { z } from 'zod'
import { caught, prepare } from './flows.js'
import { warningsOf, watching } from './warned.js'

for (const replay of [false, true]) {
  const { worker, serve, start } = prepare()
  const kind = worker.tool('kind', { input: z.object({ n: z.any() }), run: ({ n }) => [typeof n, 1e20] })
  const child = worker.workflow('child', { run: () => 1 })
  const parent = worker.workflow('parent', { run: () => child.options({ child: true })({}) })
  const listen = worker.workflow('listen', {
    input: z.object({ n: z.int() }),
    run: async ({ n }, ctx) => [n, await ctx.signal('a')],
  })
  const { client, waitOf } = await serve({ replay })
  const watch = watching(client, start)

  /** Runs a function, and approves its call once it has called `changed`. */
  async function approved(fn: (changed: () => Promise<unknown>, ctx: Flow) => unknown) {
    let hasChanged = false
    const changed = step('changed', () => (hasChanged = true))
    const run = await start((ctx) => fn(changed, ctx))
    while (!hasChanged) await sleep(20)
    await client.approve(run, (await waitOf(run, 'approval')).step)
    return [await run.result(), ...(await warningsOf(client, run))]
  }

  describe(`a step runs with the recorded arguments${replay ? ', in replays' : ''}`, { concurrency: true }, () => {
    type Order = { lines: { cents: number; note?: string }[]; log: unknown[]; tags: Set<string>; at: Date }
    const addFee = step('addFee', (order: Order) => {
      order.lines[0]!.cents++
      order.lines.push({ cents: 9000 })
      order.log.push('fee')
      order.tags.add('fee')
      order.at.setTime(1)
    })
    const pay = step(
      'pay',
      ({ lines, log, tags, at }: Order) => {
        lines[0]!.note = 'paid'
        log.push({ line: lines[0] })
        return [lines.reduce((sum, { cents }) => sum + cents, 0), tags.size, Number(at)]
      },
      { approve: true, idempotent: false },
    )

    for (const [who, change] of [
      ['a step', addFee],
      ['the caller', addFee.function],
    ] as const) {
      it(`after an approval during which ${who} has changed them, and hands its changes back`, async () => {
        const seen = await approved(async (changed, ctx) => {
          const line = { cents: 100 }
          const order: Order = { lines: [line], log: [], tags: new Set(), at: new Date(0) }
          const paying = pay(order)
          await change(order)
          await changed()
          const paid = await paying
          await ctx.sleep(1)
          return [paid, line, order.log[0], (order.log[1] as { line: unknown }).line === line]
        })
        assert.deepEqual(seen, [[[100, 0, 0], { cents: 101, note: 'paid' }, 'fee', true]])
      })
    }

    it('of `map`, whose array may change', async () => {
      const seen = await approved(async (changed) => {
        const orders = [{ cents: 1 }]
        const paying = orders.map(step('one', ({ cents }: { cents: number }) => cents, { approve: true }))
        orders.pop()!.cents++
        await changed()
        return Promise.all(paying)
      })
      assert.deepEqual(seen, [[1]])
    })

    it('or not at all', async () => {
      const [result, warning] = await approved(async (changed) => {
        const url = new URL('https://shown.example')
        const opening = step('open', (url: URL) => url.host, { approve: true })(url)
        url.host = 'other.example'
        await changed()
        return opening.catch((error: Error) => error.name)
      })
      assert.equal(result, 'Permanent')
      assert.match(String(warning), /^unrecorded_change: .* args\[0\] changed after the step was called/)
    })

    it('in a loop that reuses its object, also in a retry', async () => {
      const send = step(
        'send',
        ({ to }: { to: string }) => (current().attempt > 1 ? to : Promise.reject(new Error('once'))),
        { retry: { max_attempts: 2, initial: 10 } },
      )
      const seen = await watch(() => {
        const mail = { to: '' }
        return Promise.all(['a', 'b', 'c'].map((to) => send(Object.assign(mail, { to }))))
      })
      assert.deepEqual(seen, [['a', 'b', 'c']])
    })

    it('behind a cap, with the changes of the steps before it', async () => {
      const capped = step('capped', (state: { texts: string[]; last?: string }, text: string) =>
        state.texts.push((state.last = text)),
      )
      await client.putCap('capped', { on: 'capped', parallel: 1 })
      const [result, warning] = await watch(async () => {
        const state = { texts: [] }
        return [(await Promise.all(['a', 'b', 'c'].map((text) => capped(state, text)))).sort(), state.texts.sort()]
      })
      assert.deepEqual(result, [
        [1, 2, 3],
        ['a', 'b', 'c'],
      ])
      assert.equal(warning, undefined)
    })
  })

  describe(`a call${replay ? ', in replays,' : ''}`, { concurrency: true }, () => {
    it('about another run sends what was recorded', async () => {
      const seen = await watch(async () => {
        const data = { n: 1 }
        const starting = listen.start(data)
        data.n++
        const other = await starting
        const sending = other.signal('a', data)
        data.n++
        await sending
        return other.result()
      })
      assert.deepEqual(seen, [[1, { n: 2 }]])
    })

    it('keeps a number above 64 bits', async () => {
      assert.deepEqual(await watch(() => kind({ n: 1e20 })), [['number', 1e20]])
    })

    it('keeps the causes of its error', async () => {
      const cause = new RangeError('far', { cause: new SyntaxError('odd') })
      const fail = step('fail', () => Promise.reject(new TypeError('bad', { cause })), { retry: 1 })
      const seen = await watch(async () => {
        const inner = (await caught(fail())).cause as Error | undefined
        return [inner instanceof RangeError, String(inner?.cause)]
      })
      assert.deepEqual(seen, [[true, 'SyntaxError: odd']])
    })

    it('of a child run frees the place of its parent', async () => {
      await client.putCap('one', { on: ['parent', 'child'], parallel: 1 })
      const run = await parent.start({})
      assert.equal(await Promise.race([run.result(), sleep(30_000, 'stuck', { ref: false })]), 1)
    })

    it('refuses odd times with advice', async () => {
      const run = await start(async (ctx) => {
        const wait = async (timeout: unknown) => ctx.signal('a', z.int(), { timeout: timeout as number })
        await assert.rejects(wait(NaN), /use a finite number/)
        await assert.rejects(wait(new Date()), /for a deadline in a workflow/)
        return wait(Infinity)
      })
      await run.signal('a', 7)
      assert.equal(await run.result(), 7)
      await assert.rejects(async () => client.putCap('odd', { on: kind as never, parallel: 1 }), /use its name/)
    })
  })
}
