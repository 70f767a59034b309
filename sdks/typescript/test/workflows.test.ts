// What the function of a workflow gets and may do, with a replay after every call. sdks/tests has the crashes.

import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { EventEmitter, once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { after, describe, it } from 'node:test'
import {
  CallFailed,
  current,
  OutcomeUnknown,
  Permanent,
  Rejected,
  RunFailed,
  step,
  Transient,
  Worker,
} from 'crane-runtime'
import { z } from 'zod'
import { caught, prepare } from './flows.js'
import './warned.js'

class Declined extends Permanent {
  constructor(readonly bank: { code: number }) {
    super('declined')
  }

  isFraud(): boolean {
    return this.bank.code === 59
  }
}
class Listed extends Error {}
class Foreign extends Error {
  status = 402
  request = { authorization: 'private' }
}

const lines: unknown[] = []
const logger = { ...console, info: (line: unknown) => lines.push(line) }
const { worker, log, serve, run, start } = prepare({ errors: [Listed], logger })
const undone: unknown[] = []
const refund = worker.tool('refund', {
  input: z.object({ cents: z.int(), output: z.string(), key: z.string() }),
  run: (input) => void undone.push(input),
})
const due = worker.tool('due', {
  input: z.object({ days: z.int().default(1) }),
  output: z.date(),
  run({ days }) {
    if (days < 0) throw new Declined({ code: 59 })
    return new Date(days * 86_400_000)
  },
})
const double = worker.workflow('double', {
  input: z.object({ n: z.int(), at: z.date().optional() }),
  run: ({ n, at }, ctx) => ctx.run('twice', () => 2 * n + (at?.getTime() ?? 0)),
})
const echo = step('echo', <T>(value: T) => value)
const throws = (error: unknown, idempotent = true) =>
  step('throws', () => Promise.reject(error), { retry: 1, idempotent })()

const model = createServer(async (request, response) => {
  const body = await text(request)
  const call = { index: 0, id: 'c', function: { name: 'due', arguments: '{"days":2}' } }
  const content = body.includes('year') ? '{"year":1970}' : 'soon'
  const calls = body.includes('"tools"') && !body.includes('tool_call_id')
  const choice = { index: 0, delta: calls ? { tool_calls: [call] } : { content }, finish_reason: 'stop' }
  response.setHeader('content-type', 'text/event-stream')
  response.end(`data: ${JSON.stringify({ choices: [choice] })}\n\ndata: [DONE]\n\n`)
})
await once(model.listen(0, '127.0.0.1'), 'listening')
after(() => model.close())
const url = `http://127.0.0.1:${(model.address() as AddressInfo).port}/v1`
const config = `[models.m]\nwire = "openai"\nurl = "${url}"\nmodel = "m"`
const { node, client, waitOf } = await serve({ replay: true, config })

describe('the calls of a workflow', { concurrency: true }, () => {
  it('run once, with the same values in each replay, and log once', async () => {
    const seen = new Set<string>()
    let [passes, bodies] = [0, 0]
    await run(async (ctx) => {
      passes++
      seen.add(JSON.stringify([ctx.now(), ctx.uuid(), ctx.random()]))
      for (const index of [1, 2]) {
        ctx.logger.info(index)
        await ctx.run('count', () => ++bodies)
      }
    })
    assert.deepEqual([passes, bodies, seen.size, lines], [3, 2, 1, [1, 2]])
  })

  it('get their results from JSON, as their schemas describe them', async () => {
    const output = z.object({ at: z.date(), tags: z.set(z.string()), sum: z.map(z.string(), z.int()) })
    const value = { at: new Date(5), tags: new Set(['a']), sum: new Map([['a', 1]]) }
    await run(async (ctx) => {
      assert.deepEqual(await ctx.run('rich', () => value, { output }), value)
      assert.equal(await echo(undefined), null)
      assert.deepEqual(await due({ days: 1 }), new Date(86_400_000))
      assert.equal(await double({ n: 2, at: new Date(1) }), 5)
      assert.equal(await double.options({ child: true })({ n: 3 }), 6)
      assert.equal(await ctx.call('calculator', { expression: '2 + 3' }), 5)
    })
  })

  it('keep the calls inside a step over its attempts', async () => {
    const keys: string[] = []
    let inner = 0
    const outer = step(
      'outer',
      async () => {
        const found = await current().run('inner', () => [++inner, current().uuid()])
        keys.push(`${current().key} ${found.splice(0)}`)
        if (current().attempt === 1) throw new Transient('again')
      },
      { retry: { initial: 1 } },
    )
    await run(() => outer())
    assert.deepEqual([inner, keys.length, new Set(keys).size], [1, 2, 1])
  })

  it('ask models and agents, and run plans', async () => {
    await client.putPlan('sum', { input: { n: 0 }, steps: [{ id: 'a', tool: 'echo', input: { n: '${input.n}' } }] })
    const results = await run(async (ctx) => [
      await ctx.llm('when', { prompt: 'When?' }),
      await ctx.agent('find', { prompt: 'When?', tools: [due], output: z.object({ year: z.int() }) }),
      await ctx.plan('sum', { n: 4 }),
    ])
    assert.deepEqual(results, ['soon', { year: 1970 }, { n: 4 }])
  })

  it('are undone with their arguments, output and key', async () => {
    const pay = step('pay', (cents: number) => `${cents}:${current().key}`, {
      undo: { tool: refund, input: (cents) => ({ cents }) },
    })
    await assert.rejects(run(() => pay(5).then(() => Promise.reject(new Error('late')))))
    const [{ cents, output, key }] = undone as [{ cents: number; output: string; key: string }]
    assert.equal(output, `${cents}:${key}`)
  })

  it('leave out what is ignored, and what map or a framework adds', async () => {
    const query = step('query', (_: object, where: { id: number; trace?: string }) => where.id, {
      ignore: [0, 'trace'],
    })
    const execute = step(
      'execute',
      (input: { id: number }, call: { toolCallId: string; at: number }) => call && input.id,
    )
    let passes = 0
    const results = await run(async () => [
      await query(new EventEmitter(), { id: 1, trace: randomUUID() }),
      await execute({ id: 2 }, { toolCallId: 'c', at: ++passes }),
      await Reflect.apply(echo, undefined, [3, 0, [3, passes]]),
    ])
    assert.deepEqual(results, [1, 2, 3])
  })
})

describe('a run', () => {
  it('is found again by any key, and by its id', async () => {
    const keyed = double.options({ key: 'ü 😀'.repeat(100) })
    const { runId } = await keyed.start({ n: 4 })
    assert.equal((await keyed.start({ n: 4 })).runId, runId)
    assert.equal(await (await double.handle(runId)).result(), 8)
    await assert.rejects(keyed.run({ n: 5 }), { status: 409, message: /the key "ü 😀.*another input/ })
  })
})

describe('the waits of a workflow', { concurrency: true }, () => {
  it('are skipped, and end with their default', async () => {
    const handle = await start(async (ctx) => {
      await ctx.sleep('3d')
      const isApproved = await ctx.approve('Pay?', { timeout: '1d', default: false })
      const paid = await ctx.signal('paid', z.int(), { timeout: '1d', default: null })
      return [isApproved, paid, (await caught(ctx.ask('Who?', { timeout: '1d' }))).kind]
    })
    for (let timer = 0; timer < 4; timer++) await node.skip(handle)
    assert.deepEqual(await handle.result(), [false, null, 'timeout'])
    await assert.rejects(node.skip(handle), /has no timer to skip; it is completed/)
  })

  it('are answered, and a no is thrown', async () => {
    const ship = step('ship', () => 'shipped', { approve: true })
    const handle = await start(async (ctx) => {
      const day = await ctx.ask('When?', z.date())
      return [day.getTime(), (await caught(ship())) instanceof Rejected]
    })
    const question = await waitOf(handle, 'ask')
    await client.answer(question, question.step, new Date(7))
    const approval = await waitOf(handle, 'approval')
    await client.reject(approval, approval.step)
    assert.deepEqual(await handle.result(), [7, true])
  })

  it('take no signal when they have lost a race', async () => {
    const handle = await start(async (ctx) => {
      await ctx.race([ctx.signal('go'), ctx.sleep(1)])
      await ctx.approve('Go on?')
      return ctx.signal('go')
    })
    const approval = await waitOf(handle, 'approval')
    await handle.signal('go', 7)
    await client.approve(approval, approval.step)
    assert.equal(await handle.result(), 7)
  })

  it('fail the workflow before its next call if nothing awaits them', async () => {
    let payments = 0
    const pay = (background: boolean) =>
      run((ctx) => {
        void ctx.approve('Pay?', { background })
        return ctx.run('pay', () => ++payments)
      })
    await assert.rejects(pay(false), /without waiting for ctx\.approve\(\); put `await` before it/)
    assert.equal(await pay(true), 1)
  })
})

describe('the error of a call', { concurrency: true }, () => {
  it('is of its own class, from a step and from a tool', () =>
    run(async () => {
      for (const error of [await caught(throws(new Declined({ code: 59 }))), await caught(due({ days: -1 }))]) {
        assert.ok(error instanceof Declined && error.isFraud() && error instanceof CallFailed)
        assert.deepEqual([error.name, error.message, error.kind], ['Declined', 'declined', 'permanent'])
        assert.match(error.stack!, /at the call any\.\w+\.1[^]*workflows\.test\.js/)
      }
      assert.ok(!((await caught(throws(new Permanent('other')))) instanceof Declined))
      assert.ok((await caught(throws(new RangeError('far')))) instanceof RangeError)
      assert.ok((await caught(throws(new Listed()))) instanceof Listed)
    }))

  it('keeps only the simple fields of an unknown class', () =>
    run(async () => {
      const error = await caught(throws(new Foreign('no money')))
      assert.deepEqual([error.name, error.type, error.status, error.request], ['CallFailed', 'Foreign', 402, undefined])
    }))

  it('is an unknown outcome if a step that is not idempotent has lost its connection', () =>
    run(async () => {
      const lost = Object.assign(new TypeError('reset'), { code: 'ECONNRESET' })
      const error = await caught(throws(lost, false))
      assert.ok(error instanceof OutcomeUnknown && !(error instanceof TypeError))
    }))

  it('is a timeout that aborts the step', () =>
    run(async (ctx) => {
      const slow = () => once(ctx.abortSignal, 'abort').then(() => log.push('aborted'))
      assert.equal((await caught(ctx.run('slow', slow, { timeout: '0.02s', retry: 1 }))).kind, 'timeout')
      assert.ok(log.includes('aborted'))
    }))

  it('fails the run with the original error', async () => {
    const original = new RangeError('too far')
    const error = await caught(run(() => Promise.reject(original)))
    assert.ok(error instanceof RunFailed)
    assert.deepEqual([error.cause, error.run.status], [original, 'failed'])
    assert.match(error.message, /of any failed: .*too far/)
  })
})

describe('a mistake in a workflow', { concurrency: true }, () => {
  const mistakes: [string, Parameters<typeof run>[0], RegExp][] = [
    [
      'a client as an argument',
      () => echo(new EventEmitter()),
      /step "echo": input\.args\.0 is an EventEmitter.*`ignore`/,
    ],
    [
      'a client as a result',
      (ctx) => ctx.run('a', () => ({ db: new EventEmitter() })),
      /output\.db is an EventEmitter.*option `output`/,
    ],
    ['equal closures at once', (ctx) => Promise.all([1, 2].map((n) => ctx.run('a', () => n))), /another closure/],
    ['an undo without its field', () => due.options({ undo: refund })({}), /undo "refund" needs "cents"/],
    ['a run inside of it', () => double.run({ n: 1 }), /another run at each replay/],
    ['a default without a timeout', (ctx) => ctx.signal('a', { default: 1 }), /add timeout/],
    ['a forgotten await', () => echo({ a: echo(1) }), /step "echo": input\.a is a Promise.*; await it$/],
    ['a misspelled time', (ctx) => ctx.sleep('5 seconds'), /"5 seconds" as the time of ctx\.sleep/],
    ['an unknown tool', (ctx) => ctx.call('missing'), /missing/],
    ['a fresh id in an input', () => echo(randomUUID()), /is held: [^]*new call: echo[^]*recorded: echo/],
  ]
  for (const [name, fn, message] of mistakes) it(`is explained: ${name}`, () => assert.rejects(run(fn), message))

  it('is explained: equal calls on different objects', async () => {
    const id = step('id', function (this: { n: number }) {
      return this.n
    })
    await assert.rejects(
      run(async () => [await id.call({ n: 1 }), await id.call({ n: 2 })]),
      /on another object/,
    )
  })

  it('is explained: a schedule that the server refuses', async () => {
    const other = new Worker()
    other.workflow('nightly', { schedule: { cron: 'at night' }, run() {} })
    await assert.rejects(node.attach(other), { status: 422, message: /^cannot declare "nightly": .*cron/ })
  })

  it('is explained: a payment without a workflow', async () => {
    const pay = step('pay', () => 1, { idempotent: false })
    await assert.rejects(pay(), /without the context of a workflow/)
    await assert.rejects(double({ n: 1 }), /use \.run\(input\)/)
    assert.throws(current, /outside of a workflow/)
    assert.deepEqual([pay.function(), await echo(2)], [1, 2])
  })
})
