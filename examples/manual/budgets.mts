// A budget for a run, and a smaller one for the agent in it.
// prints: 391

import { workflow } from 'crane-runtime'
import { z } from 'zod'

const solve = workflow('solve', {
  input: z.object({ question: z.string() }),
  budget: { tokens: 200_000, time: '15m' },
  run: ({ question }, ctx) =>
    ctx.agent('work', { prompt: question, tools: ['calculator'], budget: { model_calls: 5, on_exhausted: 'finish' } }),
})

console.log(await solve.run({ question: 'What is 17 * 23?' }))
