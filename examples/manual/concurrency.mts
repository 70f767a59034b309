// prints: [ 'charged ada', 'charged ada', 'charged bob' ]
import { client, running, step, workflow } from 'crane-runtime'
import { z } from 'zod'

const charge = step('charge', (customer: string) => `charged ${customer}`)

const bill = workflow('bill', {
  input: z.object({ customer: z.string() }),
  concurrency: { key: 'billing/${input.customer}' },
  run: ({ customer }) => charge(customer),
})

const service = await running()
const crane = await client()
await crane.putCap('bank', { on: 'charge', parallel: 20, rate: '90/1s', burst: 10 })
console.log(await Promise.all(['ada', 'ada', 'bob'].map((customer) => bill.run({ customer }))))
await service.stop()
