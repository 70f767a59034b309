// Switches a safeguard of the SDK off, for the negative controls.

import { mock } from 'node:test'
import { Handle } from '../../../dist/worker/run-handles.js'
import { Order } from '../../../dist/engine/order.js'
import { Watch } from '../../../dist/engine/changes.js'
import { Origin } from '../../../dist/engine/origins.js'
import { outside } from '../../../dist/support/context.js'
import { Times } from '../../../dist/engine/times.js'
import { Turn } from '../../../dist/engine/turn.js'
import { Unrecorded } from '../../../dist/engine/unrecorded-changes.js'
import { Unsent } from '../../../dist/engine/warnings.js'

const [{ add }, { signal }, { state }, { stringify }] = [Unsent.prototype, Handle.prototype, Turn.prototype, JSON]
const withoutNotes = () => mock.method(Order.prototype, 'flush', () => {})
const FAULTS: Record<string, (() => unknown) | undefined> = {
  changes: () => mock.method(Watch.prototype, 'settle', () => {}),
  timer_notes: withoutNotes,
  answer_order: withoutNotes,
  origins: () => mock.method(Origin.prototype, 'isOthers', () => false),
  hidden_changes: () => mock.method(Unrecorded.prototype, 'end', () => {}),
  contexts: () => mock.method(Watch.prototype, 'addContext', () => {}),
  // A module's functions cannot be replaced, so the record loses the places that a schema must not transform again.
  validators: () =>
    mock.method(JSON, 'stringify', (...args: [unknown]) => stringify(...args)?.replace('[["cents"]]', '[]')),
  times: () => mock.method(Times.prototype, 'wait', () => {}),
  default_state: () =>
    mock.method(Turn.prototype, 'state', function (this: Turn, ...args: Parameters<Turn['state']>) {
      return state.call(this, null) === null ? args[0] : state.apply(this, args)
    }),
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
