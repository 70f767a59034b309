// Workflows that leave their payments to other runs. heirs.py is their twin.

import { Client, current, NoEffect, serve, step, tool, workflow } from 'crane-runtime'
import { z } from 'zod'

async function post(path, { name }) {
  const body = JSON.stringify({ name, reference: current().reference, run: current().runId })
  return (await fetch(process.env.BANK + path, { method: 'POST', body })).json()
}

const input = z.object({ name: z.string() })
const reconcile = async (payee) => (await post('/search', payee)) ?? new NoEffect()
const pay = step('pay', (payee) => post('/pay', payee), { reconcile })
const run = (payee) => pay(payee)
const payer = workflow('typescript_payer', { input, run })
const turn = workflow('typescript_turn', { input, thread: { key: '${input.name}' }, run })
const begin = async (payee) => void (await payer.start(payee))
const middle = workflow('typescript_middle', { input, run: begin })
const submit = async (payee, key) =>
  void (await new Client().submit({ workflow: 'typescript_payer', input: payee, key }))

const ways = {
  child: payer.options({ child: true }),
  start: begin,
  key: (payee) => payer.options({ key: payee.name }).start(payee),
  thread: (payee) => turn.start(payee),
  step: step('in_step', begin),
  tool: tool('typescript_starter', { input, run: begin }),
  client: step('by_client', (payee) => submit(payee)),
  step_key: step('with_key', (payee) => submit(payee, current().key)),
  inner: middle,
  grandchild: middle.options({ child: true }),
  twice: step('twice', (payee) => begin(payee).then(() => begin(payee))),
}

workflow('typescript_family', {
  input: input.extend({ way: z.string() }),
  async run({ way, name }, ctx) {
    async function branch(who) {
      await ctx.signal(who)
      await ways[way]({ name: `${name}-${who}` })
    }

    await Promise.all([branch('ada'), branch('bob')])
  },
})

await serve()
