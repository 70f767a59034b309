// What an error of a tool or a step means for its call.

import { causeOf, escapedMessage, messageWithCause } from '../compat.js'
import { misuses, NoEffect, OutcomeUnknown, Permanent, recorded, Transient } from '../errors.js'
import { InvalidOutput } from '../serialization/outputs.js'
import { duration } from '../serialization/values.js'
import { describe, isUnanswered, members } from './causes.js'
import type { Failure } from './messages.js'

/** Whether the error says itself what is to happen. Any other one is worth a line in the log. */
export function isVerdict(error: unknown): boolean {
  return isUnknown(error) || isPermanent(error) || error instanceof Transient
}

/** The failure of an attempt that has thrown this error. */
export function verdict(error: unknown, isIdempotent: boolean): Failure {
  const message = describe(error)
  if (isUnknown(error)) return { kind: 'permanent', message: messageWithCause('outcome_unknown', message) }
  if (isPermanent(error)) return { kind: 'permanent', message }
  if (error instanceof Transient) {
    // The words of another service must not pass for the verdict.
    const sent =
      error instanceof NoEffect ? messageWithCause('no_effect', message) : escapedMessage(message, 'Transient')
    return { kind: 'transient', message: sent, retry_after: duration(error.retryAfter) }
  }
  const cause = !isIdempotent && isUnanswered(error) ? 'outcome_unknown' : undefined
  return { kind: 'transient', message: messageWithCause(cause, message) }
}

/** The failure of code that runs at most once. The node reads a plain 'permanent' as "it has had no effect". */
export function inDoubtUnlessRefused(failure: Failure, error: unknown, reconciles = false): Failure {
  // The refusal of an inner call says nothing about what the code has done before.
  const isInner = reconciles && members(error).some((one) => recorded.has(one as object))
  const isRefusal = isPermanent(error) && !isInner && !misuses.has(error as object)
  return isRefusal || causeOf(failure) === 'outcome_unknown' ? failure : { ...failure, kind: 'transient' }
}

function isUnknown(error: unknown): boolean {
  return members(error).some((one) => one instanceof OutcomeUnknown || one instanceof InvalidOutput)
}

function isPermanent(error: unknown): boolean {
  return members(error).every((one) => one instanceof Permanent)
}
