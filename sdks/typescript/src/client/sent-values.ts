// Checks the values that requests carry. The warning travels with the request, to the run that gets the value.

import { changeOf, emitChange } from '../engine/changed-values.js'
import type { Border } from '../serialization/borders.js'
import type { OpenWait } from '../serialization/values.js'

/** Passes a check's result on, for data that has been turned into JSON since. */
export const CHANGED_VALUE = Symbol('changed value')

/** The options of `Client.signal`, as a handle passes them. */
export interface CheckedOptions {
  key?: string
  [CHANGED_VALUE]?: string
}

/** The warning for a value whose receiver has no schema in this process. The process gets it too. */
export function checkSent(
  value: unknown,
  name: Border['name'],
  what: string,
  wait?: Partial<OpenWait>,
): string | undefined {
  const receiver = (wait?.kind === 'ask' || wait?.kind === 'signal') && !wait.schema ? 'plain' : 'unknown'
  // Only a schema makes the check wait.
  const message = changeOf(value, { name, what, receiver }) as string | undefined
  if (message) emitChange(message)
  return message
}
