// Checks the values that requests carry. The warning travels with the request, to the run that gets the value.

import { changeOf, emitChange } from '../engine/changed-values.js'
import type { Call } from '../http/transport.js'
import type { Border } from '../serialization/borders.js'
import { classesOf } from '../serialization/classes.js'
import { outside } from '../support/context.js'

/** What a sender says of the value in a request. */
type Remarks = Pick<Call, 'changedValue' | 'classes'>

/** Passes a check's result on, for data that has been turned into JSON since. */
export const CHANGED_VALUE = Symbol('changed value')

/** The options of `Client.signal`, as a handle passes them. */
export interface CheckedOptions {
  key?: string
  [CHANGED_VALUE]?: Remarks
}

/** Checks a value whose receiver has no schema in this process. The process gets a warning too. */
export function checkSent(value: unknown, name: Border['name'], what: string): Remarks {
  // Only a schema makes the check wait.
  const changedValue = changeOf(value, { name, what, receiver: 'unknown' }) as string | undefined
  if (!changedValue) return { classes: outside(() => classesOf(value)) }
  emitChange(changedValue)
  return { changedValue }
}
