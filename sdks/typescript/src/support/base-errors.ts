// The two classes of errors that the layers below errors.ts throw.

/** Thrown by a step or a tool to fail its call without another attempt. */
export class Permanent extends Error {
  override name = 'Permanent'
}

/** The base of all errors that the SDK throws. */
export class CraneError extends Error {
  override name = 'CraneError'
}
