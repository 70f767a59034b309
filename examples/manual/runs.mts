// prints: 3 words
import { setTimeout } from 'node:timers/promises'
import { current, running, step, workflow } from 'crane-runtime'
import { z } from 'zod'

const write = step('write', async (text: string) => {
  for (const word of text.split(' ')) {
    await setTimeout(200)
    current().text(`${word} `)
  }
  return text.split(' ').length
})

const letter = workflow('letter', {
  input: z.object({ name: z.string() }),
  run: ({ name }) => write(`Thank you, ${name}.`),
})

const service = await running()
const handle = await letter.options({ key: 'letter-4711', labels: { customer: 'ada' } }).start({ name: 'Ada' })
for await (const item of handle.stream()) {
  if ('text' in item) process.stdout.write(item.text)
}
console.log(`(${await handle.result()} words)`)
await service.stop()
