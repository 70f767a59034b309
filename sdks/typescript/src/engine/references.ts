// What identifies a call to other services. Payments carry it, so nothing here may change a reference.

import { createHash } from 'node:crypto'
import { CraneError } from '../errors.js'
import type { Scope } from './scope.js'

const STOPPED = 'the step is stopped at its reference, since it may repeat a recorded call'

/** The reference of a step's call, or that of the workflow's function. */
export function referenceOf({ attempt, start }: Scope): string {
  const outer = required(attempt.task.call?.reference)
  if (!start) return outer
  const text = `${outer}/${start.id}/${start.repeats ?? 0}`
  return createHash('sha256').update(text).digest('hex').slice(0, 32)
}

/**
 * The reference for the user's own code.
 *
 * The node learns of the read with the next entry, since such a step probably pays, and another call of it would pay
 * again. If the step may be a recorded payment under a new name, the node withholds the reference, and this stops the
 * step and throws.
 */
export function readReference(scope: Scope): string {
  const { attempt, call, start } = scope
  if (start && attempt.task.accepts?.includes('referenced')) {
    if (start.withhold_reference) {
      attempt.bodies.stopAtReference(scope)
      throw Object.assign(new Error(STOPPED), { name: 'AbortError' })
    }
    // A further attempt keeps the options of the first, which earlier code may have made without a safeguard.
    if (call?.request.body?.isIdempotent || start.attempt > 1) (attempt.outbox.referenced ??= new Set()).add(start.id)
  }
  return referenceOf(scope)
}

/** Returns the reference of a task, or throws if its node has sent none. */
export function required(reference: string | undefined): string {
  if (reference) return reference
  throw new CraneError('this call has no reference, since the node is of an earlier release; upgrade all nodes')
}
