// A chat with the Vercel AI SDK, whose agent reads the messages that arrive while it works.

import { openai } from '@ai-sdk/openai'
import { generateText, type ModelMessage, stepCountIs, tool } from 'ai'
import { instrument, step, workflow } from 'crane-runtime'
import { z } from 'zod'

instrument()

const inputSchema = z.object({ order: z.string() })
const tools = {
  get_order: tool({
    inputSchema,
    execute: step('get_order', ({ order }: { order: string }) => `${order} is a teapot`),
  }),
  refund: tool({ inputSchema, execute: step('refund', ({ order }: { order: string }) => `refunded ${order}`) }),
}

const support = workflow('support', {
  input: z.object({ chat: z.string(), text: z.string() }),
  thread: { key: '${input.chat}' },
  async run({ text }, ctx) {
    const history: ModelMessage[] = [...ctx.state<ModelMessage[]>([]), { role: 'user', content: text }]
    const result = await generateText({
      model: openai('gpt-6-luna'),
      messages: [...history],
      tools,
      stopWhen: stepCountIs(9),
      async prepareStep() {
        for (const { text } of await ctx.inbox()) history.push({ role: 'user', content: text })
        return { messages: [...history] }
      },
      onStepFinish({ text, toolCalls, response: { messages } }) {
        const own = messages.findLastIndex(({ role }) => role === 'assistant') // before it are earlier steps
        if (text || toolCalls.length) history.push(...messages.slice(own))
      },
    })
    ctx.setState(history)
    return result.text
  },
})

await support.start({ chat: 'c-7', text: 'Order A-17 arrived broken.' })
console.log(await support.run({ chat: 'c-7', text: 'Please refund it.' }))
