// A workflow that pays in one of many ways. till.py is its twin.

import { current, NoEffect, Permanent, serve, step, tool, workflow } from 'crane-runtime'
import { z } from 'zod'

async function post(path, name) {
  const body = JSON.stringify({ name, reference: current().reference })
  return (await fetch(process.env.BANK + path, { method: 'POST', body })).json()
}

const run = ({ name }) => post('/pay', name)
const reconcile = async () => (await post('/search')) ?? new NoEffect()
const input = z.object({ name: z.string() })
const timeout = '5m'

const calls = {
  step: step('step', run, { idempotent: false, timeout }),
  found_step: step('found_step', run, { reconcile, timeout, retry: 1 }),
  tool: tool('typescript_tool', { idempotent: false, timeout, input, run }),
  found_tool: tool('typescript_found_tool', { reconcile, timeout, input, run }),
  repeatable: step('repeatable', run, { timeout }),
}
const reserve = step('reserve', ({ name }) => name, { undo: calls.tool })

workflow('typescript_order', {
  input: input.extend({ way: z.string() }),
  async run({ way, name }, ctx) {
    async function branch(who) {
      await ctx.signal(who)
      return calls.found_step({ name: `${name}-${who}` })
    }

    if (way === 'pair') return Promise.all([branch('ada'), branch('bob')])
    await ctx.signal('go')
    if (way === 'undo') {
      await reserve({ name })
      throw new Permanent('sold out')
    }
    if (way.startsWith('agent_'))
      return ctx.agent('clerk', {
        prompt: name,
        tools: [{ name: way.replace('agent', 'typescript'), approve: 'never' }],
      })
    if (way === 'sleep') await ctx.sleep('10ms')
    return (calls[way] ?? calls.step)({ name })
  },
})

await serve()
