// Gives the warning `changed_value` for a value that its sender has checked at a border.

import type { z } from 'zod'
import { type Border, type Change, cross, type Typed } from '../serialization/borders.js'
import { outside } from '../support/context.js'
import { rebuild } from './recorded-outputs.js'
import { currentScope, currentTool } from './scope.js'
import { ReplayWarning, warn } from './warnings.js'

const MOST_EMITTED = 1_000

const emitted = new Set<string>()

/** The receiver that rebuilds a value by this schema. Without one, it gets plain JSON. */
export function rebuiltBy(schema: z.ZodType | undefined): Typed | 'plain' {
  return schema ? { schema, read: (json) => rebuild(schema, json, '') } : 'plain'
}

/** Checks a value. What its receiver's schema does meanwhile, such as reading the clock, is no part of the calling run. */
export function changeOf(value: unknown, border: Border): Change {
  return outside(() => cross(value, border))
}

/** Checks a value, and warns the calling run if it changes. Returns a promise only if a schema has to be asked. */
export function warnIfChanged(value: unknown, border: Border): Promise<void> | void {
  const change = changeOf(value, border)
  return typeof change === 'object' ? change.then(warnOfChange) : warnOfChange(change)
}

/** Warns the run of the calling workflow, step, tool or look-up. */
export function warnOfChange(message: string | undefined): void {
  if (message === undefined) return
  const [scope, tool] = [currentScope(), currentTool()]
  if (scope) warn(scope, 'changed_value', message)
  else if (tool) tool.onChangedValue(message)
  else emitChange(message)
}

/** Warns this process, once for each message. A node of an earlier release takes no warning from a request. */
export function emitChange(message: string): void {
  if (emitted.has(message) || emitted.size >= MOST_EMITTED) return
  emitted.add(message)
  outside(() => process.emitWarning(new ReplayWarning(message, 'changed_value')))
}
