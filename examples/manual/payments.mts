// run: postgres
// run: node payments.mjs
// prints: Pay 700.00 EUR for claim 7?
// prints: booked [ { claim: 7, receipt: 'receipt-1' } ]
import assert from 'node:assert/strict'
import { Expired, Rejected, step, transaction, workflow } from 'crane-runtime'
import { server } from 'crane-runtime/testing'
import pg from 'pg'
import { z } from 'zod'

/** Has no idempotency keys, but can search its payouts. */
const bank = {
  payouts: [] as string[],
  pay: (_cents: number, reference: string): string => `receipt-${bank.payouts.push(reference)}`,
  find: (reference: string): string | null =>
    bank.payouts.includes(reference) ? `receipt-${bank.payouts.indexOf(reference) + 1}` : null,
}

const pool = new pg.Pool().on('error', console.error)
await pool.query('CREATE TABLE IF NOT EXISTS bookings (claim integer, receipt text)')

const pay = step('pay', (claim: number, cents: number) => bank.pay(cents, `claim-${claim}`), {
  approve: {
    when: (claim, cents) => cents > 50_000,
    text: (claim, cents) => `Pay ${(cents / 100).toFixed(2)} EUR for claim ${claim}?`,
    groups: ['finance'],
    notSubmitter: true,
    timeout: '3d',
  },
  reconcile: (claim) => bank.find(`claim-${claim}`),
  output: z.string(), // also checks what the look-up finds
  timeout: '30s',
})

const book = transaction('book', pool, async (db, claim: number, receipt: string) => {
  await db.query('INSERT INTO bookings VALUES ($1, $2)', [claim, receipt])
})

const settle = workflow('settle', {
  input: z.object({ claim: z.int(), cents: z.int() }),
  async run({ claim, cents }) {
    try {
      await book(claim, await pay(claim, cents))
    } catch (error) {
      if (error instanceof Rejected || error instanceof Expired) return 'not approved'
      throw error
    }
    return 'paid'
  },
})

await using crane = await server()
crane.loseAnswer(pay)
const forAda = settle.options({ key: 'claim-7', onBehalfOf: 'ada@example.com' })
const run = await forAda.start({ claim: 7, cents: 70_000 })
console.log((await crane.question(run)).text)
await crane.approve(run, { by: 'fay@example.com', groups: ['finance'] })
assert.equal(await run.result(), 'paid')
assert.equal(bank.payouts.length, 1)

console.log('booked', (await pool.query('SELECT * FROM bookings')).rows)
await pool.end()
