// What happens to a call that loses `ctx.race`, or whose option `signal` is aborted.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { describe, it } from 'node:test'
import { current, type Flow, step, transaction, Transient, Worker } from 'crane-runtime'
import { z } from 'zod'
import { caught, prepare, until } from './flows.js'
import { isOpen, open, pass, passage, unlock } from './gates.js'
import { startSpy } from './spy.js'

const input = z.object({ id: z.string() })
type Input = z.infer<typeof input>

/** A child is a run of its own, and hears of its drop a moment after its parent. These wait for that. */
const DROPPED_CHILDREN = ['child', 'both']

const refund = step('refund', ({ id }: Input) => open(`${id} refunded`))
const charge = step(
  'charge',
  async ({ id }: Input) => {
    open(`${id} begun`)
    await passage(`${id} may end`)
    if (DROPPED_CHILDREN.includes(id)) await orderToStop(current().runId)
    open(current().abortSignal.aborted ? `${id} aborted` : `${id} charged`)
    return 'charged'
  },
  { undo: refund },
)
const ship = step('ship', ({ id }: Input) => open(`${id} shipped`))
const checkout = { input, run: async (order: Input) => (await charge(order), ship(order)) }

async function untilAborted({ id }: Input, signal: AbortSignal): Promise<void> {
  open(`${id} begun`)
  await once(signal, 'abort')
  open(`${id} aborted`)
}
const search = step('search', (order: Input) => untilAborted(order, current().abortSignal), { interruptible: true })

const { worker, serve, run, start } = prepare()
const order = worker.workflow('order', checkout)
const idle = worker.workflow('idle', { run: (_, ctx) => ctx.signal('wake') })
const follow = worker.workflow('follow', {
  input,
  run: async ({ id }) => Promise.all([(await idle.handle(id)).result(), unlock(`${id} begun`)]),
})
const crawl = worker.tool('crawl', { input, interruptible: true, run: (one, { signal }) => untilAborted(one, signal) })
const { node, client } = await serve()
const options = { concurrency: true, timeout: 120_000 }

async function orderToStop(runId: string): Promise<void> {
  for await (const { type, data } of client.events(runId)) {
    if (type === 'parent_ordered' && (data as { command?: string }).command === 'stop') return
  }
}

/** Lets a call lose a race once it has begun, and then lets its step end. */
async function lose(ctx: Flow, id: string, call: Promise<unknown>): Promise<void> {
  await ctx.race([call, pass(`${id} begun`)])
  await unlock(`${id} may end`)
}

/** Aborts the option `signal` of a call once it has begun, and then lets its step end. */
async function abort(id: string, call: (signal: AbortSignal) => Promise<unknown>): Promise<void> {
  const stop = new AbortController()
  await Promise.allSettled([call(stop.signal), pass(`${id} begun`).then(() => stop.abort())])
  await unlock(`${id} may end`)
}

function seen(id: string): string[] {
  return ['aborted', 'charged', 'shipped', 'refunded'].filter((event) => isOpen(`${id} ${event}`))
}

describe('the loser of ctx.race', options, () => {
  it('finishes its running step and begins no other, if it is an inner workflow', async () => {
    await run(async (ctx) => {
      await lose(ctx, 'inner', order({ id: 'inner' }))
      const hasEnded = ({ id, status }: { id: string; status: string }) => id === 'any.order.1' && status !== 'running'
      await ctx.run('outlast', () => until(async () => (await client.get(ctx.runId)).execution_log.some(hasEnded)))
    })
    assert.deepEqual(seen('inner'), ['charged'])
  })

  it('also undoes its steps, if it is a child', async () => {
    await run((ctx) => lose(ctx, 'child', order.options({ child: true })({ id: 'child' })))
    await passage('child refunded')
    assert.deepEqual(seen('child'), ['charged', 'refunded'])
  })

  it('goes on behind ctx.shield', async () => {
    await run(async (ctx) => {
      const call = order({ id: 'shielded' })
      await lose(ctx, 'shielded', ctx.shield(call))
      await call
    })
    assert.deepEqual(seen('shielded'), ['charged', 'shipped'])
  })

  it('runs to its end, if it is a step', async () => {
    await run((ctx) => lose(ctx, 'step', charge({ id: 'step' })))
    assert.deepEqual(seen('step'), ['charged'])
  })

  it('makes no further call, if it is a step with calls', async () => {
    await run((ctx) =>
      lose(
        ctx,
        'outer',
        ctx.run('outer', () => checkout.run({ id: 'outer' })),
      ),
    )
    assert.deepEqual(seen('outer'), ['charged'])
  })

  for (const [what, inside] of Object.entries({
    signal: (ctx: Flow) => ctx.signal('never'),
    approval: () => ship.options({ approve: true })({ id: 'approval' }),
  })) {
    it(`ends, if it is a step that runs at most once and waits for a ${what}`, async () => {
      const body = (ctx: Flow) => Promise.all([inside(ctx), unlock(`${what} begun`)])
      const flow = (ctx: Flow) =>
        lose(
          ctx,
          what,
          ctx.run('outer', () => body(ctx), { idempotent: false }),
        )
      assert.equal(await run((ctx) => flow(ctx).then(() => 'ended')), 'ended')
    })
  }

  for (const [id, call] of Object.entries({ search, crawl })) {
    it(`is told to stop, if it is interruptible like ${id}`, async () => {
      await run(async (ctx) => (await lose(ctx, id, call({ id })), pass(`${id} aborted`)))
      assert.deepEqual(seen(id), ['aborted'])
    })
  }

  it('continues, if the next attempt of its step asks for it', async () => {
    const body = async (ctx: Flow) => {
      const call = order({ id: 'again' })
      if (isOpen('again may end')) return call
      await ctx.race([call, pass('again begun')])
      open('again may end')
      throw new Transient('too slow', { retryAfter: 10 })
    }
    await run((ctx) => ctx.run('outer', () => body(ctx)))
    assert.deepEqual(seen('again'), ['charged', 'shipped'])
  })

  it('leaves the run alone whose result it has waited for', async () => {
    const other = await idle.start()
    const id = other.runId
    await run(async (ctx) => lose(ctx, id, follow({ id })))
    await run(async (ctx) => ctx.race([(await idle.handle(id)).result(), ctx.sleep(1)]))
    await other.signal('wake', 'awake')
    assert.equal(await other.result(), 'awake')
  })
})

describe('the option signal', options, () => {
  it('lets a child that has begun go on', async () => {
    await run(async () => {
      await abort('released', (signal) => order.options({ child: true, signal })({ id: 'released' }))
      await pass('released shipped')
    })
    assert.deepEqual(seen('released'), ['charged', 'shipped'])
  })

  it('drops an interruptible child', async () => {
    await run(() =>
      abort('both', (signal) => order.options({ child: true, signal, interruptible: true })({ id: 'both' })),
    )
    await passage('both refunded')
    assert.deepEqual(seen('both'), ['charged', 'refunded'])
  })

  it('interrupts an interruptible step', async () => {
    await run(() => abort('stopped', (signal) => search.options({ signal })({ id: 'stopped' })))
    assert.deepEqual(seen('stopped'), ['aborted'])
  })
})

describe('a call that is not dropped', options, () => {
  it('is a child that has lost Promise.race when the function returns', async () => {
    const parent = await start(() => Promise.race([order.options({ child: true })({ id: 'left' }), pass('left begun')]))
    await passage('left begun')
    open('left may end')
    await parent.result()
    await passage('left shipped')
    assert.deepEqual(seen('left'), ['charged', 'shipped'])
  })

  /** Runs a function in a worker whose entries have been rewritten. */
  async function behindSpy(name: string, fn: (ctx: Flow) => unknown, hooks: Parameters<typeof startSpy>[1]) {
    const own = new Worker({ server: await startSpy(node, hooks), log: () => {} })
    const flow = own.workflow(name, { run: (_, ctx) => fn(ctx) })
    const service = await own.running()
    try {
      return await flow.run()
    } finally {
      await service.stop()
    }
  }

  it('is a child that an earlier release has started', async () => {
    const fn = async (ctx: Flow) => {
      await lose(ctx, 'older', ctx.workflow('order', { id: 'older' }, { child: true }))
      await pass('older shipped')
    }
    const onRequest = (_: unknown, body: string) => (body.includes('"drop"') ? body : body.replaceAll(',"rules":3', ''))
    await behindSpy('older', fn, { onRequest })
    assert.deepEqual(seen('older'), ['charged', 'shipped'])
  })

  it('is any call on a node of an earlier release, which gets none of the new members and options', async () => {
    const entries: string[] = []
    const fn = async (ctx: Flow) => {
      await ctx.race([ctx.signal('never'), ctx.sleep(1)])
      const calls = [search({ id: 'old' }), ship.options({ cleanUp: refund })({ id: 'old' })]
      return Promise.all(calls.map(async (call) => (await caught(call)).message))
    }
    const messages = await behindSpy('old', fn, {
      onRequest: ({ url }, body) => void (url!.endsWith('/work/calls') && entries.push(body)),
      onAnswer: (body) => body.replaceAll('"drop"', '"other"'),
    })
    assert.match(String(messages), /option interruptible, .* upgrade the node.*option cleanUp, .* upgrade the node/)
    assert.match(String(entries), /"cancel"/)
    assert.doesNotMatch(String(entries), /"rules":3|"version":3|"drop"|"blocked"/)
  })
})

it('refuses to make a call interruptible that must not be left halfway', async () => {
  const refusal = /cannot be interruptible/
  const database = { dialect: 'sqlite', transaction: async () => {}, query: async () => [] } as const
  assert.throws(() => step('pay', () => {}, { idempotent: false, interruptible: true }), refusal)
  assert.throws(() => step('pay', () => {}, { reconcile: 'ask' }).options({ interruptible: true }), refusal)
  assert.throws(() => transaction('book', database, () => {}).options({ interruptible: true }), refusal)
  assert.throws(() => worker.tool('pay', { input, idempotent: false, interruptible: true, run() {} }), refusal)
  const call = () => crawl.options({ delivery: 'at_most_once' })({ id: 'refused' })
  assert.match(await run(async () => (await caught(call())).message), refusal)
})

it('takes only an AbortSignal as signal', async () => {
  const wrong = { signal: new AbortController() as never }
  const message = await run(async (ctx) => (await caught(ctx.sleep('1s', wrong))).message)
  assert.match(message, /invalid signal .*AbortController.* of wait "sleep"; use an AbortSignal/)
})

it('takes only a boolean as interruptible', async () => {
  const [wrong, refusal] = [{ interruptible: 'no' as never }, /invalid interruptible 'no' of .*; use true or false/]
  assert.throws(() => step('look', () => {}, wrong), refusal)
  assert.throws(() => worker.tool('look', { input, ...wrong, run() {} }), refusal)
  for (const callee of [search, crawl, order]) assert.throws(() => callee.options(wrong), refusal)
  assert.match(await run(async (ctx) => (await caught(ctx.call('crawl', { id: 'no' }, wrong))).message), refusal)
})

it('forgets the earlier rounds of a race that takes the previous one', async () => {
  const reads = await run(async (ctx) => {
    let count = 0
    const entrants = Object.defineProperty<unknown[]>([], 0, { get: () => count++ })
    let latest = ctx.race(entrants)
    await (latest = ctx.race([latest]))
    const before = count
    await ctx.race([latest])
    return count - before
  })
  assert.equal(reads, 0)
})

it('says what ctx.race and ctx.shield take', async () => {
  const [raced, shielded, plain] = await run(async (ctx) => [
    (await caught(ctx.race(Promise.resolve() as never))).message,
    (await caught(ctx.shield(ship))).message,
    await ctx.race([ctx.race([]), ctx.race(new Set(['plain']) as never)]),
  ])
  assert.match(String(raced), /use one array/)
  assert.match(String(shielded), /cannot shield a function/)
  assert.equal(plain, 'plain')
})
