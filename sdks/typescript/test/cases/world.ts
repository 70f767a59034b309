// What the workers share with their test in sdks/tests/workflows: settings, a journal of effects, and gates.

import { existsSync, openSync, writeFileSync, writeSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { Worker } from 'crane-runtime'

export const settings = JSON.parse(process.argv[2]!)
export const worker = new Worker({
  name: settings.flow,
  slots: settings.slots,
  workflowSlots: settings.workflow_slots,
  version: settings.version,
  graceMs: settings.grace_ms,
  onReady: () => writeFileSync(settings.ready, ''),
})
const journal = openSync('journal', 'a')

/** Appends to the journal, in a way that survives a kill. */
export function write(run: string, entry: Record<string, string>): void {
  writeSync(journal, `${JSON.stringify({ run, ...entry })}\n`)
}

export function isOpen(run: string, gate: string): boolean {
  return existsSync(`${run}.${gate}`)
}

export async function passage(run: string, gate: string, signal?: AbortSignal): Promise<void> {
  while (!isOpen(run, gate)) await sleep(50, undefined, { signal, ref: false })
}
