// What a transaction's function does with other runs and threads. It is sent at once, and a later try repeats none.
//
// Each request gets a key from its content and its number among equal ones in its try. Most routes take that key. For
// the others, the run records the response under it.

import { canonical, hash } from '../engine/identity.js'
import { currentScope, currentTool } from '../engine/scope.js'
import { currentTry } from '../engine/tries.js'
import { ApiError } from '../errors.js'
import { jsonOf, path } from '../http/endpoint.js'
import type { Transport } from '../http/transport.js'
import { byContent } from '../serialization/file-values.js'
import type { Run } from '../serialization/values.js'

const OF_TRY = ':try'
const ADVICE =
  'which takes effect at once, even if the transaction is rolled back; move that call out of the transaction, ' +
  'into the workflow'

/** The user's key, or in a transaction that of the request. There it also warns that the function does `action`. */
export function keyFor(action: string, content: unknown, given?: string): string | undefined {
  const own = currentTry()
  own?.warn('request_in_transaction', action, ADVICE)
  if (!own || given !== undefined) return given
  // Like each key that only one run can have, it names that run.
  return `${runId()}${own.numbered(hash(own.reference + action + byContent(canonical(content))))}${OF_TRY}`
}

/** Whether `keyFor` has made a key. Whatever already has it comes from an equal request of an earlier try. */
export function isTryKey(key: string | undefined): boolean {
  return !!key?.endsWith(OF_TRY) && key.startsWith(`${runId()}`)
}

/** Cancels a run and returns it. In a transaction, it may be cancelled already, since an earlier try does that. */
export async function cancel(transport: Transport, id: string): Promise<Run> {
  const isInTransaction = keyFor('cancels a run', id) !== undefined
  const send = async (method: string) => jsonOf(await transport.request(method, path('runs', id))) as Run
  try {
    return await send('DELETE')
  } catch (error) {
    const run = isInTransaction && error instanceof ApiError && error.status === 409 && (await send('GET'))
    if (run && run.status === 'cancelled') return run
    throw error
  }
}

/** Sends a request whose route takes no key, unless the run has recorded its response in an earlier try. */
export async function withoutKey<T>(action: string, content: unknown, send: () => Promise<T>): Promise<T> {
  const [key, attempt] = [keyFor(action, content), currentScope()?.attempt]
  if (!key || !attempt) return send()
  const id = `:sent.${hash(key)}`
  const recorded = attempt.record.get(id)
  if (recorded) return recorded.value as T
  const response = await send()
  attempt.remember(id, response)
  attempt.wake()
  return response
}

function runId(): string | undefined {
  return currentScope()?.attempt.task.run_id ?? currentTool()?.calling.run_id
}
