// A schema transforms a result or a state twice, or drops a field of a state, only with a warning.

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { type Flow, step } from 'crane-runtime'
import { z } from 'zod'
import { prepare } from './flows.js'
import { warningsOf, watching } from './warned.js'

type Turn = (ctx: Pick<Flow, 'state' | 'setState'>) => unknown

const cents = z.number().transform((euros) => euros * 100)
const price = z.object({ amount: cents })
const offer = z.object({
  prices: z.array(price.readonly()),
  tags: z.array(z.string()).overwrite((tags) => [...tags, 'checked']),
  until: z.date().transform((date) => new Date(Number(date) + 1)),
})
const raw = () => ({ prices: [{ amount: 5 }], tags: [], until: new Date(0) })

const { worker, serve, start } = prepare()
const quotes: Record<string, (input: Record<string, never>) => Promise<unknown>> = {
  step: step('quote', raw, { output: offer }),
  workflow: worker.workflow('quote_flow', { output: offer, run: raw }),
}
const tool = worker.tool('quote_tool', { input: z.object({}), output: price, run: () => ({ amount: 5 }) })
const turns: Turn[] = []
const chat = worker.workflow('chat', {
  input: z.object({ key: z.string(), index: z.int() }),
  thread: { key: '${input.key}' },
  run: ({ index }, ctx) => turns[index]!(ctx),
})
const { client } = await serve({ replay: true })
const watch = watching(client, start)
let threads = 0

/** Runs a turn in a new thread with this state. Returns the thread, its next state and the turn's warnings. */
async function afterTurn(state: unknown, turn: Turn) {
  const thread = chat.thread(String(++threads))
  await thread.setState(state)
  const run = await chat.start({ key: thread.key, index: turns.push(turn) - 1 })
  await run.result()
  return { thread, state: (await thread.get()).state, warnings: String(await warningsOf(client, run)) }
}

const through =
  (schema: z.ZodType): Turn =>
  (ctx) =>
    ctx.setState(ctx.state(null, schema))

describe('a transform counts once', { concurrency: true }, () => {
  for (const [kind, quote] of Object.entries(quotes)) {
    it(`for the result of a ${kind}`, async () => {
      assert.deepEqual(await watch(async () => assert.deepEqual(await quote({}), offer.parse(raw()))), [null])
    })
  }

  it('for an instance that a step has built itself', async () => {
    class Price {
      amount: number
      constructor(euros: number) {
        this.amount = euros * 100
      }
    }
    const built = z.object({ amount: z.number() }).transform(({ amount }) => new Price(amount))
    const quote = step('built', () => [new Price(5), { amount: 6 }], { output: z.array(built) })
    const check = async () => assert.deepEqual(await quote(), [new Price(5), new Price(6)])
    assert.deepEqual(await watch(check), [null])
    await check()
  })

  it('for an instance that the schema has not seen', async () => {
    class User {
      name = ' Ada '
    }
    const output = z.object({ name: z.string().trim() }).transform((read) => Object.assign(new User(), read))
    for (const schema of [output, output.refine(() => Promise.resolve(true))]) {
      const load = step('user', () => new User(), { output: schema })
      assert.deepEqual([await watch(async () => (await load()).name), (await load()).name], [['Ada'], 'Ada'])
    }
  })

  it('or gives a warning, for a tool', async () => {
    const seen = await watch(async () => (await tool({})).amount)
    assert.match(seen.join(' '), /^50000 changed_value: .* a second time at output\.amount/)
  })

  it('for a seeded state, with a warning for the turn that sets the converted one', async () => {
    const read = await afterTurn({ amount: 5 }, (ctx) => assert.equal(ctx.state({ amount: 0 }, price).amount, 500))
    assert.deepEqual([(await read.thread.get(price)).state, read.warnings], [{ amount: 500 }, ''])
    const { state, warnings } = await afterTurn({ amount: 5 }, through(price))
    assert.deepEqual(state, { amount: 500 })
    assert.match(warnings, /^changed_value: .* state\.amount again in every turn/)
  })

  it('for a view of a state with other fields', async () => {
    const view = z.object({ amount: z.int(), fee: z.int() }).transform(({ amount, fee }) => ({ amount: amount + fee }))
    const { thread } = await afterTurn({ amount: 5, fee: 1 }, () => {})
    assert.deepEqual((await thread.get(view)).state, { amount: 6 })
  })

  it('and still brings an older state up to date', async () => {
    const schema = z
      .object({ version: z.int(), amount: z.int() })
      .transform((old) => (old.version === 1 ? { version: 2, amount: old.amount * 100 } : old))
    const { state, warnings } = await afterTurn({ version: 1, amount: 5 }, through(schema))
    assert.deepEqual([state, warnings], [{ version: 2, amount: 500 }, ''])
  })
})

describe('the fields of newer code', { concurrency: true }, () => {
  const newer = { hasBonus: true, orders: [{ id: 1, refunded: true }, { id: 2 }] }
  const older = z.object({ orders: z.array(z.object({ id: z.int() })) })

  it('are named when a turn erases them, and not carried over', async () => {
    const { state, warnings } = await afterTurn(newer, through(older))
    assert.match(warnings, /^dropped_fields: .* state\.hasBonus, state\.orders\[\]\.refunded, .*z\.looseObject/)
    assert.deepEqual(state, older.parse(newer))
  })

  it('stay with their items if the advice is followed', async () => {
    const { state, warnings } = await afterTurn(newer, (ctx) => {
      const account = ctx.state({ orders: [] }, z.looseObject({ orders: z.array(z.looseObject({ id: z.int() })) }))
      account.orders.shift()
      ctx.setState(account)
    })
    assert.deepEqual([state, warnings], [{ hasBonus: true, orders: [{ id: 2 }] }, ''])
  })

  it('give no warning if the turn clears the state', async () => {
    assert.equal((await afterTurn(newer, (ctx) => (ctx.state(newer, older), ctx.setState(null)))).warnings, '')
  })

  it('give no warning if their items only move', async () => {
    const moved = { ...newer, orders: [...newer.orders].reverse() }
    assert.equal((await afterTurn(newer, (ctx) => (ctx.state(newer, older), ctx.setState(moved)))).warnings, '')
  })

  it('give no warning if the turn only reads, or sets them', async () => {
    const read: Turn = (ctx) => ctx.state({ orders: [] }, older)
    assert.equal((await afterTurn(newer, read)).warnings, '')
    assert.equal((await afterTurn(newer, (ctx) => (read(ctx), ctx.setState(ctx.state())))).warnings, '')
  })
})
