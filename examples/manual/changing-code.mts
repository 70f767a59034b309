// prints: to ada: Thank you for order
import { step, workflow } from 'crane-runtime'
import { z } from 'zod'

const charge = step('charge', (customer: string, cents: number) => console.log(`charged ${customer} ${cents}`), {
  idempotent: false,
})
const mail = step('mail', (customer: string, text: string) => console.log(`to ${customer}: ${text}`))

const order = workflow('order', {
  input: z.object({ customer: z.string() }),
  async run({ customer }, ctx) {
    const number = ctx.uuid()
    await charge(customer, 4200)
    await mail.options({ ifChanged: 'keep' })(customer, `Thank you for order ${number}`)
    await ctx.signal('delivered')
  },
})

const handle = await order.start({ customer: 'ada' })
await handle.signal('delivered')
await handle.result()
