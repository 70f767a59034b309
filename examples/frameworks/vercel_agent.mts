// An agent of the Vercel AI SDK that survives crashes, and asks before it refunds.

import { openai } from '@ai-sdk/openai'
import { generateText, stepCountIs, tool } from 'ai'
import { instrument, step, workflow } from 'crane-runtime'
import { z } from 'zod'

instrument()

const tools = {
  get_order: tool({
    description: 'Looks up an order.',
    inputSchema: z.object({ order: z.string() }),
    execute: step('get_order', ({ order }: { order: string }) => `${order} is a teapot for 4200 cents`, { pure: true }),
  }),
  refund: tool({
    description: 'Pays money back.',
    inputSchema: z.object({ order: z.string(), cents: z.int() }),
    execute: step(
      'refund',
      ({ order, cents }: { order: string; cents: number }) => `refunded ${cents} cents for ${order}`,
      { idempotent: false, approve: true },
    ),
  }),
}

const support = workflow('support', {
  input: z.object({ question: z.string() }),
  budget: { tokens: 200_000 },
  async run({ question }) {
    const result = await generateText({
      model: openai('gpt-6-luna'),
      prompt: question,
      tools,
      stopWhen: stepCountIs(9),
    })
    return result.text
  },
})

console.log(await support.run({ question: 'Order A-17 arrived broken. Please refund it.' }))
