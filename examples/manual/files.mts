// A workflow that takes a file and returns another one.
// prints: DEAR ADA

import { readFile, writeFile } from 'node:fs/promises'
import { File, step, workflow } from 'crane-runtime'
import { z } from 'zod'

await writeFile('letter.txt', 'Dear Ada')

const shout = step('shout', async (letter: File) => {
  const text = String(await letter.read())
  return File.fromBytes(Buffer.from(text.toUpperCase()), 'loud.txt')
})

const publish = workflow('publish', {
  input: z.object({ letter: File.schema }),
  run: ({ letter }) => shout(letter),
})

const loud = await publish.run({ letter: await File.fromPath('letter.txt') })
await loud.save('loud.txt')
console.log(await readFile('loud.txt', 'utf8'))
