// The twin of sdks/tests/workflows/apps/rehearsed.py.

import { modelUrl, step } from 'crane-runtime'
import { z } from 'zod'
import { settings, worker, write } from './world.js'

const { edit } = settings as unknown as { edit: string }
const name = edit === 'name' ? 'note' : 'remember'
const undo = worker.tool(edit === 'undo' ? 'erase' : 'forget', { input: z.object({}), run() {} })
const remember = step(name, ({ text }: { text: string }) => write('any', { target: 'step', text }), { undo })

async function consult(text: string): Promise<void> {
  const messages = [
    { role: 'system', content: edit === 'instructions' ? 'Be brief.' : 'Help.' },
    { role: 'user', content: edit === 'message' ? `${text}!` : text },
  ]
  const body = JSON.stringify({ model: 'm', stream: true, messages })
  const headers = { 'content-type': 'application/json' }
  await (await fetch(`${modelUrl('openai')}/chat/completions`, { method: 'POST', body, headers })).text()
}

worker.workflow(settings.workflow ?? settings.flow, {
  input: z.object({ text: z.string(), amount: edit === 'input' ? z.number() : z.number().optional() }),
  async run({ text }, ctx): Promise<void> {
    await remember({ text: `${ctx.key} ${JSON.stringify(ctx.labels)}` })
    await consult(text)
    await ctx.approve('Pay?')
  },
})
await worker.run()
