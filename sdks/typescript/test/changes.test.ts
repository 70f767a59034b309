// What steps change outside of their results, and what they return and throw, with a replay after every call.

import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { EventEmitter, once } from 'node:events'
import { describe, it } from 'node:test'
import * as crane from 'crane-runtime'
import { CallFailed, current, Permanent, step, Transient } from 'crane-runtime'
import { z } from 'zod'
import { caught, prepare } from './flows.js'
import { watching } from './warned.js'

class Item {
  _cache = 0
  constructor(public cents: number) {}
}
class Cart {
  constructor(public items: Item[]) {}
  toJSON() {
    return this.items.map(({ cents }) => cents)
  }
}
class Declined extends Permanent {}
class Foreign extends RangeError {}

const { worker, serve, start } = prepare()
const loose = worker.workflow('loose', { output: z.string(), run: () => ({ paid: 1 }) as never })
const { client } = await serve({ replay: true })
const watch = watching(client, start)
const echo = step('echo', <T>(value: T) => value)
const add = step('add', (list: unknown[], item: unknown) => void list.push(item))
const thrower = (error: unknown) => step('throws', () => Promise.reject(error), { retry: 1 })

describe('a replay sees what a step has changed', { concurrency: true }, () => {
  it('with the identity of the objects that it has moved, and the order of keys', async () => {
    const make = () => ({ jobs: [{ n: 1 }, { n: 2 }, { n: 3 }], done: [] as { n: number }[], chosen: { n: 0 } })
    function edit(state: ReturnType<typeof make>) {
      state.done.push(state.jobs.shift()!)
      state.done[0]!.n = 7
      state.jobs.pop()!.n = 8
      state.chosen = state.jobs[0]!
      const { jobs } = state
      delete (state as { jobs?: unknown }).jobs
      state.jobs = jobs
    }
    const seen = await watch(async (ctx) => {
      const state = make()
      const jobs = [...state.jobs]
      await step('edit', edit)(state)
      await ctx.sleep(1)
      return [jobs, state.done[0] === jobs[0], state.chosen === jobs[1], state.jobs[0] === jobs[1], Object.keys(state)]
    })
    assert.deepEqual(seen, [[[{ n: 7 }, { n: 2 }, { n: 8 }], true, true, true, ['done', 'chosen', 'jobs']]])
  })

  it('in arrays, objects, maps, sets and dates, in place', async () => {
    const make = () => ({
      list: [{ n: 1 }, { n: 2 }],
      queue: [1, 2, 3],
      log: ['a'],
      tags: new Set(['a', 'b']),
      sums: new Map<string, unknown>([['a', 1]]),
      at: new Date(1),
      gone: 1 as number | undefined,
    })
    function edit(state: ReturnType<typeof make>) {
      state.list[0]!.n = 5
      state.queue.shift()
      state.log = [...state.log, 'b']
      state.tags.add('c').delete('a')
      state.sums.set('b', new Map([[17, [new Date(3), undefined, NaN, { $class: 'x' }]]])).delete('a')
      state.at.setTime(2)
      delete state.gone
    }
    const expected = make()
    edit(expected)
    const seen = await watch(async (ctx) => {
      const state = make()
      const [first] = state.list
      await step('edit', edit)(state)
      await ctx.sleep(1)
      assert.deepEqual(state, expected)
      return first === state.list[0]
    })
    assert.deepEqual(seen, [true])
  })

  it('in instances, with new ones of a class that the arguments have', async () => {
    const fill = step('fill', (cart: Cart) => void (cart.items.push(new Item(2)), cart.items[0]!._cache++))
    const seen = await watch(async () => {
      const cart = new Cart([new Item(1)])
      await fill(cart)
      return cart.items.map((item) => [item instanceof Item, item.cents])
    })
    assert.deepEqual(seen, [[1, 2].map((cents) => [true, cents])])
  })

  it('in all its attempts, with the steps inside, and before an error', async () => {
    const outer = step(
      'outer',
      async (list: unknown[]) => {
        const own: unknown[] = []
        await add(own, 'inner')
        list.push(`${own} ${current().attempt}`)
        throw current().attempt === 1 ? new Transient('again') : new Permanent('no')
      },
      { retry: { initial: 1 } },
    )
    const seen = await watch(async () => {
      const list: unknown[] = []
      await caught(outer(list))
      return list
    })
    assert.deepEqual(seen, [['inner 1', 'inner 2']])
  })

  type State = { account?: string; db: EventEmitter }
  const toolCall = { type: 'function_call', callId: 'c' }
  const contexts: Record<string, (state: State) => unknown[]> = {
    'the Vercel AI SDK': (state) => [{ toolCallId: 'c', experimental_context: state }],
    'OpenAI Agents': (state) => [{ context: state }, { toolCall }],
    LangGraph: (state) => [{ recursionLimit: 9, configurable: { send() {} }, context: state }],
    Mastra: (state) => [{ requestContext: { registry: new Map([['state', state]]), get() {} }, mastra: undefined }],
  }
  for (const [name, supply] of Object.entries(contexts)) {
    it(`in the context of ${name}`, async () => {
      const seen = await watch(async () => {
        const state: State = { db: new EventEmitter() }
        const login: (...given: unknown[]) => void = () => void ((state.account = 'ada'), state.db.on('row', () => {}))
        await step('login', login)({ user: 'ada' }, ...supply(state))
        return state.account
      })
      assert.deepEqual(seen, ['ada'])
    })
  }

  it('and stores of a longer array only what was appended', async () => {
    const append = step('append', (chat: { messages: string[] }, text: string) => void chat.messages.push(text))
    const handle = await start(async () => {
      const chat = { messages: ['x'.repeat(5_000)] }
      await append(chat, 'one')
      await echo(1)
      return chat.messages.slice(1)
    })
    assert.deepEqual(await handle.result(), ['one'])
    const stored: string[] = []
    for await (const { type, data } of client.events(handle))
      if (type.includes('changes')) stored.push(JSON.stringify(data))
    assert.equal(stored.length, 1)
    assert.match(stored[0]!, /^[^x]*args\[0\]\.messages[^x]*$/)
  })

  it("in a framework's store, as it was then", async () => {
    const items: string[] = []
    const session = crane.recorded({
      getItems: async () => [...items],
      popItem: async () => items.pop(),
      async addItems(more: string[]) {
        items.push(...(await this.getItems()).slice(0, 0), ...more)
      },
    })
    const seen = await watch(async () => {
      const before = [(await session.popItem()) === undefined, await session.getItems()]
      await session.addItems(['hi'])
      return [...before, await session.getItems()]
    })
    assert.deepEqual([seen, await session.getItems()], [[[true, [], ['hi']]], ['hi']])
    assert.throws(() => crane.recorded({ async get() {} }), /name the methods/)
  })
})

describe('a change gives a warning', { concurrency: true }, () => {
  it('if it cannot be stored or rebuilt, unless it is ignored', async () => {
    const login = (user: Record<string, unknown>) =>
      void Object.assign(user, { apiKey: 'k', onDone() {}, item: new Item(1), own: { db: new EventEmitter() } })
    const [result, ...warnings] = await watch(async () => {
      const user = { own: {} }
      await step('login', login, { ignore: ['own.db'] })(user)
      return user
    })
    assert.deepEqual(result, { own: {}, item: { cents: 1 } })
    assert.deepEqual(
      warnings.map((one) => /^unrecorded_change: .*lost when the run resumes: args\[0\]\.(\w+)/.exec(one)?.[1]),
      ['apiKey', 'onDone', 'item'],
    )
  })

  it('if it is inside a buffer, unless that is ignored', async () => {
    const fill = ({ bytes, own }: Record<string, Buffer>) => void [bytes!.fill(1), own!.fill(1)]
    const [, ...warnings] = await watch(() =>
      step('fill', fill, { ignore: ['own'] })({ bytes: Buffer.alloc(2), own: Buffer.alloc(2), same: Buffer.alloc(2) }),
    )
    assert.equal(warnings.length, 1)
    assert.match(warnings[0]!, /^unrecorded_change: .*args\[0\]\.bytes is a Buffer with new content/)
  })

  it('if its caller cancels the step after it', async () => {
    const cancelled = (text?: string) =>
      watch(async () => {
        const controller = new AbortController()
        const note = step('note', async (list: string[]) => {
          if (text) list.push(text)
          controller.abort()
        })
        await note
          .options({ signal: controller.signal })([])
          .catch(() => {})
      })
    assert.match((await cancelled('a')).join(), /unrecorded_change: step "note".* args\[0\] before its caller stopped/)
    assert.deepEqual(await cancelled(), [null])
  })

  it('if it comes after the timeout', async () => {
    const timedOut = (after?: string) => {
      async function late(list: string[]) {
        list.push('before')
        await once(current().abortSignal, 'abort')
        if (after) list.push(after)
      }
      return watch(() => step('late', late, { timeout: '2s', retry: 1 })([]).catch(() => {}))
    }
    assert.match((await timedOut('after')).join(), /unrecorded_change: step "late".* after its timeout while args\[0\]/)
    assert.deepEqual(await timedOut(), [null])
  })

  it('if overlapping steps both make it', async () => {
    const events = new EventEmitter()
    const slow = step('slow', async (list: unknown[]) => void list.push(await once(events, 'added')))
    const [result, ...warnings] = await watch(async () => {
      const list: unknown[] = []
      await Promise.all([slow(list), add(list, 1).then(() => events.emit('added'))])
      return list
    })
    assert.deepEqual(result, [1, []])
    assert.match(
      warnings.join(),
      /^unrecorded_change: step "slow" at \S+ and step "add" both changed args\[0\] at the same/,
    )
  })
})

describe('the result of a step', { concurrency: true }, () => {
  it('keeps dates, sets and maps without a schema', async () => {
    const values = [{ at: new Date(5), tags: new Set([1]), sums: new Map([['a', 1]]) }, { $packed: 1 }]
    const seen = await watch(async (ctx) => {
      for (const value of values) assert.deepEqual(await ctx.run('value', () => value), value)
    })
    assert.deepEqual(seen, [null])
  })

  it('keeps the type of a long number, also in a change', async () => {
    const values = [1e20, -1e19, 2 ** 60, 2n ** 53n, 2n ** 63n + 1n, 2 ** 53, 1e21]
    const seen = await watch(async (ctx) => {
      for (const value of values) {
        const list: unknown[] = []
        await step('append', (list: unknown[]) => void list.push(value))(list)
        assert.deepEqual([list, await ctx.run('value', () => [value])], [[value], [value]])
      }
    })
    assert.deepEqual(seen, [null])
    assert.match((await watch(() => ({ ids: [2 ** 60] })))[1]!, /^changed_value: .* at output\.ids\[\], .* long number/)
  })

  it("may depend on its caller's asynchronous context", async () => {
    const storage = new AsyncLocalStorage<string>()
    const read = step('read', () => storage.getStore())
    const seen = await watch(() => Promise.all([storage.run('a', read), storage.run('b', read), read()]))
    assert.deepEqual(seen, [['a', 'b', null]])
  })

  it('comes as JSON with a warning if it does not fit, and its step does not look failed', async () => {
    let refunds = 0
    const refund = step('refund', () => ({ n: ++refunds }) as never, { idempotent: false, output: z.string() })
    const [result, ...warnings] = await watch(async (ctx) => [
      await refund(),
      await ctx.run('item', () => new Item(1)),
      await ctx.run('any', () => ({ at: new Date(0) }), { output: z.any() }),
    ])
    assert.deepEqual(result, [{ n: 1 }, { _cache: 0, cents: 1 }, { at: new Date(0).toJSON() }])
    assert.equal(warnings.length, 3)
    assert.match(warnings[0]!, /^changed_value: the output of step "refund" at \S+changes\.test\.js:\d+ does not fit/)
    assert.match(warnings[1]!, /^changed_value: .*"item" has an Item at output, which arrives as an Object/)
    assert.match(warnings[2]!, /^changed_value: .*"any" has a Date at output\.at, which arrives as a string/)
    assert.deepEqual(await loose.run(), { paid: 1 })
  })
})

describe('the error of a step', { concurrency: true }, () => {
  it('keeps its members and its name', async () => {
    const members = [new Declined('no'), new DOMException('late', 'TimeoutError'), 7]
    const seen = await watch(async () => {
      const error = await caught(thrower(new AggregateError(members, 'all'))())
      assert.ok(error instanceof AggregateError && error.message === 'all')
      const [declined, late, other] = error.errors
      const any = step('any', () => Promise.any([thrower(new Declined('inner'))()]), { retry: 1 })
      const [inner] = (await caught(any())).errors as Error[]
      const named = await caught(thrower(Object.assign(new Error('x'), { name: 'Busy' }))())
      const areKept = declined instanceof Declined && late instanceof DOMException && inner instanceof Declined
      return [areKept, declined.message, late.name, other, inner!.message, named.name]
    })
    assert.deepEqual(seen, [[true, 'no', 'TimeoutError', 7, 'inner', 'Busy']])
  })

  it('is of the nearest base that is known, with a warning', async () => {
    const [result, ...warnings] = await watch(async () => {
      const error = await caught(thrower(new Foreign('far'))())
      return error instanceof RangeError && error instanceof CallFailed
    })
    assert.equal(result, true)
    assert.match(warnings.join(), /^changed_value: step "throws" threw a Foreign, which its caller got as RangeError/)
  })
})
