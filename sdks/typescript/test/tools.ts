// The worker process of the tests in sdks/tests, and the twin of their tools.py.

import { once } from 'node:events'
import { type Context, OutcomeUnknown, Permanent, Transient, Worker } from 'crane-runtime'
import { z } from 'zod'

const { name, slots, grace, lease } = JSON.parse(process.argv[2]!)
const worker = new Worker({ name, slots, graceMs: grace * 1000 })
const common = { lease: lease * 1000, timeout: '100s', input: z.object({}) }
const gate = once(process.stdin.resume().unref(), 'end')

function report(event: string, { step, attempt, key, signal }: Context): void {
  console.log(JSON.stringify({ event, step, attempt, key, reason: signal.reason?.message }))
}

worker.tool('hold', {
  ...common,
  async run(_, context) {
    report('started', context)
    const ticks = setInterval(() => context.progress({ doing: 'holding' }), 200)
    await Promise.race([gate, once(context.signal, 'abort')])
    clearInterval(ticks)
    if (context.signal.aborted) report('cancelled', context)
    context.signal.throwIfAborted()
    return name
  },
})

worker.tool('quiet', {
  ...common,
  timeout: '600s',
  async run(_, context) {
    report('started', context)
    await gate
    return name
  },
})

worker.tool('stubborn', {
  ...common,
  async run(_, context) {
    report('started', context)
    const keepAlive = setInterval(() => {}, 1_000)
    await once(context.signal, 'abort')
    report('cancelled', context)
    await gate
    clearInterval(keepAlive)
    report('returned', context)
    return name
  },
})

worker.tool('partial', {
  ...common,
  async run(_, context) {
    report('started', context)
    return name === 'first' && (await once(context.signal, 'abort')) ? 'half' : 'whole'
  },
})

worker.tool('once', {
  ...common,
  idempotent: false,
  async run(_, context) {
    report('started', context)
    await gate
    return name
  },
})

worker.tool('block', {
  ...common,
  input: z.object({ seconds: z.number() }),
  run({ seconds }, context) {
    report('started', context)
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, seconds * 1000)
    return name
  },
})

worker.tool('repeat', {
  ...common,
  input: z.object({ text: z.string(), times: z.int().default(1) }),
  output: z.string(),
  run({ text, times }, context) {
    report('started', context)
    return text.repeat(times)
  },
})

worker.tool('misbehave', {
  ...common,
  input: z.object({ how: z.string() }),
  run({ how }) {
    if (how === 'permanent') throw new Permanent('never again')
    if (how === 'transient') throw new Transient('later', { retryAfter: 10 })
    if (how === 'output') return 1n
    if (how === 'deep') return JSON.parse('['.repeat(200) + ']'.repeat(200))
    if (how === 'crash') process.kill(process.pid, 'SIGKILL')
    throw new Error('surprise')
  },
})

worker.tool('pay', {
  idempotent: false,
  input: z.object({ how: z.string() }),
  run({ how }) {
    if (how === 'unknown') throw new OutcomeUnknown('no receipt')
    if (how === 'timeout') throw new DOMException('too late', 'TimeoutError')
    const code = how === 'reset' ? 'ECONNRESET' : 'ECONNREFUSED'
    throw new Error('no bank', { cause: Object.assign(new Error(code), { code }) })
  },
})

worker.tool('versioned', {
  input: z.object({ value: name === 'first' ? z.int() : z.union([z.int(), z.string()]) }),
  run: () => name,
})

await worker.run()
