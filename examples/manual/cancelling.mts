// prints: no offer
// prints: cart: tea,jam,bread
// prints: basket: tea,jam,bread
// prints: drew the harbor, and 0 machines are left
import assert from 'node:assert/strict'
import { setTimeout } from 'node:timers/promises'
import { current, running, step, workflow } from 'crane-runtime'
import { z } from 'zod'

async function findRoom(city: string) {
  await setTimeout(600_000, null, { signal: current().abortSignal }) // a slow request
  return `a room in ${city}`
}

const search = step('search', findRoom, { interruptible: true })

const offer = workflow('offer', {
  input: z.object({ city: z.string() }),
  run: async ({ city }, ctx) => (await ctx.race([search(city), ctx.sleep('1s')])) ?? 'no offer',
})

const reserve = step('reserve', (item: string) => item)

const cart = workflow('cart', {
  input: z.object({}),
  async run(_, ctx) {
    const items: string[] = []
    for (;;) {
      const next = await ctx.race([ctx.signal('add', z.string()), ctx.signal('checkout', z.object({}))])
      if (typeof next !== 'string') return items
      items.push(await reserve(next))
    }
  },
})

const basket = workflow('basket', {
  input: z.object({}),
  async run(_, ctx) {
    const items: string[] = []
    const checkout = ctx.signal('checkout', z.object({}))
    for (;;) {
      const next = await Promise.race([ctx.signal('add', z.string()), checkout])
      if (typeof next !== 'string') return items
      items.push(next)
    }
  },
})

const machines = new Set<string>()

const draw = step('draw', (machine: string, scene: string) => {
  assert(machines.has(machine))
  return `drew the ${scene}`
})

const release = step('release', ({ key }: { key: string }) => machines.delete(key))

function startMachine() {
  machines.add(current().key)
  return current().key
}

const rent = step('rent', startMachine, { cleanUp: release })

const render = workflow('render', {
  input: z.object({ scene: z.string() }),
  run: async ({ scene }) => draw(await rent(), scene),
})

const service = await running()
console.log(await offer.run({ city: 'Oslo' }))
for (const [name, flow] of Object.entries({ cart, basket })) {
  const handle = await flow.start({})
  for (const item of ['tea', 'jam', 'bread']) await handle.signal('add', item)
  await handle.signal('checkout')
  console.log(`${name}: ${(await handle.result()).join()}`)
}
console.log(`${await render.run({ scene: 'harbor' })}, and ${machines.size} machines are left`)
await service.stop()
