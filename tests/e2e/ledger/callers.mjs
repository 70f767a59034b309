// An application whose callers give a slow payment up, and try again. callers.py has the ways of Python.

import { current, serve, step, workflow } from 'crane-runtime'
import pRetry from 'p-retry'
import { z } from 'zod'

const PATIENCE_MS = 300

async function post(path, body) {
  return (await fetch(process.env.BANK + path, { method: 'POST', body: JSON.stringify(body) })).json()
}

async function sendPayout(claim) {
  return (await post('/pay', { claim, cents: 100, reference: current().reference, approver: null })).payout.receipt
}

async function findPayout(claim) {
  return (await post('/search', { claim, reference: current().reference })).receipt
}

const pay = step('pay', sendPayout, { reconcile: findPayout, timeout: '10m' })
const announce = step('announce', (claim) => post('/try', { claim }))

workflow('settle', {
  input: z.object({ claim: z.int(), way: z.string() }),
  lease: '5m',
  async run({ claim, way }, ctx) {
    if (way === 'p-retry') {
      const tryOnce = async () => {
        await announce(claim)
        return pay.options({ signal: AbortSignal.timeout(PATIENCE_MS) })(claim)
      }
      return pRetry(tryOnce, { retries: Infinity, minTimeout: 50, factor: 1 })
    }
    for (;;) {
      await announce(claim)
      const receipt = await ctx.race([pay(claim), ctx.sleep(PATIENCE_MS)])
      if (receipt) return receipt
    }
  },
})

await serve()
