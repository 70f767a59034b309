// A worker whose tools change their input by validation. It prints each call. validating.py is the same in Python.

import { step, Worker } from 'crane-runtime'
import { z } from 'zod'

const worker = new Worker()

worker.tool('pay', {
  input: z.object({ cents: z.int().transform((euros) => euros * 100) }),
  idempotent: false,
  approve: { when: '${input.cents > 500}' },
  run({ cents }) {
    console.log(JSON.stringify({ event: 'paid', cents }))
    return cents
  },
})

worker.tool('book', {
  input: z.object({
    amount: z.union([z.number(), z.string()]).transform(String),
  }),
  idempotent: false,
  approve: { when: '${input.amount == 1000}' },
  run: async ({ amount }) => amount,
})

const mail = step('mail', (text, to) => void [text, to], { approve: true })

const reply = worker.workflow('reply', {
  input: z.object({ text: z.string(), to: z.string() }),
  run: ({ text, to }) => mail(text, to),
})

if (process.argv[2]) await reply.run(JSON.parse(process.argv[2]))
else await worker.run()
