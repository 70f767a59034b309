// No run sees what another run has done to a default that is a constant.

import assert from 'node:assert/strict'
import { EventEmitter, once } from 'node:events'
import { it } from 'node:test'
import type { Flow } from 'crane-runtime'
import { z } from 'zod'
import { prepare } from './flows.js'
import { warningsOf } from './warned.js'

type Turn = (ctx: Pick<Flow, 'state' | 'setState'>) => unknown

const { worker, serve, run } = prepare()
const turns: Turn[] = []
const chat = worker.workflow('chat', {
  input: z.object({ key: z.string() }),
  thread: { key: '${input.key}' },
  run: ({ key }, ctx) => turns[Number(key)]!(ctx),
})
const { client } = await serve({ replay: true })

const start = (turn: Turn) => chat.start({ key: String(turns.push(turn) - 1) })
const inNewThread = async (turn: Turn) => (await start(turn)).result()

class Folder {
  names: string[] = []
}

class Safe {
  readonly #names: string[]
  constructor(names: string[] = []) {
    this.#names = names
  }
  add(name: string): void {
    this.#names.push(name)
  }
  toJSON(): string[] {
    return this.#names
  }
}

class Bound extends Folder {
  add = (name: string) => this.names.push(name)
}

/** A turn that adds a name to its state, and returns that as JSON. */
function adding(name: string, read: (ctx: Parameters<Turn>[0]) => Safe | Bound): Turn {
  return (ctx) => {
    const state = read(ctx)
    state.add(name)
    ctx.setState(JSON.stringify(state))
    return JSON.stringify(state)
  }
}

it('copies the initial state at every depth, with its classes', async () => {
  class Index extends Map<string, Folder> {}
  class Account {
    folders = [new Folder()]
    index = new Index([['first', this.folders[0]!]])
    tags = new Set<string>()
    since = new Date(5)
    bytes = Buffer.from('a')
    home = new URL('http://localhost/')
    self = this
  }
  const empty = Object.freeze(new Account())
  await inNewThread((ctx) => {
    const state = ctx.state(empty)
    assert.deepEqual(state, empty)
    assert.ok(state.self === state && state.index.get('first') === state.folders[0])
    state.folders[0]!.names.push('a')
    state.index.clear()
    state.tags.add('a')
    state.since.setTime(6)
    state.bytes.fill(0)
    state.home.pathname = '/a'
    ctx.setState(null)
  })
  assert.deepEqual(empty, new Account())
})

it('copies the defaults that a schema adds to an older state', async () => {
  const schema = z.array(z.object({ folder: z.object({ names: z.array(z.string()) }).default({ names: [] }) }))
  for (const name of 'ab') {
    const names = await inNewThread((ctx) => {
      ctx.setState([{}])
      const state = ctx.state([], schema)
      state[0]!.folder.names.push(name)
      ctx.setState(state)
      return state[0]!.folder.names
    })
    assert.deepEqual(names, [name])
  }
})

it('has private fields rebuilt by the schema, and takes a new instance as it is', async () => {
  const [empty, schema] = [new Safe(), z.array(z.string()).transform((names) => new Safe(names))]
  for (const name of 'ab') {
    assert.equal(await inNewThread(adding(name, (ctx) => ctx.state(empty, schema))), `["${name}"]`)
    assert.equal(await inNewThread(adding(name, (ctx) => ctx.state(new Safe()))), `["${name}"]`)
  }
})

it('refuses a constant that it cannot copy once a run has changed it', async () => {
  for (const empty of [new Safe(), new Bound()]) {
    await inNewThread(adding('a', (ctx) => ctx.state({ empty }).empty))
    await assert.rejects(inNewThread(adding('b', (ctx) => ctx.state(empty))), /cannot be copied, and a run changed/)
  }
})

it('stores nothing of such a constant if another turn changes it meanwhile', async () => {
  const [empty, events] = [new Safe(), new EventEmitter()]
  const hasRead = once(events, 'read')
  const slow = await start(async (ctx) => {
    const state = ctx.state(empty)
    events.emit('read')
    await once(events, 'changed')
    ctx.setState(state.toJSON())
  })
  await hasRead
  await Promise.allSettled([inNewThread(adding('b', (ctx) => ctx.state(empty)))])
  events.emit('changed')
  await assert.rejects(slow.result(), /cannot be copied/)
})

it('shares such a constant while it stays the same, and warns if that cannot be seen', async () => {
  class Counter {
    #count = 0
    next(): number {
      return ++this.#count
    }
  }
  const warnings = async (empty: object) => {
    await inNewThread((ctx) => void ctx.state(empty))
    const second = await start((ctx) => void ctx.state(empty))
    await second.result()
    return String(await warningsOf(client, second))
  }
  assert.equal(await warnings(new Safe()), '')
  assert.match(await warnings(new Counter()), /^misuse: the default of ctx\.state has a Counter/)
})

it('lets a timeout be recognized by the identity of its default', async () => {
  const empty = new Folder()
  assert.equal(await run(async (ctx) => (await ctx.signal('files', { timeout: 0, default: empty })) === empty), true)
})
