// A cart as an entity: its changes run one at a time, and its state can be read at any time.
// prints: [ 'tea', 'cup' ]

import { workflow } from 'crane-runtime'
import { z } from 'zod'

const add = workflow('add', {
  input: z.object({ cart: z.string(), item: z.string() }),
  thread: { name: 'cart', key: '${input.cart}' },
  run: ({ item }, ctx) => ctx.setState([...ctx.state<string[]>([]), item]),
})

await add.run({ cart: 'ada', item: 'tea' })
await add.run({ cart: 'ada', item: 'cup' })
console.log((await add.thread('ada').get<string[]>()).state)
