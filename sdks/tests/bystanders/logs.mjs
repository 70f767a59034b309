// Has the text in its argument reach the worker's log in every way. Its twin is logs.py.

import { current, ReplayWarning, running, step, tool, workflow } from 'crane-runtime'
import { z } from 'zod'

const input = z.object({ text: z.string() })
const ignore = () => null

const inTool = tool('in_tool', {
  input,
  run: ({ text }, { logger }) => {
    logger.warn('tool logs %s', text)
    throw new Error(`tool fails ${text}`, { cause: new Error(`cause ${text}`) })
  },
})
const inStep = step(
  'in_step',
  (text) => {
    current().logger.warn(new Error(`step logs ${text}`))
    throw new Error(`step fails ${text}`)
  },
  { retry: 1 },
)
const flow = workflow('flow', {
  input,
  run: async ({ text }, ctx) => {
    ctx.logger.warn(`workflow logs ${text}`)
    await inTool.options({ retry: 1 })({ text }).catch(ignore)
    await inStep(text).catch(ignore)
    throw new Error(`workflow fails ${text}`)
  },
})

const text = process.argv[2]
const service = await running()
await flow.run({ text }).catch(ignore)
await service.stop()
process.emitWarning(new ReplayWarning(`kit warns ${text}`, 'misuse'))
