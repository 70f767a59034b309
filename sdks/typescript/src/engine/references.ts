// What identifies a call to other services. Payments carry it, so nothing here may change a reference.

import { createHash } from 'node:crypto'
import { CraneError } from '../errors.js'
import type { Scope } from './scope.js'

/** The reference of a step's call, or that of the workflow's function. */
export function referenceOf({ attempt, start }: Scope): string {
  const outer = required(attempt.task.call?.reference)
  if (!start) return outer
  const text = `${outer}/${start.id}/${start.repeats ?? 0}`
  return createHash('sha256').update(text).digest('hex').slice(0, 32)
}

/** Returns the reference of a task, or throws if its node has sent none. */
export function required(reference: string | undefined): string {
  if (reference) return reference
  throw new CraneError('this call has no reference, since the node is of an earlier release; upgrade all nodes')
}
