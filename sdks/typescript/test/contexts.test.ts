// What steps change in objects without a JSON form: in any framework's context, in `this`, and in ignored arguments.

import assert from 'node:assert/strict'
import { EventEmitter, once } from 'node:events'
import { describe, it } from 'node:test'
import { type RunRef, step } from 'crane-runtime'
import { caught, prepare } from './flows.js'
import { installed } from './installed.js'
import { warningsOf, watching } from './warned.js'

type Invoke = <A extends unknown[], R>(tool: (...args: A) => R, ...args: A) => R
const invoke = await installed<Invoke>('agents', 'export default (tool, ...args) => tool(...args)')
const { serve, start } = prepare()
const { client } = await serve({ replay: true })
const watch = watching(client, start)

class Store {
  _values: Record<string, string> = {}
  get(key: string): string | undefined {
    return this._values[key]
  }
  set(key: string, value: string): void {
    this._values = { ...this._values, [key]: value }
  }
}

class Agent {
  store = new Store()
  account = 'DEFAULT'
  _turns = 0
  readonly #notes: string[] = []
  get notes(): string[] {
    return this.#notes
  }
  get costly(): never {
    throw new Error('a getter was called')
  }
}

const newContext = (agent = new Agent()) => ({
  agent,
  state: {} as Record<string, string>,
  values: new Map<string, string>(),
  emit() {},
})
type Context = ReturnType<typeof newContext>

function lookUp(_: object, { agent, state, values }: Context): void {
  state.account = agent.account = 'acct-7'
  values.set('account', 'acct-7')
  agent.store.set('account', 'acct-7')
  agent.notes.push('acct-7')
}

function accountsIn({ agent, state, values }: Context): unknown[] {
  return [state.account, values.get('account'), agent.account, agent.store.get('account'), ...agent.notes]
}

async function storedOf(run: RunRef): Promise<string> {
  let stored = ''
  for await (const event of client.events(run)) stored += JSON.stringify(event)
  return stored
}

describe('the context of an unknown framework', { concurrency: true }, () => {
  for (const more of [{}, { toolCallId: 'c' }]) {
    it(`needs no \`ignore\`, and has its changes in a replay, with ${JSON.stringify(more)}`, async () => {
      const seen = await watch(async () => {
        const context = { ...newContext(), ...more }
        await invoke(step('lookUp', lookUp), {}, context)
        return accountsIn(context)
      })
      assert.deepEqual(seen, [Array(5).fill('acct-7')])
    })
  }

  it("is neither what the user's code passes, nor the only argument", async () => {
    const any = step('any', (...args: unknown[]) => args.length)
    const [result] = await watch(async () => [
      (await caught(any({}, newContext()))).message,
      (await caught(invoke(any, newContext()))).message,
    ])
    for (const message of result as string[]) assert.match(message, /has no JSON form/)
  })

  it('continues a run that was recorded with `ignore`', async () => {
    let [passes, calls] = [0, 0]
    const count: (...args: unknown[]) => number = () => ++calls
    const seen = await watch(() => invoke(step('count', count, { ignore: passes++ ? [] : [1] }), {}, newContext()))
    assert.deepEqual([seen, passes], [[1], 2])
  })

  it('stays in the input if `ignore` gives it a JSON form', async () => {
    const any = step('any', (...args: unknown[]) => args.length, { ignore: ['emit'] })
    const run = await start(() => invoke(any, 1, { user: 'ada', emit() {} }))
    await run.result()
    assert.deepEqual(await client.input(run, 'any.any.1'), { args: [1, { user: 'ada' }] })
  })

  it("leaves out the framework's own objects behind a container: distant ones, and those of other runs", async () => {
    class Part {
      spans: string[] = []
      constructor(readonly inner?: Part) {}
    }
    const engine = new Part(new Part(new Part()))
    for (const { spans } of [engine.inner!.inner!, engine]) {
      const trace: (...args: unknown[]) => number = () => spans.push('a span')
      const run = await start(() => invoke(step('trace', trace), {}, { system: new Map([['engine', engine]]) }))
      await run.result()
      assert.doesNotMatch(await storedOf(run), /a span|unrecorded_change/)
    }
  })

  it('stores no ignored path, and nothing of an object that another run uses', async () => {
    const shared = new Agent()
    const ignoring = (...ignore: string[]) => step('lookUp', lookUp, { ignore: ['state.account', 'values', ...ignore] })
    await watch(() => invoke(ignoring(), {}, newContext(shared)))
    const inFramework = () => shared.notes.push('acct-7')
    const indirect: (...args: unknown[]) => number = () => inFramework()
    for (const run of [
      await start(() => invoke(ignoring('agent'), {}, newContext())),
      await start(() => invoke(ignoring('agent'), {}, newContext(shared))),
      await start(() => invoke(step('indirect', indirect), {}, newContext(shared))),
    ]) {
      await run.result()
      assert.doesNotMatch(await storedOf(run), /acct-7|unrecorded_change/)
    }
    const run = await start(() => invoke(ignoring(), {}, newContext(shared)))
    await run.result()
    assert.doesNotMatch(await storedOf(run), /acct-7/)
    assert.match(String(await warningsOf(client, run)), /^unrecorded_change: .* ctx\.agent, which other runs share/)
  })

  it('may have a member that refuses every look', async () => {
    const { proxy, revoke } = Proxy.revocable({}, {})
    revoke()
    const any = step('any', (...args: unknown[]) => args.length)
    assert.deepEqual(await watch(() => invoke(any, {}, { toolCallId: 'c', proxy })), [2])
  })
})

describe('a change that is not recorded', { concurrency: true }, () => {
  function assign(this: Agent): void {
    this.account += '-7'
  }

  it('gives a warning in an ignored argument, and is not stored', async () => {
    const run = await start(() => step('lookUp', lookUp, { ignore: [1] })({}, newContext()))
    await run.result()
    assert.match(String(await warningsOf(client, run)), /^unrecorded_change: .*args\[1\]\.agent\.account.* out of `ign/)
    assert.doesNotMatch(await storedOf(run), /acct-7/)
  })

  it('gives a warning in a long list and in a map', async () => {
    type Change = (list: unknown[], map: Map<number, 1>) => number
    const changes: Change[] = [(list) => list.push(1), (_, map) => map.set(1, 1).size]
    for (const change of changes) {
      const [, warning] = await watch(() => step('add', change, { ignore: [0, 1] })(Array(5_000).fill(0), new Map()))
      assert.match(String(warning), /^unrecorded_change: .* changed args\[\d\],/)
    }
  })

  it('gives a warning in `this`, with advice that ends it', async () => {
    const [, warning] = await watch(() => step('assign', assign).call(new Agent()))
    assert.match(String(warning), /^unrecorded_change: step "assign" changed this\.account, .*'this\.account' to `ig/)
    assert.deepEqual(await watch(() => step('assign', assign, { ignore: ['this.account'] }).call(new Agent())), [null])
  })

  it('gives none in a `this` that another run uses', async () => {
    const shared = new Agent()
    await watch(() => step('assign', assign).call(shared))
    assert.deepEqual(await watch(() => step('assign', assign).call(shared)), [null])
  })

  it('gives none if the workflow collects results in `this` while other steps run', async () => {
    class Crawler {
      pages: number[] = []
      events = new EventEmitter()
      first = once(this.events, 'page')
      fetch = step('fetch', async function (this: Crawler, page: number) {
        if (page) await this.first
        return page
      })
      keep = step('keep', function (this: Crawler, page: number) {
        this.add(page)
      })
      add(page: number): void {
        this.events.emit('page', this.pages.push(page))
      }
    }
    const both = (work: (crawler: Crawler, page: number) => Promise<unknown>) => async () => {
      const crawler = new Crawler()
      await Promise.all([1, 0].map((page) => work(crawler, page)))
    }
    assert.deepEqual(await watch(both(async (crawler, page) => crawler.add(await crawler.fetch(page)))), [null])
    assert.match(String(await watch(both((crawler, page) => crawler.keep(page)))), /changed this\.pages/)
  })

  it('lists the keys of a large ignored table only once', async () => {
    let listings = 0
    const table = new Proxy(Object.fromEntries(Array(5_000).fill(0).entries()), {
      ownKeys: (target) => (listings++, Reflect.ownKeys(target)),
    })
    const read = step('read', (key: number, from: Record<string, number>) => from[key], { ignore: [1] })
    assert.deepEqual([await watch(async () => [await read(1, table), await read(2, table)]), listings], [[[0, 0]], 1])
  })

  it('leaves an ignored proxy alone once that is revoked', async () => {
    const { proxy, revoke } = Proxy.revocable({}, {})
    const finish = step('finish', (...args: unknown[]) => (revoke(), args.length), { ignore: [0] })
    const seen = await watch(async () => [await finish({ proxy }), await finish({ proxy }), await finish(proxy)])
    assert.deepEqual(seen, [[1, 1, 1]])
  })

  it('gives none in clients, private fields, ignored paths, or data that is also an argument', async () => {
    function work(this: Agent, notes: string[], pool: { busy: number }, options: { cache: number[] }): void {
      Object.assign(this, { client: new EventEmitter(), _turns: 1 })
      notes.push('a')
      options.cache.push(++pool.busy)
    }
    const seen = await watch(async () => {
      const [agent, pool] = [new Agent(), Object.assign(new EventEmitter(), { busy: 0 })]
      await step('work', work, { ignore: [1, 2, 'cache'] }).call(agent, agent.notes, pool, { cache: [] })
      return agent.notes
    })
    assert.deepEqual(seen, [['a']])
  })
})
