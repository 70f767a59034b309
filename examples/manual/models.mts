// One question to a model, with an answer of a given type.
// prints: billing

import { workflow } from 'crane-runtime'
import { z } from 'zod'

const Triage = z.object({ team: z.enum(['billing', 'tech']) })

const triage = workflow('triage', {
  input: z.object({ ticket: z.string() }),
  run: ({ ticket }, ctx) =>
    ctx.llm('sort', { model: 'local', prompt: `Which team handles this? ${ticket}`, output: Triage }),
})

console.log(await triage.run({ ticket: 'I was charged twice.' }))
