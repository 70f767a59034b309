// What runs on Windows' Node. app.py does the same on Python.
import assert from 'node:assert'
import { appendFileSync, writeFileSync } from 'node:fs'
import { configure, File, serve, step, tool, workflow } from 'crane-runtime'
import { z } from 'zod'

assert.equal(process.platform, 'win32')

const charge = step(
  'charge',
  (customer) => {
    appendFileSync('charges', `${customer}\n`)
    return `${customer} paid`
  },
  { idempotent: false },
)

const double = step('double', async (number) => 2 * number)

const shout = tool('shout', {
  input: z.object({ letter: File.schema }),
  output: File.schema,
  run: async ({ letter }) => File.fromBytes(Buffer.from(String(await letter.read()).toUpperCase()), 'loud.txt'),
})

workflow('order', {
  input: z.object({ customer: z.string() }),
  async run({ customer }, ctx) {
    const receipt = await charge(customer)
    await ctx.approve('Ship it?')
    return receipt
  },
})

const doubles = workflow('doubles', {
  input: z.object({ count: z.int() }),
  async run({ count }, ctx) {
    await ctx.sleep('10ms')
    const numbers = await Promise.all(Array.from({ length: count }, (_, number) => double(number)))
    return numbers.reduce((sum, number) => sum + number)
  },
})

const publish = workflow('publish', { input: z.object({ letter: File.schema }), run: (input) => shout(input) })

if (process.argv[2] === 'serve') {
  configure({ name: 'windows' })
  await serve()
} else {
  const total = await doubles.run({ count: 20 })
  const loud = await publish.run({ letter: await File.fromPath('letter.txt') })
  await loud.save('loud.txt')
  writeFileSync('total', String(total))
}
