// A function gets its signals one at a time, the oldest first, and one that it has not read is not consumed.

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { type Flow, step, Transient } from 'crane-runtime'
import { z } from 'zod'
import { caught, prepare } from './flows.js'
import { open, pass, passage, unlock } from './gates.js'

const text = z.string()
const note = step('note', (value: unknown) => value)

// Both servers start before the first test, since the runner cleans up as soon as it has none left.
const modes = [false, true].map((replay) => ({ replay, ...prepare() }))
await Promise.all(modes.map(({ serve, replay }) => serve({ replay })))

for (const { replay, start } of modes) {
  let runs = 0

  /** Runs a function once its run has these signals. Each is `NAME DATA`, and the data is the name by default. */
  async function given(signals: string[], fn: (ctx: Flow, own: string) => unknown): Promise<unknown> {
    const own = `${replay} ${runs++}`
    const run = await start(async (ctx) => (await pass(own), fn(ctx, own)))
    for (const [name, data = name] of signals.map((one) => one.split(' '))) await run.signal(name!, data)
    open(own)
    return run.result()
  }

  describe(
    replay ? 'signals, with a replay after each call' : 'signals',
    { concurrency: true, timeout: 120_000 },
    () => {
      it('all reach a loop around ctx.race, in their order', async () => {
        const got = await given(['add a1', 'remove r1', 'add a2', 'remove r2', 'end'], async (ctx) => {
          const all: string[] = []
          while (all.at(-1) !== 'end') {
            all.push(await ctx.race([ctx.signal('end', text), ctx.signal('add', text), ctx.signal('remove', text)]))
          }
          return all
        })
        assert.deepEqual(got, ['a1', 'r1', 'a2', 'r2', 'end'])
      })

      it('win a race by their age, and the loser stays for the next wait', async () => {
        const got = await given(['withdraw', 'confirm'], async (ctx) => [
          await ctx.race([ctx.signal('confirm'), ctx.signal('withdraw')]),
          await ctx.signal('confirm', { timeout: 0, default: 'lost' }),
        ])
        assert.deepEqual(got, ['withdraw', 'confirm'])
      })

      it('fill a cart before its checkout, when a collector waits beside the function', async () => {
        const got = await given(['add 1', 'add 2', 'add 3', 'checkout'], async (ctx) => {
          const cart: unknown[] = []
          void (async () => {
            for (;;) cart.push(await ctx.signal('add'))
          })()
          await ctx.signal('checkout')
          return [...cart]
        })
        assert.deepEqual(got, ['1', '2', '3'])
      })

      it('reach a wait that has lost Promise.race or was shielded', async () => {
        const got = await given(['a', 'b', 'c'], async (ctx) => {
          const [b, c] = [ctx.signal('b'), ctx.signal('c')]
          return [await Promise.race([b, ctx.race([ctx.shield(c), ctx.signal('a')])]), await b, await c]
        })
        assert.deepEqual(got, ['a', 'b', 'c'])
      })

      it('are not taken by the waits of an inner race that has lost', async () => {
        const got = await given(['a', 'b'], async (ctx) => [
          await ctx.race([ctx.race([ctx.signal('b'), ctx.signal('c')]), ctx.signal('a')]),
          await ctx.signal('b', { timeout: 0, default: 'lost' }),
        ])
        assert.deepEqual(got, ['a', 'b'])
      })

      it('go back if their wait loses while the schema checks them', async () => {
        const got = await given(['slow', 'quick'], async (ctx, own) => {
          const slow = ctx.signal(
            'slow',
            text.refine(() => passage(`${own} checked`).then(() => true)),
          )
          const winner = await ctx.race([slow, ctx.signal('quick')])
          await unlock(`${own} checked`)
          const loser = await slow.catch((error: Error) => error.name)
          return note([winner, loser, await ctx.signal('slow', { timeout: 0, default: 'lost' })])
        })
        assert.deepEqual(got, ['quick', 'AbortError', 'slow'])
      })

      if (replay) return

      for (const isChecked of [false, true]) {
        it(`are ${isChecked ? 'consumed after' : 'left over during'} their check when the run is cancelled`, async () => {
          const own = `${runs++}`
          const check = () => (open(`${own} checking`), passage(`${own} checked`).then(() => true))
          const run = await start(async (ctx) => {
            const wait = ctx.signal('slow', text.refine(check), { background: true })
            await pass(`${own} checking`)
            if (isChecked) await Promise.all([wait, unlock(`${own} checked`)])
            await unlock(`${own} told`)
            await ctx.sleep('1h')
          })
          await run.signal('slow', 'data')
          await passage(`${own} told`)
          await run.cancel()
          await caught(run.result())
          assert.deepEqual({ ...(await run.get()).unused_signals }, isChecked ? {} : { slow: 1 })
        })
      }

      it('go back if the node has completed a wait that is dropped before its turn', async () => {
        const got = await given(['late'], async (ctx) => {
          const stop = new AbortController()
          const wait = ctx.signal('late', { signal: stop.signal }).catch(() => 'dropped')
          // The entry with the wait leaves first, and its answer cannot come before the abort.
          setImmediate(() => setImmediate(() => stop.abort()))
          return [await wait, await ctx.signal('late', { name: 'again', timeout: 0, default: 'lost' })]
        })
        assert.deepEqual(got, ['dropped', 'late'])
      })

      it('reach the next attempt of a step whose wait has ended unread', async () => {
        const got = await given(['once'], async (ctx) => [
          await ctx.run(
            'ask',
            async () => {
              const wait = ctx.signal('once', { background: true })
              if (ctx.attempt > 1) return wait
              await new Promise((resolve) => setImmediate(() => setImmediate(resolve)))
              throw new Transient('again')
            },
            { retry: { initial: 1 } },
          ),
          await ctx.signal('once', { timeout: 0, default: 'no second one' }),
        ])
        assert.deepEqual(got, ['once', 'no second one'])
      })

      it('may have any name', async () => {
        const names = [
          '3f2a1b9c-1111-4222-8333-444455556666',
          'order.paid',
          '.',
          '..',
          'a/b?c#d%2F',
          'a:b@c',
          'é'.repeat(127),
        ]
        assert.deepEqual(await given(names, (ctx) => Promise.all(names.map((name) => ctx.signal(name)))), names)
      })
    },
  )
}
