// Real timers of Node that fire when the oracle says so. They are set far ahead, and moved when their turn comes.

import { createHook } from 'node:async_hooks'

/** Less than the hour above which Crane does not keep a timer. */
export const FAR_MS = 3_000_000

/** Node has no public way to move a timer, or to tell whether it was cleared. */
export type Handle = NodeJS.Timeout & { _idleTimeout: number; _onTimeout: (() => void) | null }

/** A timer, and what has to stay in memory for it to have an effect. */
export interface Timer<T = unknown> {
  handle: Handle
  made: T
}

let latest: Handle | undefined
const hook = createHook({
  init(_id, type, _trigger, resource) {
    if (type === 'Timeout') latest = resource as Handle
  },
})

/** Calls what sets a timer, and gets its handle even if that is hidden, as in `AbortSignal.timeout`. */
export function capture<T>(set: () => T): Timer<T> {
  hook.enable()
  try {
    const made = set()
    return { handle: latest!, made }
  } finally {
    hook.disable()
  }
}

export function isPending({ handle }: Timer): boolean {
  return !!handle._onTimeout
}

/** Makes a timer due. */
export function hurry(timer: Timer): void {
  if (!isPending(timer)) return
  timer.handle._idleTimeout = 1
  timer.handle.refresh()
}
