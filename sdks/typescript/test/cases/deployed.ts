// The twin of sdks/tests/workflows/apps/deployed.py.

import { current, step } from 'crane-runtime'
import { z } from 'zod'
import { passage, settings, worker, write } from './world.js'

const pay = step('pay', async (amount: number) => write(current().runId, { target: 'pay', text: String(amount) }), {
  idempotent: false,
})

const advance = step('advance', async (signal: string) => {
  const { runId } = current()
  write(runId, { target: 'advance', text: signal })
  if (signal === 'gate') await passage(runId, signal)
})

worker.workflow(settings.workflow, {
  input: z.object({ signals: z.array(z.string()) }),
  lease: `${settings.lease}s`,
  async run({ signals }, ctx) {
    write(ctx.runId, { note: settings.code })
    await pay(settings.amount)
    for (const signal of signals) {
      await ctx.signal(signal)
      await advance(signal)
    }
  },
})
await worker.run()
