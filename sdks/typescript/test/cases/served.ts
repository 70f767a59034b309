// A script whose undo or agent's tool kills it, for sdks/tests/workflows/test_typescript_step_tools.py.

import { appendFileSync, existsSync, readFileSync } from 'node:fs'
import { current, Permanent, serve, step, workflow } from 'crane-runtime'
import { z } from 'zod'

const { UNDO = 'unbook', ATTEMPTS = '2' } = process.env

function chargeAndDie(): string {
  const isFirst = !existsSync('charges')
  appendFileSync('charges', `${current().reference}\n`)
  if (isFirst) process.kill(process.pid, 'SIGKILL')
  return 'again'
}

function reconcile(): string | false {
  console.log('looked up')
  return readFileSync('charges', 'utf8').includes(current().reference) && 'found'
}

const unbook = step(UNDO, chargeAndDie, { reconcile })
const book = step('book', () => 'room 7', { undo: unbook })
const refund = step('refund', chargeAndDie, { reconcile, input: z.object({}) })
const search = step('search', () => 'none', { retry: Number(ATTEMPTS), input: z.object({}) })
const trip = workflow('trip', {
  input: z.object({ role: z.string() }),
  async run({ role }, ctx) {
    await book()
    if (role === 'undo') throw new Permanent('declined')
    const tool = role === 'tool' ? refund : search
    const answer = await ctx.agent('help', { model: 'm', prompt: 'Go.', tools: [{ tool, approve: 'never' }] })
    return role === 'tool' ? answer : ctx.approve('Go on?')
  },
})

const role = process.argv[2]
if (role) console.log('result:', await trip.run({ role }).catch((error: Error) => error.message))
else await serve()
