// What an error of a tool or a step means for its call.

import { escapedMessage, quotedCause, type ReportedCause } from '../compat.js'
import { misuses, NoEffect, OutcomeUnknown, Permanent, recorded, Transient } from '../errors.js'
import { InvalidOutput } from '../serialization/outputs.js'
import { duration } from '../serialization/values.js'
import { describe, isUnanswered, members } from './causes.js'
import { caused, type Failure } from './messages.js'

/** A recorded error that says that its call may have had an effect. `text` is the message that the code has got. */
export interface UnknownOutcome {
  cause: ReportedCause
  text: string
}

const harmless = new WeakSet<object>()

/** Gives a library's error the meaning of `NoEffect`. It keeps its class, by which the caller catches it. */
export function withoutEffect(error: Error): Error {
  harmless.add(error)
  return error
}

/** Whether the error says itself what is to happen. Any other one is worth a line in the log. */
export function isVerdict(error: unknown): boolean {
  return isUnknown(error) || isPermanent(error) || error instanceof Transient
}

/** The failure of an attempt that has thrown this error. */
export function verdict(error: unknown, isIdempotent: boolean): Failure {
  const message = describe(error)
  if (harmless.has(error as object)) return caused('transient', 'no_effect', message)
  if (isUnknown(error)) return caused('permanent', 'outcome_unknown', message)
  if (isPermanent(error)) return { kind: 'permanent', message }
  if (error instanceof Transient) {
    const retry_after = duration(error.retryAfter)
    if (error instanceof NoEffect) return { ...caused('transient', 'no_effect', message), retry_after }
    // The words of another service must not pass for the verdict.
    return { kind: 'transient', message: escapedMessage(message, 'Transient'), retry_after }
  }
  return caused('transient', !isIdempotent && isUnanswered(error) ? 'outcome_unknown' : undefined, message)
}

/**
 * The failure with the cause of an inner call, if it passes on the unknown outcome of that call.
 *
 * Code does that with `throw new Permanent(error.message)`. Nothing links the two errors, so `met` has the unknown
 * outcomes that the workflow has got so far.
 */
export function withInnerCause(failure: Failure, met: readonly UnknownOutcome[]): Failure {
  if (failure.cause) return failure
  for (const inner of met) {
    const cause = quotedCause(failure.message, inner.cause, inner.text)
    if (cause) return { ...failure, cause }
  }
  return failure
}

/** The failure of code that runs at most once. The node reads a plain 'permanent' as "it has had no effect". */
export function inDoubtUnlessRefused(failure: Failure, error: unknown, reconciles = false): Failure {
  // The refusal of an inner call says nothing about what the code has done before.
  const isInner = reconciles && members(error).some((one) => recorded.has(one as object))
  const isRefusal = isPermanent(error) && !isInner && !misuses.has(error as object)
  const saysUnknown = failure.cause === 'outcome_unknown' || failure.cause === 'invalid_output'
  return isRefusal || saysUnknown ? failure : { ...failure, kind: 'transient' }
}

/** Whether an at-most-once call is in doubt after this failure. */
export function leavesDoubt({ kind, cause }: Failure): boolean {
  return cause ? cause !== 'no_effect' : kind !== 'permanent'
}

function isUnknown(error: unknown): boolean {
  return members(error).some((one) => one instanceof OutcomeUnknown || one instanceof InvalidOutput)
}

function isPermanent(error: unknown): boolean {
  return members(error).every((one) => one instanceof Permanent)
}
