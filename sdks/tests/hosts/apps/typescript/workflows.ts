import { appendFile } from 'node:fs/promises'
import { step, workflow } from 'crane-runtime'
import { z } from 'zod'

const reserve = step('reserve', (number: number) => appendFile('effects.txt', `reserved ${number}\n`))

export const order = workflow('order', {
  input: z.object({ number: z.int() }),
  async run({ number }, ctx) {
    await reserve(number)
    await ctx.signal('paid')
    return `v1 ${number}`
  },
})
