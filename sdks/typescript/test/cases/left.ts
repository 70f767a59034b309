// Runs that an earlier release leaves waiting: the twin of sdks/tests/workflows/apps/left.py.

import { setTimeout as sleep } from 'node:timers/promises'
import { current, instrument, step } from 'crane-runtime'
import { z } from 'zod'
import { isOpen, worker, write } from './world.js'

instrument()

const effect = step('effect', (text: string) => write(current().runId, { target: 'effect', text }))
const pay = step('pay', () => write(current().runId, { target: 'pay', text: 'once' }), { idempotent: false })

const inbox = worker.workflow('left_inbox', {
  lease: '300s',
  async run(_, ctx) {
    const letters: string[] = []
    for (let letter; (letter = await ctx.signal('letter', z.string())) !== 'end';) letters.push(letter)
    return letters
  },
})

// That release refuses `start` outside of a step.
const begin = step('begin', async () => (await inbox.start({})).runId)

worker.workflow('left', {
  input: z.object({ habit: z.string() }),
  lease: '300s',
  async run({ habit }, ctx) {
    await effect('before')
    const other = habit === 'other_run' && (await inbox.handle(await begin()))
    if (other) await other.signal('letter', 'first', { key: 'first' })
    if (habit === 'timeout') {
      const waits = new AbortController()
      const answer = await Promise.race([ctx.signal('never', z.string(), { signal: waits.signal }), sleep(200, 'late')])
      waits.abort()
      await effect(answer)
    }
    if (habit === 'forgotten') void effect('forgotten')
    if (habit === 'edited') await ctx.approve(isOpen(ctx.runId, 'edited') ? 'New?' : 'Old?')
    await pay()
    await ctx.signal('upgraded', z.string())
    await effect('after')
    if (other) await other.signal('letter', 'second')
    await ctx.signal('replayed', z.string())
    if (other) await other.signal('letter', 'end')
    return other ? other.result() : []
  },
})

await worker.run()
