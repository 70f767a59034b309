// A cart as an entity: its changes run one at a time, and its state can be read at any time.
// prints: [ 'tea', 'cup' ]

import { workflow } from 'crane-runtime'
import { z } from 'zod'

const Cart = z.looseObject({ items: z.array(z.string()) }) // keeps the fields that another code version adds

const add = workflow('add', {
  input: z.object({ cart: z.string(), item: z.string() }),
  thread: { name: 'cart', key: '${input.cart}' },
  run({ item }, ctx) {
    const cart = ctx.state({ items: [] }, Cart)
    cart.items.push(item)
    ctx.setState(cart)
  },
})

await add.run({ cart: 'ada', item: 'tea' })
await add.run({ cart: 'ada', item: 'cup' })
console.log((await add.thread('ada').get(Cart)).state?.items)
