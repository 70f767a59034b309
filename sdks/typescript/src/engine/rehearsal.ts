// What a function tells the node in a rehearsal: its declaration, and how far it has got whenever it is quiet.

import { workers } from '../discovery/workers.js'
import { outside } from '../support/context.js'
import { stepNames } from './origins.js'

const QUIET_MS = 1_000
const TICK_MS = 100

/** The member `rehearsal` of the entry that begins a function. The node's declaration is that of the old code. */
export function declared(name: string): string {
  const owner = workers().find(({ workflows }) => workflows.has(name))
  const declaration = owner?.workflows.get(name)?.declaration
  const { strict } = (declaration?.workflow ?? {}) as { strict?: boolean }
  const tools = workers().flatMap(({ tools, steps, workflows }) => [
    ...tools.keys(),
    ...steps.keys(),
    ...workflows.keys(),
  ])
  const steps = stepNames()?.concat(tools.map((tool) => `tool:${tool}`))
  return JSON.stringify({ input_schema: declaration?.input_schema, strict: !!strict, steps })
}

/** Calls `onQuiet` whenever `activity` has stayed the same for a second, until the timer is cleared. */
export function watchQuiet(activity: () => string, onQuiet: () => void): NodeJS.Timeout {
  let [last, ticks] = ['', 0]
  const tick = () => {
    const now = activity()
    ;[last, ticks] = [now, now === last ? ticks + 1 : 0]
    if (ticks * TICK_MS >= QUIET_MS) onQuiet()
  }
  return outside(() => setInterval(tick, TICK_MS))
}
