// The twin of sdks/tests/workflows/apps/evaluated.py.

import { AsyncResource } from 'node:async_hooks'
import { step } from 'crane-runtime'
import { z } from 'zod'
import { settings, worker, write } from './world.js'

function effect(target: string, text: string): string {
  write('any', { target, text })
  return text
}

const remember = step('remember', ({ text }: { text: string }) => effect('step', text))
const deliver = worker.tool('deliver', {
  input: z.object({ text: z.string() }),
  run: ({ text }) => effect('tool', text),
})
const other = worker.workflow(`${settings.flow}_other`, { run: () => null })
const launch = step('launch', async () => void (await other.start()), { replay: 'enter' })
const withoutContext = AsyncResource.bind((call: () => Promise<string>) => call().catch(String))

worker.workflow(settings.flow, {
  lease: settings.lease * 1000,
  async run(_, ctx): Promise<unknown> {
    switch (settings.does) {
      case 'lose the context':
        return Promise.all([remember, deliver].map((one) => withoutContext(() => one({ text: 'lost' }))))
      case 'start a run':
        return launch()
      default:
        return remember({ text: `${ctx.runId} ${ctx.key} ${ctx.labels.team}` })
    }
  },
})
await worker.run()
