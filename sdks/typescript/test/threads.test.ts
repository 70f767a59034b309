// What is particular to threads in TypeScript. sdks/tests/twins has the scenarios of both SDKs, and
// sdks/tests/workflows/threads the rules of the node.

import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { describe, it } from 'node:test'
import { promisify } from 'node:util'
import { File, type Flow, type RunOptions, step, workflow } from 'crane-runtime'
import { server } from 'crane-runtime/testing'
import { z } from 'zod'
import { caught, prepare } from './flows.js'
import { warningsOf } from './warned.js'

const input = z.object({
  chat: z.string(),
  code: z.int(),
  text: z
    .string()
    .refine((text) => text !== 'forbidden')
    .default('nothing'),
})
type Turn = (ctx: Flow<z.output<typeof input>>) => unknown

const { worker, serve, run } = prepare()
const codes: Turn[] = [() => null]
const settings = { input, run: ({ code }: { code: number }, ctx: Parameters<Turn>[0]) => codes[code]!(ctx) }
const chat = worker.workflow('chat', { ...settings, thread: { key: '${input.chat}', keep: 60_000 } })
const handler = worker.workflow('handler', { ...settings, thread: { key: '${input.chat}', name: 'chat' } })
const waiter = worker.tool('waiter', { input: z.object({}), run: () => chat.run({ chat: 'never', code: 0 }) })
const reader = worker.workflow('reader', { run: async () => (await chat.thread('shared').get()).state })
const { node, client } = await serve({ replay: true, config: '[tenants]\nlabel = "customer"' })
const options = { concurrency: true, timeout: 300_000 }

let keys = 0

/** A new thread, whose turns run the functions that a test passes. */
function open() {
  const key = `c ${++keys}/&`
  const start = (turn: Turn, more: RunOptions = {}) =>
    chat.options(more).start({ chat: key, code: codes.push(turn) - 1, text: 'first' })
  return {
    key,
    thread: chat.thread(key),
    start,
    send: (text?: string) => chat.start({ chat: key, code: 0, text }),
    /** Returns the result of a turn, followed by its warnings. */
    async watch(turn: Turn): Promise<[unknown, ...string[]]> {
      const handle = await start(turn)
      return [await handle.result(), ...(await warningsOf(client, handle))]
    },
  }
}

const texts = (messages: { text: string }[]) => messages.map(({ text }) => text)
const pause = step('pause', () => {})

describe('the state', options, () => {
  it('goes from turn to turn of all handlers, and is the same in each replay', async () => {
    const { key, thread, watch } = open()
    const append: Turn = async (ctx) => {
      const list = ctx.state<string[]>([])
      list.push(ctx.thread.name)
      await pause()
      ctx.setState(list)
      await pause()
      return [ctx.thread.key === key, ctx.state()]
    }
    assert.deepEqual(await watch(append), [[true, ['chat']]])
    await handler.run({ chat: key, code: codes.push(append) - 1 })
    for (const one of [thread, handler.thread(key)]) assert.deepEqual((await one.get()).state, ['chat', 'chat'])
  })

  it('keeps dates, maps, bytes and files, and stays plain JSON with a schema', async () => {
    const { thread, watch } = open()
    const file = await client.upload(Buffer.from('tea'), { name: 'a.txt' })
    const state = { at: new Date(5), seen: new Map([[1, Uint8Array.of(2)]]), id: 2n ** 70n, file }
    await watch((ctx) => ctx.setState(state))
    assert.deepEqual((await thread.get()).state, state)
    await watch((ctx) => assert.deepEqual(ctx.state(), state))

    const schema = z.object({ at: z.date(), count: z.int().default(0), file: File.schema })
    const bump: Turn = (ctx) => {
      const old = ctx.state({ at: new Date(0), count: -1, file }, schema)
      ctx.setState({ ...old, count: old.count + old.at.getTime() })
    }
    assert.match((await watch(bump)).join('\n'), /^\ndropped_fields: the turn erased state\.seen, state\.id, .*$/)
    assert.deepEqual(await watch(bump), [null])
    assert.deepEqual((await thread.get()).state, { at: new Date(5).toISOString(), count: 10, file })
    assert.deepEqual((await thread.get(schema)).state?.at, new Date(5))
  })

  it('gives a warning if it does not fit, loses its class, or is changed and not set', async () => {
    const { thread, watch } = open()
    const initial = [1]
    assert.match(String(await watch((ctx) => ctx.state(initial).push(2))), /^2,unrecorded_change: the state was chan/)
    assert.deepEqual([initial, (await thread.get()).state], [[1], null])
    class Cart {
      items = 1
    }
    assert.match(String(await watch((ctx) => ctx.setState(new Cart()))), /^,changed_value: the state has an instance/)
    const [state, warning] = await watch((ctx) => ctx.state('', z.string()))
    assert.deepEqual(state, { items: 1 })
    assert.match(warning!, /^changed_value: the state does not fit its schema/)
  })

  it('comes back as it was set, or else gives a warning', async () => {
    const { watch } = open()
    for (const state of [{ a: NaN }, [1, undefined]]) {
      assert.deepEqual(await watch((ctx) => ctx.setState(state)), [null])
      assert.deepEqual(await watch((ctx) => assert.deepEqual(ctx.state(), state)), [null])
    }
    const set = async (a: unknown, schema: z.ZodType = z.any()) =>
      String(await open().watch((ctx) => (ctx.state({ a }, z.object({ a: schema })), ctx.setState({ a }))))
    for (const a of [new Date(5), new Map([['b', 1]]), [undefined]]) {
      assert.match(await set(a), /^,changed_value: state.a(\[\])? comes back changed/)
    }
    assert.match(await set(new Date(5), z.number()), /^,changed_value: the state does not fit its schema/)
    assert.deepEqual([await set([null, { b: undefined }]), await set(new Set([1]), z.set(z.int()))], ['', ''])
  })
})

// A burst holds up the turns of all tests.
describe('the inbox', { timeout: 300_000 }, () => {
  it('has parsed inputs, whose runs end as the turn does', async () => {
    const { start, send } = open()
    const handles = await node.burst(async () => [
      await start(async (ctx) => [texts(await ctx.inbox({ limit: 1 })), await pause(), texts(await ctx.inbox())]),
      await send('second'),
      await send(),
    ])
    for (const handle of handles) assert.deepEqual(await handle.result(), [['second'], null, ['nothing']])
    assert.equal((await handles[1]!.get()).joined, handles[0]!.runId)
  })

  it('gathers messages that come later', async () => {
    const { start, send } = open()
    const turn = await start(async (ctx) => texts(await ctx.inbox({ quiet: '1h', within: 7_200_000, limit: 2 })))
    for (const text of ['b', 'c']) await send(text)
    assert.deepEqual(await turn.result(), ['b', 'c'])
  })

  it('gives back what the function has not got, although the call has ended', async () => {
    const { start, send, watch } = open()
    let [hasPaused, hasTaken] = [() => {}, false]
    const paused = new Promise<void>((done) => (hasPaused = done))
    const turn = await start(async (ctx) => {
      const over = new AbortController()
      const taking = ctx.inbox({ within: '1h', limit: 1, signal: over.signal }).catch(() => [])
      await pause()
      hasPaused()
      // Only a replay, whose record has both ends, gives the call up.
      if (hasTaken) over.abort()
      const taken = await taking
      hasTaken = true
      await ctx.sleep(1)
      return taken
    })
    await paused
    const returned = await send('returned')
    assert.deepEqual([await turn.result(), await returned.result()], [[], null])
    assert.deepEqual(await watch((ctx) => ctx.interrupted), [[]])
  })

  it('fails the turn for an invalid message, and the next turn learns what was done', async () => {
    const { start, send, watch } = open()
    const refund = step('refund', (order: { cents: number }) => order.cents)
    const [turn] = await node.burst(async () => [
      await start(async (ctx) => (await refund({ cents: 5 }), ctx.inbox())),
      await send('forbidden'),
    ])
    await assert.rejects(turn!.result(), /invalid input of a message in the inbox: text/)
    const [seen] = await watch((ctx) => {
      ctx.interrupted.length = 0
      return ctx.interrupted.map(({ input, status, steps }) => [input.text, status, steps[0]?.output ?? null])
    })
    assert.deepEqual(seen, [
      ['first', 'failed', 5],
      ['forbidden', 'failed', null],
    ])
  })

  it('refuses invalid options, and a forgotten await', async () => {
    const { start } = open()
    const refusal = async (turn: Turn) => (await caught((await start(turn)).result())).message
    assert.match(await refusal((ctx) => ctx.inbox({ within: '1 sec' })), /"1 sec" as the option within of ctx.inbox/)
    assert.match(await refusal((ctx) => void ctx.inbox()), /without waiting for ctx.inbox\(\); put `await` before it$/m)
  })
})

describe('a workflow', options, () => {
  it('needs a thread for steering and for handles', async () => {
    const steering = run((ctx) => ctx.agent('a', { steer: true }))
    await assert.rejects(steering, /needs a thread, which workflow "any" does not/)
    assert.throws(() => reader.thread('a'), /workflow "reader" has no threads/)
  })

  it('can only start a turn, and so can its steps and tools', async () => {
    const message = { chat: open().key, code: 0 }
    const uses: ((ctx: Flow) => unknown)[] = [
      () => chat(message),
      (ctx) => ctx.call(chat, message, { child: true }),
      (ctx) => ctx.agent('a', { prompt: '', tools: [chat as never] }),
      () => chat.run(message),
      async () => (await chat.start(message)).result(),
      async () => (await chat.start(message)).stream(),
      (ctx) => ctx.run('run', () => chat.run(message)),
      (ctx) => ctx.run('result', async () => (await chat.start(message)).result()),
      () => waiter({}),
    ]
    const refusal = /"chat" has the option `thread`, so another workflow can only start/
    await Promise.all(uses.map((use) => assert.rejects(run(use), refusal)))
    await assert.rejects(
      run((ctx) => ctx.workflow('chat', message)),
      /start/,
    )
  })

  it('starts, reads, stops, replaces and erases once, whatever its replays meet', async () => {
    const { key, thread } = open()
    const code = codes.push((ctx) => ctx.signal('never')) - 1
    const seen = await run(async () => {
      const before = await thread.get()
      const [first] = [await chat.start({ chat: key, code }), await chat.start({ chat: key, code })]
      await thread.setState(new Date(5))
      const turns = await thread.turns()
      const stopped = await thread.stop()
      await pause()
      return [before.turns, turns.length, stopped.length, stopped[0] === first.runId]
    })
    assert.deepEqual(seen, [0, 3, 1, true])
    const [first, second, put] = await thread.turns()
    await client.wait(first!)
    assert.deepEqual(await thread.stop({ turn: put }), [])
    assert.deepEqual(await thread.stop({ turn: second }), [second!.run_id])
    await client.wait(put!)
    assert.deepEqual(await run(async () => ((await thread.get()).state as Date).getTime()), 5)
    await client.wait(await run(async () => (await thread.erase({ turn: second!.run_id })).run_id))
    assert.equal((await thread.turns()).length, 2)
    await client.wait(await run(async () => (await thread.erase()).run_id))
    assert.deepEqual([(await thread.get()).state, await thread.turns()], [null, []])
  })

  it("finds the threads of its run's tenant", async () => {
    await chat.thread('shared', { tenant: 'acme' }).setState('of acme')
    await chat.thread('shared').setState('of nobody')
    assert.equal(await reader.options({ labels: { customer: 'acme' } }).run(), 'of acme')
    const threads = await client.threads({ name: 'chat', tenant: 'acme' })
    assert.deepEqual(
      threads.map(({ key }) => key),
      ['shared'],
    )
  })

  it('reminds its own thread', async () => {
    const { key, thread, watch } = open()
    await watch(async () => void (await chat.options({ delay: '3d' }).start({ chat: key, code: 0 }), await pause()))
    const [reminder, ...others] = (await thread.get()).delayed
    await node.skip(reminder!)
    assert.deepEqual([(await client.wait(reminder!)).status, others], ['completed', []])
  })
})

describe('a program', options, () => {
  it('delays any run, and stops all messages', async () => {
    const { thread, start } = open()
    const at = new Date(Date.now() + 86_400_000)
    const [message, plan] = [await start(() => 1, { at }), { steps: [{ id: 'a', tool: 'echo', input: {} }] }]
    await client.putPlan('later', plan)
    const runs = [await message.get(), await client.submit({ plan, at }), await client.runPlan('later', { at })]
    for (const { delayed_until } of runs) assert.equal(Date.parse(delayed_until!), at.getTime())
    assert.ok((await client.submit({ plan, delay: 86_400_000 })).delayed_until)
    assert.deepEqual(await thread.stop({ all: true }), [message.runId])
    await assert.rejects(
      start(() => 1, { at, delay: 1 }),
      /both delay and at/,
    )
    await assert.rejects(
      start(() => 1, { at: new Date(NaN) }),
      /invalid at Invalid Date/,
    )
  })

  it('refuses an unknown overflow', () => {
    const thread = { key: 'a', overflow: 'cancelRunning' as never }
    assert.throws(() => worker.workflow('camel', { thread, run() {} }), /invalid overflow "cancelRunning"/)
  })

  it('repeats no request after a crash that could meet a later turn', async () => {
    const sdk = import.meta.resolve('crane-runtime')
    const code = `
      import { Client, workflow } from '${sdk}'
      import { Transport } from '${new URL('../http/transport.js', sdk)}'
      const { request } = Transport.prototype
      let sent = 0
      Transport.prototype.request = async function (method, path, call) {
        const answer = await request.call(this, method, path, call)
        if (!path.startsWith('/threads/')) return answer
        if (++sent === 5) process.kill(process.pid, 'SIGKILL')
        return process.env.DIES ? new Promise(() => {}) : answer
      }
      const dying = workflow('dying', { lease: '3s', async run(_, { runId: turn }) {
        const [a, b, c] = [...'abc'].map((key) => new Client().thread('dying', key))
        const calls = [a.stop(), a.stop({ turn, all: true }), b.erase(), a.stop({ turn }), c.setState(1)]
        return Promise.all(calls.map((call) => call.then(() => 'done', (error) => error.name)))
      } })
      console.log(String([await dying.options({ key: 'dying' }).run(), sent]))`
    const script = (DIES: string) =>
      promisify(execFile)(process.execPath, ['--input-type=module', '--eval', code], {
        env: { CRANE_SERVER: node.url, DIES },
        timeout: 50_000,
      })
    await assert.rejects(script('yes'), { signal: 'SIGKILL' })
    assert.equal((await script('')).stdout, `${'OutcomeUnknown,'.repeat(3)}done,done,2\n`)
    assert.equal((await client.thread('dying', 'c').turns()).length, 1)
  })

  it('stops a turn from a workflow that does not await it', async () => {
    const { thread, start } = open()
    const turn = await start((ctx) => ctx.signal('never'))
    await run(() => void thread.stop())
    assert.equal((await client.wait(turn.runId)).status, 'cancelled')
  })

  it('reads more turns and threads than a page has', async () => {
    const many = Array.from({ length: 101 }, (_, at) => at)
    const long = client.thread('long', 0)
    await Promise.all(many.flatMap((at) => [long.setState(at), client.thread('wide', at).setState(at)]))
    const numbers = (await long.turns({ limit: 200 })).map(({ number }) => number!)
    assert.deepEqual(
      numbers,
      many.map((at) => at + numbers[0]!),
    )
    assert.equal((await long.turns({ before: numbers[5], limit: 2 }))[0]?.number, numbers[3])
    assert.equal(new Set((await client.threads({ name: 'wide', limit: 200 })).map(({ key }) => key)).size, 101)
  })

  it('tests a workflow of the default worker', async () => {
    const count = workflow('count', { thread: { key: 'one' }, run: (_, ctx) => ctx.setState(ctx.state(0) + 1) })
    await using crane = await server()
    await count.thread('one').setState(41)
    await count.run()
    assert.equal((await crane.client().thread('count', 'one').get()).state, 42)
  })

  it('joins only an open turn after Ctrl-C, and serves and shows the turns of other scripts', async (t) => {
    const cwd = await mkdtemp(join(tmpdir(), 'crane-script-'))
    t.after(() => rm(cwd, { recursive: true, force: true }))
    const code = `
      import { createInterface } from 'node:readline'
      import { client, workflow } from '${import.meta.resolve('crane-runtime')}'
      import { z } from '${import.meta.resolve('zod')}'
      const input = z.object({ text: z.string() })
      const chat = workflow('chat', { input, thread: { key: 'one' }, async run({ text }, ctx) {
        if (text === 'ask') await ctx.approve('Go on?')
        ctx.setState([...ctx.state([]), text])
        return ctx.state().join()
      } })
      for await (const text of createInterface(process.stdin)) {
        if (text !== 'approve') void chat.run({ text }).then(console.log)
        else for (const wait of await (await client()).waits()) await (await client()).approve(wait, wait.step)
      }`
    for (const name of ['a.mjs', 'b.mjs']) await writeFile(join(cwd, name), code)
    const { CRANE_BIN, PATH } = process.env
    const script = (name: string) => {
      const child = spawn(process.execPath, [name], { cwd, env: { PATH, CRANE_BIN: CRANE_BIN && resolve(CRANE_BIN) } })
      const closed = once(child, 'close')
      const stop = () => (child.kill('SIGINT'), closed)
      t.after(() => child.kill('SIGKILL'))
      const [out, log] = [child.stdout, child.stderr].map((pipe) => createInterface(pipe)[Symbol.asyncIterator]())
      const say = async (text: string) => (child.stdin.write(`${text}\n`), (await out!.next()).value)
      async function untilQuestion(text: string): Promise<void> {
        child.stdin.write(`${text}\n`)
        for (let line; !(line = await log!.next()).done;) if (line.value.includes('asks: Go on?')) return
        throw new Error('the script has not asked')
      }
      return { say, untilQuestion, stop }
    }
    let one = script('a.mjs')
    assert.equal(await one.say('yes'), 'yes')
    await one.untilQuestion('ask')
    await one.stop()

    one = script('a.mjs')
    await one.untilQuestion('ask')
    assert.deepEqual([await one.say('approve'), await one.say('yes')], ['yes,ask', 'yes,ask,yes'])
    await one.untilQuestion('ask')
    await one.stop()

    one = script('b.mjs')
    await one.untilQuestion('behind')
    assert.equal(await one.say('approve'), 'yes,ask,yes,ask,behind')
    await one.stop()
  })
})
