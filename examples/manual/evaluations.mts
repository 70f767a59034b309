// Records two runs of an agent, which an evaluation can replay.
// prints: 391

import { workflow } from 'crane-runtime'
import { z } from 'zod'

const tutor = workflow('tutor', {
  input: z.object({ question: z.string() }),
  run: ({ question }, ctx) =>
    ctx.agent('answer', { instructions: 'Explain your answer.', prompt: question, tools: ['calculator'] }),
})

for (const question of ['What is 17 * 23?', 'Why is 1 not a prime?']) console.log(await tutor.run({ question }))
