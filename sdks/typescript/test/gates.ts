// Named gates, by which a test orders what its steps do.

import { EventEmitter, once } from 'node:events'
import { step } from 'crane-runtime'

const gates = new EventEmitter()
const opened = new Set<string>()

/** Opens a gate for good. */
export function open(gate: string): void {
  opened.add(gate)
  gates.emit(gate)
}

export function isOpen(gate: string): boolean {
  return opened.has(gate)
}

/** Resolves when the gate is open. */
export async function passage(gate: string): Promise<void> {
  if (!opened.has(gate)) await once(gates, gate)
}

/** A step that ends when the gate is open, and returns its name. */
export const pass = step('pass', (gate: string) => passage(gate).then(() => gate))

/** A step that opens a gate. The node has by then recorded all that the function did before this call. */
export const unlock = step('unlock', open)
