// A chat that remembers its conversation.
// prints: Your first message was: Hello

import { workflow } from 'crane-runtime'
import { z } from 'zod'

const chat = workflow('chat', {
  input: z.object({ customer: z.string(), text: z.string() }),
  thread: { key: '${input.customer}' },
  run: ({ text }, ctx) => ctx.agent('reply', { prompt: text, continue: ctx.thread, steer: true }),
})

await chat.run({ customer: 'ada', text: 'Hello' })
console.log(await chat.run({ customer: 'ada', text: 'What did I say first?' }))
