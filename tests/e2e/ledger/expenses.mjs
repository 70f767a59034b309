// The application, which pays a claim with a step or a tool, and books it. expenses.py is its twin.

import {
  current,
  Expired,
  NoEffect,
  Permanent,
  Rejected,
  serve,
  step,
  tool,
  transaction,
  workflow,
} from 'crane-runtime'
import pg from 'pg'
import { z } from 'zod'

const { BANK, BOOKS, WITHOUT } = process.env
const pool = new pg.Pool({ connectionString: BOOKS })

async function post(path, body) {
  const response = await fetch(BANK + path, { method: 'POST', body: JSON.stringify(body) })
  if (response.ok) return response.json()
  const Failure = { 429: NoEffect, 403: Permanent }[response.status] ?? Error
  throw new Failure(`${path} has answered with ${response.status}`)
}

async function sendPayout({ claim, cents }) {
  const { reference, approval } = current()
  return (await post('/pay', { claim, cents, reference, approver: approval?.by ?? null })).payout.receipt
}

async function findPayout({ claim }) {
  return (await post('/search', { claim, reference: current().reference })).receipt
}

const once = WITHOUT === 'reconcile' ? { idempotent: false, timeout: '1m' } : { reconcile: findPayout, timeout: '4s' }
const finance = { groups: ['finance'], notSubmitter: true, timeout: '3d' }
const input = z.object({ claim: z.int(), cents: z.int() })

const pay = step('pay', sendPayout, {
  ...once,
  approve: {
    ...finance,
    when: ({ cents }) => cents > 50_000,
    text: ({ claim, cents }) => `Pay ${cents} cents for claim ${claim}?`,
  },
})

const transfer = tool('transfer', {
  ...once,
  approve: { ...finance, when: '${input.cents > 50000}', text: 'Pay ${input.cents} cents for claim ${input.claim}?' },
  lease: '5s',
  // Most first requests fail, which would keep the breaker open for minutes.
  breaker: { open_max: '5s' },
  input,
  run: sendPayout,
})

async function insert(db, claim, receipt) {
  await db.query('INSERT INTO bookings VALUES ($1, $2)', [claim, receipt])
  await post('/period', { claim })
}

const book =
  WITHOUT === 'transaction'
    ? step('book', (claim, receipt) => insert(pool, claim, receipt))
    : transaction('book', pool, insert)
const mail = step('mail', (claim) => post('/mail', { claim }))

workflow('settle', {
  input: input.extend({ way: z.string() }),
  lease: '5s',
  async run({ claim, cents, way }) {
    let receipt
    try {
      receipt = await (way === 'tool' ? transfer : pay)({ claim, cents })
    } catch (error) {
      if (error instanceof Rejected) return 'rejected'
      if (error instanceof Expired) return 'expired'
      throw error
    }
    await book(claim, receipt)
    await mail(claim)
    return receipt
  },
})

await serve()
