// The asynchronous context, which tells whether the calling code belongs to a task. engine/scope fills it.

import { AsyncLocalStorage } from 'node:async_hooks'

/** Holds what the calling code knows of its workflow or its tool. */
export const storage = new AsyncLocalStorage<object | undefined>()

/** Whether the calling code belongs to a workflow or to a tool. */
export function isInTask(): boolean {
  return storage.getStore() !== undefined
}

/** Calls a function that is no part of the calling workflow or tool. Unlike `detached`, it keeps the program's values. */
export function outside<T>(fn: () => T): T {
  return isInTask() ? storage.run(undefined, fn) : fn()
}
