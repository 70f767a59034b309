// A worker that pays into the ledger in every way, each at most once. shop.py is its twin.

import { configure, current, Permanent, serve, step, tool, Transient, workflow } from 'crane-runtime'
import { z } from 'zod'

async function book({ name }) {
  const response = await fetch(`${process.env.LEDGER}/${name}`, { method: 'POST' })
  return response.text()
}

const once = { input: z.object({ name: z.string() }), idempotent: false, timeout: process.env.TIMEOUT }
const refund = tool('typescript_refund', { ...once, run: ({ name }) => book({ name: `${name}/refund` }) })
const transfer = tool('typescript_transfer', { ...once, run: book })
const pay = step('pay', book, { idempotent: false, undo: refund })
const capped = step('typescript_capped', book, { idempotent: false })
const quote = step(
  'quote',
  async () => {
    if (current().attempt === 1) throw new Transient('no quote yet')
  },
  { retry: 10 },
)

const input = z.object({ name: z.string(), kind: z.string() })
const order = workflow('typescript_order', {
  input,
  async run({ name, kind }) {
    switch (kind) {
      case 'tool':
        return transfer({ name })
      case 'slow_tool':
        return transfer.options({ timeout: '10m' })({ name })
      case 'capped':
        return capped({ name })
      case 'child':
        return order.options({ child: true })({ name, kind: 'retry' })
      case 'undo':
        await pay({ name })
        throw new Permanent('sold out')
      case 'retry': {
        const receipt = await pay({ name })
        await quote()
        return receipt
      }
      default:
        return pay({ name })
    }
  },
})

workflow('typescript_turn', { input, thread: { key: '${input.kind}' }, run: ({ name }) => pay({ name }) })

configure({ graceMs: 300_000 })
await serve()
