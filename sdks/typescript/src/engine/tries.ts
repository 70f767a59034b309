// The try of a transaction that the calling code belongs to.
//
// A transaction's function runs again after each rollback, and only its own writes are taken back. What it does beside
// them finds the try here: requests to Crane, and statements on other connections.

import { AsyncLocalStorage } from 'node:async_hooks'
import { clientObserver } from '../http/caller.js'
import { storage } from '../support/context.js'
import { callers, ownerOf, placeOf } from '../support/frames.js'
import { currentScope, currentTool } from './scope.js'
import type { Permit } from './transaction-permits.js'
import { warn, type WarningKind } from './warnings.js'

const FRAMES = 30

const tries = new AsyncLocalStorage<Try>()

/** One call of a transaction's function. */
export class Try {
  /** Whether the function has not ended. */
  isOpen = true
  /** The context of its step or its undo. */
  readonly task = storage.getStore()
  #counts: Map<string, number> | undefined
  #warned: Set<string> | undefined

  constructor(
    readonly what: string,
    readonly reference: string | undefined,
    readonly permit: Permit | undefined,
  ) {}

  /** The name of a request, with its number among the equal ones of this try. */
  numbered(name: string): string {
    const number = (this.#counts?.get(name) ?? 0) + 1
    ;(this.#counts ??= new Map()).set(name, number)
    return `${name}.${number}`
  }

  /** Warns of what the function does, once for each place that the frames show. An undo can only log that. */
  warn(kind: WarningKind, action: string, advice: string, frames = callers(Try.prototype.warn, FRAMES)): void {
    // A library that runs a query when it is awaited, as Drizzle does, has no frame of the user above it.
    const frame = frames.find((one) => ownerOf(one) === 'user')
    const place = frame ? ` at ${placeOf(frame)}` : ''
    const [scope, message] = [currentScope(), `${this.what} ${action}${place}, ${advice}`]
    if (scope?.isOver || this.#warned?.has(message)) return
    ;(this.#warned ??= new Set()).add(message)
    if (scope) warn(scope, kind, message)
    else currentTool()?.context.logger.warn(message)
  }
}

/** Calls a transaction's function. It has no `reference` if it runs unprotected, as outside of workflows. */
export async function inTry(
  what: string,
  reference: string | undefined,
  permit: Permit | undefined,
  fn: () => unknown,
): Promise<unknown> {
  const own = new Try(what, reference, permit)
  try {
    return await tries.run(own, fn)
  } finally {
    own.isOpen = false
  }
}

/** Whether the calling code belongs to the function of an open transaction. */
export function isInTransaction(): boolean {
  return !!tries.getStore()?.isOpen
}

/** The try of a protected transaction, also for code that its function has not awaited. */
export function currentTry(): Try | undefined {
  const own = tries.getStore()
  // A library may call back another task's code in this context.
  return own?.reference && own.task === storage.getStore() ? own : undefined
}

clientObserver.onWait = () => {
  const own = currentTry()
  return own?.isOpen ? own.permit?.setAside() : undefined
}
