// A tool, and a workflow that calls it. A service would end with `await serve()`.
// prints: WELCOME, ADA

import { configure, tool, workflow } from 'crane-runtime'
import { z } from 'zod'

configure({ name: 'shop', slots: 16 })

const shout = tool('shout', {
  input: z.object({ text: z.string() }),
  maxParallel: 4,
  run: ({ text }) => text.toUpperCase(),
})

const welcome = workflow('welcome', {
  input: z.object({ name: z.string() }),
  run: ({ name }) => shout({ text: `Welcome, ${name}` }),
})

console.log(await welcome.run({ name: 'Ada' }))
