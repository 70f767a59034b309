// Bodies that go on after a timeout or the end of their task. Until they return, they keep their places under caps.
//
// The entries of a function name them. Once its task has ended, the session keeps naming that task instead.

import type { Scope } from './scope.js'

/** The overdue bodies of one task. */
export class Overdue {
  /** Whether it has had any, for which the node may keep places. */
  isUsed = false
  readonly #scopes = new Set<Scope>()

  constructor(readonly onReturn: () => void) {}

  /** The id of the call of each. */
  get ids(): string[] {
    return [...this.#scopes].map(({ id }) => id!)
  }

  /** Notes a body that is left while its code runs. One that awaits a call never goes on. */
  add(scope: Scope): void {
    if (scope.isOver || scope.isHalted || scope.open.size) return
    this.isUsed = true
    this.#scopes.add(scope)
  }

  /** Notes that code has returned, or has got a promise that is never settled. */
  halt(scope: Scope): void {
    scope.isHalted = true
    if (this.#scopes.delete(scope)) this.onReturn()
  }
}
