// Workflows as people write them, for what `step` promises: the twin of sdks/tests/workflows/apps/written.py.

import { AsyncResource } from 'node:async_hooks'
import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { current, step } from 'crane-runtime'
import { z } from 'zod'
import { isOpen, worker, write } from './world.js'

function effect(target: string, text: string): string {
  write(current().runId, { target, text, key: current().key })
  return `${target}:${text}`
}

async function refusal(call: () => Promise<unknown>): Promise<string> {
  try {
    return `no error, but ${await call()}`
  } catch (error) {
    return `${(error as Error).name}: ${(error as Error).message}`
  }
}

class Shop {
  connection = randomUUID()
  declare sell: (item: string, client: unknown) => Promise<string>
}
Shop.prototype.sell = step(
  'sell',
  function (this: Shop, item: string, client: unknown) {
    void client
    return this.connection && effect('sell', item)
  },
  {
    idempotent: false,
    ignore: [1],
  },
)

/** What a framework passes to a tool. */
class Session {
  request = new AbortController()
  constructor(readonly toolCallId: string) {}
}

const serve = step('serve', (_order: string, session: Session) => effect('serve', session.toolCallId))
const echo = step('echo', (value: unknown) => effect('echo', JSON.stringify(value)))
const double = step('double', (number: number) => number * 2)
const charge = step('charge', (cents: number) => cents, { idempotent: false })
const withoutContext = AsyncResource.bind((call: () => unknown) => call())

worker.workflow('written_identity', {
  async run(_, ctx) {
    const sold = await new Shop().sell('tea', randomUUID())
    await echo(isOpen(ctx.runId, 'edited') ? { b: 2, a: 1 } : { a: 1, b: 2 })
    const served = await serve('tea', new Session('call-1'))
    await ctx.signal('go')
    return [sold, served]
  },
})

worker.workflow('written_refusals', {
  async run() {
    const closure = (text: string) => step('greet', () => sleep(10, text))
    return {
      argument: await refusal(async () => echo(() => {})),
      self: await refusal(async () => [await new Shop().sell('tea', null), await new Shop().sell('tea', null)]),
      closures: await refusal(async () => Promise.all([closure('one')(), closure('two')()])),
      result: await refusal(step('untyped', () => new Response())),
    }
  },
})

worker.workflow('written_results', {
  async run(_, ctx) {
    class Unbuildable extends Error {}
    const original = { day: new Date('2027-01-31') }
    const buy = step('buy', () => original, { output: z.object({ day: z.coerce.date() }) })
    const raise = (how: string) =>
      Promise.reject(how === 'known' ? new RangeError('no such day') : new Unbuildable('lost'))
    const fail = step('fail', raise, { retry: { max_attempts: 1 } })
    const { day } = await buy()
    const seen = {
      is_rebuilt: day !== original.day && day.getTime() === original.day.getTime(),
      known: await refusal(() => fail('known')),
      unknown: await refusal(() => fail('unknown')),
    }
    write(ctx.runId, { note: JSON.stringify(seen) })
    await ctx.signal('go')
    return seen
  },
})

worker.workflow('written_context', {
  async run(_, ctx) {
    const inner = step('inner', () => current().key)
    const outer = step('outer', async () => [current().key, await inner()])
    return { run_id: current().runId, labels: ctx.labels, keys: await outer() }
  },
})

worker.workflow('written_outside', {
  run: async () => ({
    repeatable: await withoutContext(() => double(2)),
    at_most_once: await refusal(async () => withoutContext(() => charge(5))),
    function: await withoutContext(() => charge.function(6)),
    with_context: await new Promise((resolve) => setTimeout(() => resolve(charge(7)))),
  }),
})

worker.workflow('written_forgotten', {
  async run(_, ctx) {
    void ctx.approve('Send it?')
    return echo('sent')
  },
})

await worker.run()
