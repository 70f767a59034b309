// The worker of the agents in JavaScript. Its argument is a request as for host.py.

import { writeFileSync } from 'node:fs'
import * as crane from 'crane-runtime'
import { z } from 'zod'
import { reach, settings } from './shop.mjs'

/** Returns the function with a point at its start and one at its end. */
async function load(flow) {
  const [app, name] = flow.split('.')
  const module = await import(`./${app}.mjs`)
  return async ({ ticket }) => {
    await reach(ticket, 'start')
    const result = await module[name](ticket)
    await reach(ticket, 'end')
    return result
  }
}

if (settings.alone) {
  console.log(JSON.stringify(await (await load(settings.alone))(settings)))
} else {
  const clock = Date.now
  Date.now = () => clock() + settings.days * 86_400_000
  crane.instrument()
  const worker = new crane.Worker({
    server: settings.url,
    name: settings.name,
    version: settings.version,
    workflowSlots: settings.slots ?? 1000,
    onReady: () => writeFileSync(settings.name, ''),
  })
  const input = z.object({ ticket: z.string() })
  for (const flow of settings.serve) {
    worker.workflow(flow.replace('.', '-'), { input, lease: '300s', ...settings.options, run: await load(flow) })
  }
  await worker.run()
}
