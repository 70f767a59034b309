// The worker of crane_typescript.py.

import { z } from 'zod'
import { step, Worker } from '../../../../sdks/typescript/src/index.js'

const STEPS = Number(process.argv[2])

const worker = new Worker({ server: 'http://127.0.0.1:8080' })
const input = z.object({ n: z.int() })
const add = step('add', async (n: number) => n + 1)

worker.workflow('chain', {
  input,
  async run({ n }) {
    for (let count = 0; count < STEPS; count++) n = await add(n)
    return n
  },
})

worker.workflow('fan', {
  input,
  async run({ n }) {
    const results = await Promise.all(Array.from({ length: STEPS }, () => add(n)))
    return results.reduce((sum, one) => sum + one)
  },
})

await worker.run()
