// The twin of sdks/tests/workflows/apps/renamed.py.

import assert from 'node:assert/strict'
import { setImmediate as turn } from 'node:timers/promises'
import { current, step } from 'crane-runtime'
import { z } from 'zod'
import { settings, worker, write as writeFor } from './world.js'

const isNew = settings.code === 'v2'

function write(target: string, text: unknown): void {
  writeFor(current().runId, { target, text: String(text) })
}

const pay = step(
  'pay',
  async (claim: number) => {
    write('pay', claim)
    return 'paid'
  },
  { idempotent: false },
)

const transfer = step('transfer', async (claim: number) => {
  assert.equal(claim, 7)
  write('transfer', current().reference.length)
  return 'transferred'
})

const transferLater = step('transfer_later', async (claim: number) => {
  assert.equal(claim, 7)
  await turn()
  write('transfer', current().reference.length)
  return 'transferred'
})

const audit = step('audit', async (claim: number) => write('audit', claim))

const wire = step(
  'wire',
  async (claim: number): Promise<string> => {
    write('wire', claim)
    throw new Error('the answer was lost')
  },
  { approve: true, reconcile: isNew ? 'ask' : undefined },
)

const payout = worker.workflow(`${settings.workflow}_payout`, {
  input: z.object({ claim: z.number() }),
  run: ({ claim }) => pay(claim),
})

worker.workflow(settings.workflow, {
  input: z.object({ edit: z.string() }),
  lease: `${settings.lease}s`,
  async run({ edit }, ctx) {
    if (edit === 'reconcile') return wire(7)
    if (isNew && edit === 'audit') await audit(7)
    let receipt: string
    if (!isNew || edit === 'audit') receipt = await pay(7)
    else if (edit === 'start') receipt = (await payout.start({ claim: 7 })).runId
    else receipt = await (edit === 'rename' ? transfer(7) : transferLater(7))
    await ctx.signal('go')
    return receipt
  },
})
await worker.run()
