// An agent that sees only the orders of its customer.
// run: node agents_support.mjs 'Where is order 7?'
// prints: Order 7 of ada is on its way.

import { step, workflow } from 'crane-runtime'
import { z } from 'zod'

const Query = z.object({ customer: z.string(), order: z.number() })

const findOrder = step(
  'find_order',
  ({ customer, order }: z.infer<typeof Query>) => `Order ${order} of ${customer} is on its way.`,
  { input: Query, description: 'Returns the state of an order.' },
)

export const support = workflow('support', {
  input: z.object({ customer: z.string(), question: z.string() }),
  run: ({ customer, question }, ctx) =>
    ctx.agent('reply', { prompt: question, tools: [{ tool: findOrder, input: { customer } }] }),
})

const question = process.argv[2] // such as 'Where is order 7?'
if (question) console.log(await support.run({ customer: 'ada', question }))
