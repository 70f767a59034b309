// A worker in TypeScript whose workflow starts other runs, for test_concurrency.py.

import { serve, workflow } from 'crane-runtime'
import { z } from 'zod'

const input = z.object({ key: z.string() })
const held = workflow('held_in_typescript', {
  input,
  concurrency: { key: '${input.key}' },
  run: (_, ctx) => ctx.signal('go'),
})

workflow('typescript', {
  input,
  async run({ key }) {
    const plain = await held.start({ key: `${key}-plain` })
    const keyed = await held.options({ key }).start({ key: `${key}-keyed` })
    return [plain.runId, keyed.runId]
  },
})

await serve()
