// The errors that the SDK throws, and those that tools throw.

import type { Duration } from './values.js'

/** Thrown by a tool to fail its step without another attempt. */
export class Permanent extends Error {
  override name = 'Permanent'
}

/** Thrown by a tool that may have had its effect. Its step fails with `outcome_unknown` and is not repeated. */
export class OutcomeUnknown extends Error {
  override name = 'OutcomeUnknown'
}

/** Thrown by a tool to fail this attempt, like any other error, and to delay the next one. */
export class Transient extends Error {
  override name = 'Transient'
  readonly retryAfter: Duration | undefined

  constructor(message: string, options: ErrorOptions & { retryAfter?: Duration } = {}) {
    super(message, options)
    this.retryAfter = options.retryAfter
  }
}

/** The base of all errors that the SDK throws. */
export class CraneError extends Error {
  override name = 'CraneError'
}

/** No complete response arrived. If `sent` is true, the request may still have had its effect. */
export class Unreachable extends CraneError {
  override name = 'Unreachable'
  readonly code: string | undefined

  constructor(
    url: string,
    cause: Error & { code?: string },
    readonly sent = true,
  ) {
    super(`cannot reach ${url}: ${cause.message || cause.code}; check CRANE_SERVER and that Crane runs`, { cause })
    this.code = cause.code
  }
}

interface ErrorBody {
  error_type: string
  detail: string
  details?: { errors?: { path: string; message: string }[]; [name: string]: unknown }
}

/** The server refused a request. `errorType`, `detail` and `details` are those of its response. */
export class ApiError extends CraneError {
  override name = 'ApiError'
  readonly errorType: string
  readonly detail: string
  readonly details: NonNullable<ErrorBody['details']>

  constructor(
    readonly status: number,
    readonly body: string,
    readonly retryAfterMs = 0,
  ) {
    const { error_type, detail, details } = parse(body)
    const more = (details?.errors ?? []).filter((error) => !detail.includes(error.message))
    super(
      [`${detail} (${status} ${error_type})`, ...more.map((error) => `  ${error.path}: ${error.message}`)].join('\n'),
    )
    this.errorType = error_type
    this.detail = detail
    this.details = details ?? {}
  }
}

function parse(body: string): ErrorBody {
  try {
    const error = JSON.parse(body) as ErrorBody
    if (error.error_type && error.detail) return error
  } catch {
    // Proxies respond with pages of their own.
  }
  return { error_type: 'http_error', detail: body.slice(0, 200).replace(/\s+/g, ' ') }
}

/** Whether the same request may succeed later. */
export function isRetryable(error: unknown): error is ApiError | Unreachable {
  if (error instanceof ApiError) return error.status === 408 || error.status === 429 || error.status >= 500
  return error instanceof Unreachable
}
