// A script that pays claims and loses the bank's answers, for sdks/tests/workflows/test_typescript_effects.py.

import { appendFileSync, readFileSync } from 'node:fs'
import { current, step, workflow } from 'crane-runtime'
import { z } from 'zod'

function transfer(claim: string, cents: number): string {
  appendFileSync('charges', `${current().reference}\n`)
  if (claim === 'killed') process.kill(process.pid, 'SIGKILL')
  throw new Error(`no answer about ${cents} cents`)
}

const pay = step('pay', transfer, {
  reconcile: (claim) => readFileSync('charges', 'utf8').includes(current().reference) && `found ${claim}`,
})
const ask = step('ask', transfer, { reconcile: 'ask', approve: { text: 'Pay it?', groups: ['finance'] } })
const settle = workflow('settle', {
  input: z.object({ claim: z.string() }),
  run: ({ claim }) => (claim === 'asked' ? ask : pay)(claim, 700),
})

console.log('result:', await settle.run({ claim: process.argv[2]! }))
