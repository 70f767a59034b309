// What an error of a tool or a step means for its call.

import { OutcomeUnknown, Permanent, Transient } from '../errors.js'
import { InvalidOutput } from '../serialization/outputs.js'
import { duration } from '../serialization/values.js'
import { describe, isUnanswered, members } from './causes.js'
import { type Failure, UNKNOWN } from './messages.js'

/** Whether the error says itself what is to happen. Any other one is worth a line in the log. */
export function isVerdict(error: unknown): boolean {
  return isUnknown(error) || isPermanent(error) || error instanceof Transient
}

/** The failure of an attempt that has thrown this error. */
export function verdict(error: unknown, isIdempotent: boolean): Failure {
  const message = describe(error)
  if (isUnknown(error)) return { kind: 'permanent', message: UNKNOWN + message }
  if (isPermanent(error)) return { kind: 'permanent', message }
  if (error instanceof Transient) return { kind: 'transient', message, retry_after: duration(error.retryAfter) }
  return { kind: 'transient', message: !isIdempotent && isUnanswered(error) ? UNKNOWN + message : message }
}

function isUnknown(error: unknown): boolean {
  return members(error).some((one) => one instanceof OutcomeUnknown || one instanceof InvalidOutput)
}

function isPermanent(error: unknown): boolean {
  return members(error).every((one) => one instanceof Permanent)
}
