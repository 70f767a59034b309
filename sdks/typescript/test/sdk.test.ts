// Tools, the testing kit and the client. The failures of workers are tested for both SDKs in sdks/tests.

import assert from 'node:assert/strict'
import { after, describe, it } from 'node:test'
import { ApiError, Client, Permanent, type Step, Unreachable, Worker } from 'crane-runtime'
import { call, server } from 'crane-runtime/testing'
import { z } from 'zod'

const worker = new Worker({ log() {} })
const repeat = worker.tool('repeat', {
  input: z.object({ text: z.string(), times: z.int().default(2) }),
  maxParallel: 4,
  rateLimit: 100,
  run({ text, times }, { progress }) {
    progress(times)
    return text.repeat(times)
  },
})
const signalled: Step[] = [{ id: 'a', wait: { signal: 'go' } }]
const node = await server({ workers: [worker] })
const client = node.client()

describe('a schedule', () => {
  it('is stored, paused and run', async () => {
    const stored = await client.putPlan('leap', { schedule: { cron: '0 0 29 2 *' }, steps: [{ id: 'a', wait: '1h' }] })
    assert.deepEqual(await client.schedules(), [stored])
    assert.equal((await client.pauseSchedule('leap')).paused, true)
    assert.equal((await client.resumeSchedule('leap')).paused, false)
    await client.runPlan('leap')
    await assert.rejects(client.runPlan('leap'), { status: 409 })
  })
})

describe('a tool', () => {
  it('stays a function', async () => {
    const seen: unknown[] = []
    assert.equal(await repeat({ text: 'a' }), 'aa')
    await call(repeat, { text: 'a', times: 3 }, { progress: (data) => seen.push(data) })
    assert.deepEqual(seen, [3])
  })

  it('fails permanently when its input is invalid', async () => {
    await assert.rejects(call(repeat, { text: 'a', times: 1.5 }), Permanent)
  })

  it('has its steps checked by the compiler and the server', async () => {
    // @ts-expect-error: a string that is not an expression
    const step = repeat.step('a', { text: 'a', times: 'two' })
    await assert.rejects(client.submit({ steps: [step] }), { status: 422, message: /times/ })
  })

  it('is refused when its input is not a schema', () => {
    // @ts-expect-error: fields without z.object
    assert.throws(() => new Worker().tool('a', { input: { text: z.string() }, run() {} }), /use z\.object/)
  })

  it('is refused when its name is built in', async () => {
    const other = new Worker()
    other.tool('calculator', { input: z.object({}), run() {} })
    await assert.rejects(node.attach(other), ApiError)
  })
})

describe('forks and bulk actions', () => {
  it('keeps steps with the same input', async () => {
    const source = await client.submit({ steps: [repeat.step('a', { text: 'x' })], wait: '60s' })
    assert.deepEqual((await client.previewFork(source, { from: 'a' })).called, ['a'])
    assert.equal((await client.fork(source, { wait: '60s' })).execution_log[0]?.kept, true)
  })

  it('repeats an unknown outcome only if it is named', async () => {
    const input = { milliseconds: 600_000 }
    const steps: Step[] = [{ id: 'pay', tool: 'sleep', input, timeout: '10ms', delivery: 'at_most_once' }]
    const source = await client.submit({ steps, wait: '60s' })
    await assert.rejects(client.fork(source, { refuseUnknownOutcomes: true }), {
      status: 409,
      details: { steps: ['pay'], unknown_outcomes: ['pay'] },
    })
    const fork = await client.fork(source, { refuseUnknownOutcomes: true, repeat: ['pay'] })
    const ids = (runs: { run_id: string }[]) => runs.map((run) => run.run_id)
    assert.deepEqual(ids(await client.list({ forkedFrom: source })), [fork.run_id])
    assert.deepEqual(ids(await client.list({ idPrefix: source.run_id.slice(0, 30) })), [source.run_id])
  })

  it('cancels the runs that were counted', async () => {
    const labels = { many: 'yes' }
    const run = await client.submit({ steps: signalled, labels })
    const { count } = await client.previewBulk('cancel', { labels })
    await client.bulk('cancel', { labels }, { expect: count })
    assert.equal((await client.wait(run)).status, 'cancelled')
  })
})

describe('a run with a child', () => {
  it('is paused, resumed and undone', async () => {
    const book = repeat.step(
      'book',
      { text: 'x' },
      { for_each: [1], child_runs: true, undo: repeat.asUndo({ text: '${output}' }) },
    )
    const run = await client.submit({ steps: [book, { id: 'a', wait: { signal: 'go' }, depends_on: ['book'] }] })
    for await (const event of client.events(run)) if (event.step === 'a') break
    const [child] = await client.list({ parent: run })
    assert.ok(child)
    assert.equal(child.parent, run.run_id)
    assert.equal((await client.pause(run)).waiting_for?.kind, 'paused')
    assert.equal((await client.resume(run)).waiting_for?.kind, 'signal')
    await client.wait(await client.cancel(run))
    assert.equal(await client.output(child, 'book.0:undo'), 'xxxx')
    await assert.rejects(client.undo(run), { status: 409 })
  })
})

describe('starting and reading runs', () => {
  it('returns the same run when the key is repeated', async () => {
    const submission = { steps: [repeat.step('a', { text: 'x', times: '${input.n}' })], input: { n: 3 }, key: 'k' }
    const run = await client.submit({ ...submission, wait: '60s' })
    assert.equal(run.result, 'xxx')
    assert.deepEqual(await client.input(run, 'a'), { text: 'x', times: 3 })
    assert.equal((await client.submit(submission)).run_id, run.run_id)
    await assert.rejects(client.submit({ ...submission, input: { n: 4 } }), { errorType: 'conflict' })
  })

  it('lists pages', async () => {
    const labels = { list: 'a&b c' }
    const older = await client.submit({ prompt: 'calculate 1 + 1', labels, wait: '60s' })
    const newer = await client.submit({ prompt: 'calculate 1 + 2', labels, wait: '60s' })
    assert.deepEqual(await client.list({ labels, status: 'completed', limit: 1 }), [newer])
    assert.deepEqual(await client.list({ labels, before: newer }), [older])
  })

  it('returns the whole value when it is a payload', async () => {
    const run = await client.wait(await client.submit({ steps: [repeat.step('a', { text: 'ü', times: 1e6 })] }))
    assert.ok(run.result === 'ü'.repeat(1e6), run.error ?? 'the result differs')
    assert.ok((await client.output(run, 'a')) === run.result)
    assert.deepEqual(Object.keys((await client.get(run)).result as object), ['$payload'])
  })
})

describe('following and changing runs', () => {
  after(() => node.close())

  it('continues a run when its waits are answered', async () => {
    const waits = { yes: { approval: 'Pay?' }, no: { approval: 'Ship?' }, who: { ask: 'Who?' } }
    const run = await client.submit({ steps: Object.entries(waits).map(([id, wait]) => ({ id, wait })) })
    for await (const { type, step } of client.events(run)) if (type === 'step_waiting' && step === 'who') break
    assert.equal((await client.waits({ kind: 'ask' }))[0]?.text, 'Who?')
    await client.approve(run, 'yes', { comment: 'fine' })
    await client.answer(run, 'who', 'Ada')
    await client.reject(run, 'no')
    const [yes, no, who] = (await client.wait(run)).execution_log
    assert.deepEqual([yes?.status, no?.status, who?.output], ['completed', 'failed', 'Ada'])
  })

  it('waits for the new round when a run was retried', async () => {
    const run = await client.submit({ steps: signalled })
    await assert.rejects(client.wait(run, { signal: AbortSignal.timeout(100) }), { name: 'TimeoutError' })
    const cancelled = await client.wait(await client.cancel(run))
    await client.retry(run)
    await client.signal(run, 'go', 7)
    assert.equal((await client.wait(cancelled)).result, 7)
  })

  it('reports progress', async () => {
    const run = await client.submit({ steps: [{ id: 'a', tool: 'sleep', input: { milliseconds: 25_000 } }] })
    const seen = new AbortController()
    const events = client.events(run, { signal: seen.signal, onProgress: (progress) => seen.abort(progress) })
    await assert.rejects(
      async () => {
        for await (const _ of events);
      },
      { step: 'a', attempt: 1 },
    )
  })

  it('yields each event once when the node restarts', async () => {
    const run = await client.submit({ steps: signalled })
    let last = 0
    for await (const { seq, type } of client.events(run)) {
      assert.equal(seq, ++last)
      if (type !== 'step_waiting') continue
      await node.kill()
      await assert.rejects(new Client({ server: node.url, retryForMs: 0 }).get(run), Unreachable)
      await node.start()
      await client.signal(run, 'go')
    }
    assert.equal(last, (await client.wait(run)).seq)
  })
})
