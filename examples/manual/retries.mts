// prints: cancelled room 7 in Lisbon
// prints: visa has expired
import { current, Permanent, RunFailed, step, workflow } from 'crane-runtime'
import { z } from 'zod'

class Declined extends Permanent {}

const unbook = step('unbook', ({ city, output }: { city: string; output?: string }) => {
  console.log(`cancelled ${output} in ${city}`)
})

function reserve({ city }: { city: string }) {
  if (current().attempt === 1) throw new Error(`the hotel in ${city} is busy`)
  return 'room 7'
}

const book = step('book', reserve, { retry: 5, undo: unbook })

function pay(card: string): void {
  throw new Declined(`${card} has expired`)
}

const charge = step('charge', pay, { idempotent: false })

const trip = workflow('trip', {
  input: z.object({ city: z.string(), card: z.string() }),
  async run({ city, card }) {
    await book({ city })
    await charge(card)
  },
})

try {
  await trip.run({ city: 'Lisbon', card: 'visa' })
} catch (error) {
  if (!(error instanceof RunFailed)) throw error
  console.log(error.message)
}
