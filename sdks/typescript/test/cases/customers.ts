// A workflow with a webhook, a tenant and approvers: the twin of sdks/tests/workflows/apps/customers.py.

import { current, File, step } from 'crane-runtime'
import { z } from 'zod'
import { worker, write } from './world.js'

const stamp = worker.tool('stamp', {
  input: z.object({ scan: File.schema }),
  output: File.schema,
  run: async ({ scan }, { tenant }) => File.fromBytes(Buffer.from(`${await scan.read()} of ${tenant}`), 'stamped.txt'),
})

const refund = step(
  'refund',
  (cents: number) => {
    write(current().runId, { target: 'refund', text: String(cents) })
    return cents
  },
  { idempotent: false, approvers: { groups: ['finance'] } },
)

worker.workflow('shop', {
  input: z.object({ text: z.string() }),
  hook: {
    verify: { hmac: 'x-signature' },
    secrets: ['SHOP'],
    when: "${body.type == 'paid'}",
    key: '${body.id}',
    input: { text: '${body.text}' },
    labels: { customer: '${body.customer}' },
  },
  async run({ text }, ctx) {
    const stamped = await stamp({ scan: await File.fromBytes(Buffer.from(text), 'scan.txt') })
    return { tenant: ctx.tenant, text: String(await stamped.read()) }
  },
})

worker.workflow('shop_refund', {
  async run(_, ctx) {
    const { by } = await ctx.approve('Refund?', { approvers: { not_submitter: true } })
    return [by, await refund(5)]
  },
})

await worker.run()
