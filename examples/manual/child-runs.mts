// prints: 2664667000
import { workflow } from 'crane-runtime'
import { z } from 'zod'

const range = (length: number) => Array.from({ length }, (_, index) => index)
const sum = (numbers: number[]) => numbers.reduce((left, right) => left + right, 0)

const part = workflow('part', {
  input: z.object({ first: z.int() }),
  run: ({ first }) => sum(range(500).map((index) => (first + index) ** 2)),
})

const total = workflow('total', {
  input: z.object({ count: z.int() }),
  async run({ count }) {
    const child = part.options({ child: true })
    return sum(await Promise.all(range(count / 500).map((index) => child({ first: 500 * index }))))
  },
})

console.log(await total.run({ count: 2000 }))
