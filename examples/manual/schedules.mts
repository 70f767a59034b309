// Needs schedules.toml as its crane.toml.
// run: STRIPE_WEBHOOK_SECRET=whsec_example node schedules.mjs
// prints: report for 20
// prints: booked in_7
import { client, running, workflow } from 'crane-runtime'
import { z } from 'zod'

workflow('nightly', {
  schedule: { cron: '0 2 * * *', timezone: 'Europe/Berlin' },
  run: (_, ctx) => `report for ${ctx.now().toISOString().slice(0, 10)}`,
})

workflow('paid', {
  hook: {
    verify: 'stripe',
    secrets: ['STRIPE'],
    when: "${body.type == 'invoice.paid'}",
    input: { invoice: '${body.data.object.id}' },
  },
  input: z.object({ invoice: z.string() }),
  run: ({ invoice }) => `booked ${invoice}`,
})

const service = await running()
const crane = await client()

const tick = await crane.runPlan('nightly')
console.log((await crane.wait(tick)).result)

const response = await crane.tryHook('paid', { id: 'evt_1', type: 'invoice.paid', data: { object: { id: 'in_7' } } })
console.log((await crane.wait(String(response.run_id))).result)

await service.stop()
