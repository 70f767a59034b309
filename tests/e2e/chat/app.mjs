// The worker in TypeScript: the shop of app.py with the AI SDK's streamText.

import { createOpenAI } from '@ai-sdk/openai'
import { stepCountIs, streamText, tool } from 'ai6'
import { instrument, serve, step, workflow } from 'crane-runtime'
import { z } from 'zod'

const { MODEL_URL, LEASE } = process.env
instrument()
const model = createOpenAI({ baseURL: `${MODEL_URL}/v1`, apiKey: 'none' }).chat('m')

function shopTool(name, output, options) {
  async function run({ order }) {
    await fetch(`${MODEL_URL}/tool`, { method: 'POST', body: JSON.stringify({ tool: name, order }) })
    return output
  }
  return tool({ inputSchema: z.object({ order: z.string() }), execute: step(name, run, options) })
}

const tools = {
  get_order: shopTool('get_order', { item: 'teapot' }, {}),
  refund: shopTool('refund', 'refunded', { idempotent: false, approve: true }),
}

workflow('vercel', {
  input: z.object({ chat: z.string(), customer: z.string(), text: z.string() }),
  thread: { key: '${input.chat}', confirm: ['refund'] },
  lease: LEASE,
  async run({ text }, ctx) {
    const messages = [...ctx.state([]), { role: 'user', content: text }]
    const result = streamText({ model, tools, messages, stopWhen: stepCountIs(9) })
    ctx.setState([...messages, ...(await result.response).messages])
    return result.text
  },
})

await serve()
