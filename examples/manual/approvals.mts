// prints: Refund 80 EUR?
// prints: refunded 80 EUR
import { client, Expired, Rejected, step, workflow } from 'crane-runtime'
import { z } from 'zod'

const pay = step('pay', (euros: number) => `refunded ${euros} EUR`, { reconcile: 'ask' })

const refund = workflow('refund', {
  input: z.object({ euros: z.int() }),
  async run({ euros }, ctx) {
    await ctx.signal('returned')
    try {
      await ctx.approve(`Refund ${euros} EUR?`, { timeout: '3d' })
    } catch (error) {
      if (error instanceof Rejected) return 'no refund'
      if (error instanceof Expired) return 'nobody has answered'
      throw error
    }
    return pay(euros)
  },
})

const handle = await refund.start({ euros: 80 })
await handle.signal('returned')
const result = handle.result()
const crane = await client()
for await (const event of handle.stream()) {
  if (event.type !== 'step_waiting') continue
  for (const wait of await crane.waits({ kind: 'approval' })) {
    console.log(wait.text)
    await crane.approve(wait, wait.step, { comment: 'checked the invoice' })
  }
}
console.log(await result)
