// What outlives a run, such as a signal or a timer, does not keep the run's values in memory.

import assert from 'node:assert/strict'
import { AsyncResource } from 'node:async_hooks'
import { getEventListeners } from 'node:events'
import { it } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { current, type Flow, instrument, step } from 'crane-runtime'
import { z } from 'zod'
import { prepare } from './flows.js'
import { startModel } from './model.js'

setFlagsFromString('--expose-gc')
const collect = runInNewContext('gc') as () => void
const LONG_MS = 1_800_000
const application = new AbortController()
const contexts: AsyncResource[] = []
const keepContext = () => void contexts.push(new AsyncResource('Socket'))
const nothing = () => {}
let watched: WeakRef<object>
let calls = 0

instrument()
const model = await startModel()
const { worker, serve, run } = prepare()
const count = step('count', () => ++calls)
const tool = worker.tool('tool', {
  input: z.object({ value: z.any() }),
  run: ({ value }) => ((watched = new WeakRef(value)), keepContext()),
})
await serve({ config: model.config })

async function assertCollected(): Promise<void> {
  for (let tries = 0; tries < 100 && watched.deref(); tries++) await sleep(20).then(() => collect())
  assert.ok(!watched.deref(), 'it is still in memory')
}

const LEFT: Record<string, (ctx: Flow) => unknown> = {
  'a wait with a signal': (ctx) => Promise.race([ctx.sleep('1h', { signal: application.signal }), count()]),
  'AbortSignal.timeout': () => count.options({ signal: AbortSignal.timeout(LONG_MS) })(),
  'a timer': () => void setTimeout(nothing, LONG_MS).unref(),
  'a timer of a step': (ctx) => ctx.run('set', () => void setInterval(nothing, LONG_MS).unref()),
  'a resource of a library': keepContext,
  'a resource of a tool': () => tool({ value: {} }),
  async 'an unread answer of a model'() {
    const body = JSON.stringify({ model: 'm', stream: true, messages: [{ role: 'user', content: 'a' }] })
    await fetch(`${model.url}/chat/completions`, { method: 'POST', body, signal: application.signal })
    await count()
  },
}

for (const [name, leave] of Object.entries(LEFT)) {
  it(`frees a run that has left ${name}`, async () => {
    await run((ctx) => ((watched = new WeakRef(ctx)), leave(ctx)))
    await assertCollected()
    if (name.includes('wait')) assert.deepEqual(getEventListeners(application.signal, 'abort'), [])
  })
}

it('runs no step for code that goes on after its run was freed', async () => {
  const runId = await run(async (ctx) => {
    watched = new WeakRef(ctx)
    keepContext()
    await ctx.run('inner', keepContext)
    return ctx.runId
  })
  await assertCollected()
  const before = calls
  for (const context of contexts.slice(-2)) {
    assert.equal(
      context.runInAsyncScope(() => (Date.now(), void count(), current().runId)),
      runId,
    )
  }
  assert.equal(await run(() => count()), before + 1)
})
