// Steps that go on after their timeouts: the twin of sdks/tests/workflows/apps/lingering.py.

import { current, step } from 'crane-runtime'
import { z } from 'zod'
import { passage, worker, write } from './world.js'

const work = step(
  'work',
  async (text: string, gate: string) => {
    const { runId } = current()
    write(runId, { target: 'work', text })
    if (gate) await passage(runId, gate)
  },
  { retry: 1 },
)

worker.workflow('lingering', {
  input: z.object({ way: z.string() }),
  async run({ way }, ctx) {
    if (way === 'quick') return work('quick', '')
    if (way === 'cancelled') return work('slow', 'return')
    const limited = work.options({ timeout: '1s' })('slow', 'return')
    if (way === 'failed') return limited
    await limited.catch(() => write(ctx.runId, { note: 'caught' }))
    return passage(ctx.runId, 'end')
  },
})

await worker.run()
