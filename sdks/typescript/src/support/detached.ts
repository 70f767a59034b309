// Keeps the values of a caller's `AsyncLocalStorage`s out of all that outlives the call or serves other callers too.
//
// Applications keep the user or an open transaction there, and each timer, socket, thread and promise inherits them.
// No runtime offers an empty context. That of the SDK's import will not do, since a request may be the importer.

import { AsyncResource } from 'node:async_hooks'
import { MessageChannel } from 'node:worker_threads'
import { isBun, isDeno } from './runtimes.js'

const RESOURCE_TYPE = 'Crane'
/** The symbols by which a resource of Node holds its values: one for each storage, or one for all. */
const NODE_SYMBOLS = ['kResourceStore', 'kAsyncLocalStorageContext', 'context_frame']

/** Calls a function with certain values in all storages. What it sets with `enterWith` reaches no other function. */
export type AsyncContext = <T>(fn: () => T) => T

/** What Deno builds its storages on. */
interface DenoCore {
  getAsyncContext?(): unknown
  setAsyncContext?(context: unknown): void
}

let empty = isDeno ? emptyInDeno() : emptyInNode()
if (isBun) findEmptyInBun()

/** Calls a function in a context in which no storage has a value. */
export const detached: AsyncContext = (fn) => inCopyOf(empty, fn)

/** The context of the calling code. */
export function currentContext(): AsyncContext {
  const resource = new AsyncResource(RESOURCE_TYPE)
  return (fn) => inCopyOf(resource, fn)
}

/** Calls a function in a copy of a resource's context. Without context frames, `enterWith` changes the resource. */
export function inCopyOf<T>(resource: AsyncResource, fn: () => T): T {
  return resource.runInAsyncScope(() => new AsyncResource(RESOURCE_TYPE).runInAsyncScope(fn))
}

function emptyInNode(): AsyncResource {
  const resource = new AsyncResource(RESOURCE_TYPE)
  for (const symbol of Object.getOwnPropertySymbols(resource)) {
    if (NODE_SYMBOLS.includes(symbol.description ?? '')) Reflect.set(resource, symbol, undefined)
  }
  return resource
}

function emptyInDeno(): AsyncResource {
  const deno = Reflect.get(globalThis, 'Deno') as { internal: symbol; [internal: symbol]: { core?: DenoCore } }
  const core = deno[deno.internal]?.core
  const importers = core?.getAsyncContext?.()
  core?.setAsyncContext?.(undefined)
  const resource = new AsyncResource(RESOURCE_TYPE)
  core?.setAsyncContext?.(importers)
  return resource
}

/** Bun hides a resource's values, but delivers a message without any. This one arrives long before the first task. */
function findEmptyInBun(): void {
  const { port1, port2 } = new MessageChannel()
  port1.once('message', () => {
    empty = new AsyncResource(RESOURCE_TYPE)
    port1.close()
  })
  port2.postMessage(null)
}
