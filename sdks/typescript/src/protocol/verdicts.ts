// What an error of a tool or a step means for its call.

import { misuses, NoEffect, OutcomeUnknown, Permanent, recorded, Transient } from '../errors.js'
import { InvalidOutput } from '../serialization/outputs.js'
import { duration } from '../serialization/values.js'
import { describe, isUnanswered, members } from './causes.js'
import { type Failure, NO_EFFECT, UNKNOWN } from './messages.js'

/** Whether the error says itself what is to happen. Any other one is worth a line in the log. */
export function isVerdict(error: unknown): boolean {
  return isUnknown(error) || isPermanent(error) || error instanceof Transient
}

/** The failure of an attempt that has thrown this error. */
export function verdict(error: unknown, isIdempotent: boolean): Failure {
  const message = describe(error)
  if (isUnknown(error)) return { kind: 'permanent', message: UNKNOWN + message }
  if (isPermanent(error)) return { kind: 'permanent', message }
  if (error instanceof Transient) {
    // The words of another service must not pass for the verdict.
    const prefix = error instanceof NoEffect ? NO_EFFECT : message.startsWith(NO_EFFECT) ? 'Transient: ' : ''
    return { kind: 'transient', message: prefix + message, retry_after: duration(error.retryAfter) }
  }
  return { kind: 'transient', message: !isIdempotent && isUnanswered(error) ? UNKNOWN + message : message }
}

/** The failure of code that runs at most once. The node reads a plain 'permanent' as "it has had no effect". */
export function inDoubtUnlessRefused(failure: Failure, error: unknown, reconciles = false): Failure {
  // The refusal of an inner call says nothing about what the code has done before.
  const isInner = reconciles && members(error).some((one) => recorded.has(one as object))
  const isRefusal = isPermanent(error) && !isInner && !misuses.has(error as object)
  return isRefusal || failure.message.startsWith(UNKNOWN) ? failure : { ...failure, kind: 'transient' }
}

function isUnknown(error: unknown): boolean {
  return members(error).some((one) => one instanceof OutcomeUnknown || one instanceof InvalidOutput)
}

function isPermanent(error: unknown): boolean {
  return members(error).every((one) => one instanceof Permanent)
}
