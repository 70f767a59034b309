// Switches a safeguard of the SDK off, for the negative controls.

import { mock } from 'node:test'
import { Handle } from '../../../dist/worker/run-handles.js'
import { Order } from '../../../dist/engine/order.js'
import { Watch } from '../../../dist/engine/changes.js'
import { Origin } from '../../../dist/engine/origins.js'
import { outside } from '../../../dist/support/context.js'
import { Unsent } from '../../../dist/engine/warnings.js'

const [{ add }, { signal }] = [Unsent.prototype, Handle.prototype]
const withoutNotes = () => mock.method(Order.prototype, 'flush', () => {})
const FAULTS: Record<string, (() => unknown) | undefined> = {
  changes: () => mock.method(Watch.prototype, 'settle', () => {}),
  timer_notes: withoutNotes,
  answer_order: withoutNotes,
  origins: () => mock.method(Origin.prototype, 'isOthers', () => false),
  other_runs: () =>
    mock.method(Handle.prototype, 'signal', function (this: Handle<unknown>, name: string, data: unknown) {
      return outside(() => signal.call(this, name, data)).catch(() => {})
    }),
}
let selected = ''

/** Takes the last fault back, and applies this one. Any other name is that of a warning. */
export function select(name: string): void {
  if (name === selected) return
  selected = name
  mock.reset()
  if (!name || FAULTS[name]?.()) return
  mock.method(Unsent.prototype, 'add', function (this: Unsent, kind: string, message: string, step: string) {
    if (kind !== name) add.call(this, kind, message, step)
  })
}
