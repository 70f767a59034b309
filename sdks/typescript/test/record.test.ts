// Workflows without replays on purpose: running ahead, large values, many calls, and the ids that records depend on.

import assert from 'node:assert/strict'
import { EventEmitter, once } from 'node:events'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { describe, it } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { current, OutcomeUnknown, step, Transient, Worker } from 'crane-runtime'
import { z } from 'zod'
import { caught, prepare } from './flows.js'

interface Entry {
  calls?: { id: string }[]
  values?: { id: string }[]
}

process.env.TEST_PASSWORD = 'correct-horse-battery'
const { serve, run, start } = prepare()
const { node } = await serve({
  config: '[limits]\npayload_bytes = 2000000\n[secrets.PASSWORD]\nenv = "TEST_PASSWORD"\ntools = ["echo"]',
})
const echo = step('echo', <T>(value: T) => value)

describe('the record', () => {
  it('has ids that never change, and takes one request for each step in a row', async (t) => {
    const entries: Entry[] = []
    const spy = createServer(async (incoming, outgoing) => {
      const { method, headers, url } = incoming
      const body = await text(incoming)
      if (url?.endsWith('/work/calls')) entries.push(...JSON.parse(body).entries)
      request(node.url + url, { method, headers }, (answer) =>
        answer.pipe(outgoing.writeHead(answer.statusCode!, answer.headers)),
      )
        .on('error', () => outgoing.destroy())
        .end(body)
    })
    await once(spy.listen(0, '127.0.0.1'), 'listening')
    const worker = new Worker({
      server: `http://127.0.0.1:${(spy.address() as AddressInfo).port}`,
      proxy: '',
      log() {},
    })
    const tool = worker.tool('tool', { input: z.object({ a: z.int(), b: z.int().default(2) }), run() {} })
    const frozen = worker.workflow('frozen', {
      async run(_, ctx) {
        await echo({ b: 2, a: 'é' })
        await echo({ a: 'é', b: 2 })
        await echo.options({ name: 'label' })(1)
        ctx.uuid()
        await ctx.run('outer', () => echo(1))
        await Promise.all([tool({ a: 1 }), tool({ a: 1, b: 2 }), ctx.sleep(1)])
      },
    })
    const running = await worker.running()
    t.after(() => running.stop().then(() => spy.close().closeAllConnections()))
    await frozen.run()
    assert.deepEqual(
      entries.slice(0, 4).map(({ calls }) => calls?.length),
      [1, 1, 1, 1],
    )
    const ids = entries.flatMap(({ calls = [], values = [] }) => [...values, ...calls].map(({ id }) => id))
    const isOwn = (id: string) => /^(rules$|origin:)/.test(id)
    assert.deepEqual(ids.filter(isOwn), ['rules', 'origin:echo'])
    assert.deepEqual(
      ids.filter((id) => !isOwn(id)),
      [
        'MnSG2ZbZSKFsTy4IqtRPJI.1',
        'MnSG2ZbZSKFsTy4IqtRPJI.2',
        'R5jLTh0O_klQxUKrIrNeP6.1',
        'i-3RJbFTzPde4GmrIiGFMt.1',
        'fI-TdaWSLeTuHXFiqGY8Cg.1',
        '4gjjSs3LUfRzap4tnLBK-W.1',
        '_iKbNSySB58qlu429I7-et.1',
        '_iKbNSySB58qlu429I7-et.2',
        'qeA7GOJWcITGLj_z2HaHg8.1',
      ],
    )
  })

  it('gives the function an output without its secret, although the function has run ahead', async () => {
    const seen: string[] = []
    await run(async (ctx) => {
      const leaked = await ctx.run('leak', () => `it is ${process.env.TEST_PASSWORD}`)
      await ctx.run('use', () => seen.push(leaked))
    })
    assert.equal(seen.length, 1)
    assert.doesNotMatch(seen[0]!, /horse/)
  })

  it('takes many calls at once, in several entries', async () => {
    const size = step('size', (text: string) => text.length)
    const texts = Array.from({ length: 40 }, (_, index) => 'x'.repeat(50_000 + index))
    assert.deepEqual(
      await run(() => Promise.all(texts.map(size))),
      texts.map(({ length }) => length),
    )
  })

  it('fails only the call whose input or output is too large', () =>
    run(async (ctx) => {
      const huge = 'x'.repeat(5_000_000)
      assert.equal((await ctx.run('large', () => huge.slice(0, 1_500_000))).length, 1_500_000)
      const [input, output, unique] = await Promise.all([
        caught(echo(huge)),
        caught(ctx.run('huge', () => huge)),
        caught(ctx.run('unique', () => huge, { idempotent: false })),
      ])
      assert.deepEqual(
        [input, output, unique].map((error) => error instanceof OutcomeUnknown),
        [false, false, true],
      )
    }))

  it('holds a run only when its step that is not idempotent has ended, with the calls that this needs', async () => {
    let [passes, paid] = [0, 0]
    const payment = new EventEmitter()
    const pay = step(
      'pay',
      async () => {
        payment.emit('start')
        // Longer than the guard waits for the recorded call.
        await sleep(1_300)
        paid = await current().run('amount', () => 5)
      },
      { idempotent: false },
    )
    const held = run(async () => {
      if (++passes === 1) {
        await echo('recorded')
        throw new Transient('again', { retryAfter: 1 })
      }
      await Promise.all([once(payment, 'start').then(() => echo('changed')), pay()])
    })
    await assert.rejects(held, /is held: [^]*new call: echo/)
    assert.equal(paid, 5)
  })

  it('aborts a step when its run is cancelled', async () => {
    let onStart: () => void
    let onAbort: (reason: string) => void
    const started = new Promise<void>((resolve) => (onStart = resolve))
    const aborted = new Promise<string>((resolve) => (onAbort = resolve))
    const handle = await start((ctx) =>
      ctx.run('hold', async () => {
        onStart()
        await once(ctx.abortSignal, 'abort')
        onAbort(ctx.abortSignal.reason.message)
      }),
    )
    await started
    await handle.cancel()
    assert.equal(await aborted, 'run_cancelled')
    await assert.rejects(handle.result(), /was cancelled/)
    const types: string[] = []
    for await (const { type } of handle.stream()) types.push(type)
    assert.equal(types.at(-1), 'run_cancelled')
  })
})
