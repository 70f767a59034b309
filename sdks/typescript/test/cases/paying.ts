// Calls that must not be repeated, for outages: the twin of sdks/tests/workflows/apps/paying.py.

import { current, Permanent, step } from 'crane-runtime'
import { z } from 'zod'
import { passage, settings, worker, write } from './world.js'

const lease = (settings as { lease: number }).lease * 1000
const once = { idempotent: false, lease, input: z.object({ receipt: z.string() }) }
const input = z.object({ text: z.string() })

async function pay({ receipt }: { receipt: string }, ctx: { runId: string; text(piece: string): void }) {
  ctx.text('paying')
  write(ctx.runId, { target: 'pay', text: 'begun' })
  await passage(ctx.runId, 'return')
  if (receipt === 'declined') throw new Permanent(receipt)
  return receipt
}

const ways = {
  step: step('step', (given: { receipt: string }) => pay(given, current()), { idempotent: false }),
  tool: worker.tool('tool', { ...once, run: pay }),
  blocking: worker.tool('blocking', {
    ...once,
    run({ receipt }) {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2_100)
      return receipt
    },
  }),
}

worker.workflow('paying', {
  lease,
  input: z.object({ way: z.enum(['step', 'tool', 'blocking']), receipt: z.string(), timeout: z.string() }),
  run: ({ way, receipt, timeout }) => ways[way].options({ timeout })({ receipt }),
})

worker.workflow('paying_more', { lease, run: () => void worker.tool('added', { input, run: () => null }) })

await worker.run()
