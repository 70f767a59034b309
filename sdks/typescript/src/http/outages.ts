// Tells Crane's answers from those of whatever stands in front of it. To a worker, the others are an outage.

import { ApiError, isRetryable, Unreachable, Unrecognized } from '../errors.js'
import { printable } from '../support/redaction.js'
import type { Endpoint, Request, Response } from './endpoint.js'

// No usual proxy refuses a smaller request for its size.
const LARGE_BYTES = 8 * 1024
// A task has any input that is not far larger than this.
const FETCHED_CHARACTERS = 64 * 1024
/** A member that all releases have in their answer to these requests. */
const MEMBERS = Object.entries({
  heartbeat_ms: /^(POST \/work|PUT \/work\/.+\/output)$/,
  kept: /^POST \/work\/.+\/late$/,
  run: /^POST \/work\/.+\/validated$/,
  name: /^(GET|PUT) \/tools\/[^/]+$/,
  providers: /^GET \/proxy$/,
  $file: /^POST \/files$/,
  run_id: /^(POST \/runs(\/.+\/signals(\/.+)?)?|(GET|DELETE) \/runs\/[^/]+)$/,
})
const LISTS = /^GET \/(caps|runs|schedules|subscriptions|tenants|waits|workers)$/

/** Whether Crane itself has answered with this error. */
export function isOfCrane(error: unknown): error is ApiError {
  return error instanceof ApiError && !['http_error', 'proxy_unauthorized'].includes(error.errorType)
}

/** Whether something else than Crane has turned the request away. */
export function isForeign(error: unknown): boolean {
  return error instanceof ApiError && error.status < 500 && !isOfCrane(error)
}

/** Whether a status is about the size of the request, so that no repeat can pass. */
export function isTooLarge(status: number, sentBytes: number): boolean {
  return [413, 414, 431].includes(status) && sentBytes > LARGE_BYTES
}

/** About how many bytes a request has. */
export function sizeOf({ path, headers = {}, body = '' }: Request): number {
  const isWhole = typeof body === 'string' || body instanceof Uint8Array
  const bytes = isWhole ? Buffer.byteLength(body) : Number(headers['content-length'] ?? Infinity)
  return path.length + JSON.stringify(headers).length + bytes
}

/** Whether a worker that has served repeats the request. */
export function isOutage(error: unknown, request: Request): boolean {
  if (error instanceof ApiError && isTooLarge(error.status, sizeOf(request))) return false
  return isRetryable(error) || isForeign(error) || error instanceof Unrecognized
}

/**
 * Sends a request once. Throws `Unreachable` for a success that does not have the form of Crane's.
 *
 * A task `needsHeader` where the form tells nothing. A client may be behind a gateway that removes headers.
 */
export async function askCrane(node: Endpoint, request: Request, needsHeader = true): Promise<Response> {
  const response = await node.request(request)
  if (!fits(request, response, needsHeader)) throw unrecognized(node, response.status)
  return response
}

/** The error for a success that is not Crane's. */
export function unrecognized({ url }: Endpoint, status: number, encoding = ''): Unreachable {
  const kind = encoding && ` (Content-Encoding ${printable(encoding)})`
  return new Unreachable(url, new Error(`the response with status ${status} is not Crane's${kind}`))
}

function fits({ method, path }: Request, { status, body, json, headers }: Response, needsHeader: boolean): boolean {
  const route = `${method} ${path.split('?')[0]}`
  // The answer to this query is a plan, and no run.
  const member =
    /[?&]plan=only/.test(path) && route === 'POST /runs'
      ? 'steps'
      : MEMBERS.find(([, routes]) => routes.test(route))?.[0]
  if (status === 204) return !member && method !== 'GET'
  if (member) return member in Object(json)
  if (path.startsWith('/work/')) return method === 'GET' && body.length > FETCHED_CHARACTERS
  if (LISTS.test(route)) return Array.isArray(json)
  // The result of a run has no form of its own. Each response of a node has this header.
  return 'x-content-type-options' in headers || !needsHeader
}
