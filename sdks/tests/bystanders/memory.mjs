// A worker whose workflow `job` needs too much memory for a `huge` file. Its twin is memory.py. It needs a limited heap.

import { setTimeout as sleep } from 'node:timers/promises'
import { step, Worker } from 'crane-runtime'
import { z } from 'zod'

const release = step('release', () => {})
const reserve = step('reserve', () => {}, { undo: release })
const convert = step('convert', async (huge) => {
  await sleep(huge ? 300 : 1000)
  const pages = []
  while (huge) pages.push(new Array(1_000_000).fill(0.5))
  return pages.length
})

const worker = new Worker()
worker.workflow('job', {
  input: z.object({ huge: z.boolean() }),
  lease: '3s',
  async run({ huge }) {
    await reserve()
    await convert(huge)
  },
})
await worker.run()
