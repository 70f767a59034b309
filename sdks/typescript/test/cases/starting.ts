// A workflow, a step and a tool that start other runs: the twin of sdks/tests/workflows/apps/starting.py.

import { Client, current, step, Transient } from 'crane-runtime'
import { z } from 'zod'
import { worker } from './world.js'

const input = z.object({
  how: z.string(),
  options: z.object({ key: z.string().optional(), labels: z.record(z.string(), z.string()).optional() }),
})
const other = worker.workflow('starting_other', { run: () => null })

async function begin({ how, options }: z.output<typeof input>, { attempt }: { attempt: number }): Promise<string> {
  if (how === 'retried' && attempt === 1) throw new Transient('once more')
  if (how === 'start') return (await other.options(options).start()).runId
  if (how === 'stored') return (await new Client().runPlan('stored', options)).run_id
  return (await new Client().submit({ workflow: 'starting_other', ...options })).run_id
}

const inStep = step('in_step', (request: z.output<typeof input>) => begin(request, current()))
const inTool = worker.tool('in_tool', { input, run: begin })

worker.workflow('starting', {
  input: input.extend({ where: z.string() }),
  run: ({ where, ...request }, ctx) =>
    where === 'tool' ? inTool(request) : where === 'step' ? inStep(request) : begin(request, ctx),
})

await worker.run()
