// Bodies that go on after a timeout, an interruption or the end of their task. Until they return, they keep their
// places under caps, and their undos wait.
//
// The entries of a function name them. Once its task has ended, the session keeps naming that task, and reports them as
// its progress.

import type { Scope } from './scope.js'

/** The overdue bodies of one task. */
export class Overdue {
  /** Whether it has had any, for which the node may keep places. */
  isUsed = false
  /** Each with the id of its call, and those of the steps around it. */
  readonly #scopes = new Map<Scope, string[]>()
  /** The ids of the calls whose bodies have returned an output that has not reached the node. */
  readonly #reporting: string[] = []

  constructor(readonly onReturn: () => void) {}

  /** The id of the call of each. */
  get ids(): string[] {
    return [...this.#scopes.keys()].map(({ id }) => id!).concat(this.#reporting)
  }

  /** The ids of the calls whose bodies still run, and of the steps around them. */
  get goingOn(): string[] {
    return [...new Set([...this.#scopes.values()].flat())]
  }

  /** Whether any body still runs. */
  get isWorking(): boolean {
    return this.#scopes.size > 0
  }

  has(scope: Scope): boolean {
    return this.#scopes.has(scope)
  }

  /** Notes a body that is left while its code runs. One that awaits a call never goes on. */
  add(scope: Scope): void {
    if (scope.isOver || scope.isHalted || scope.open.size) return
    this.isUsed = true
    const ids: string[] = []
    for (let it: Scope | undefined = scope; it?.id; it = it.call?.scope) ids.push(it.id)
    this.#scopes.set(scope, ids)
  }

  /** Keeps naming a body whose late output is on its way, so that its undo does not begin without that. */
  report({ id }: Scope): void {
    this.isUsed = true
    this.#reporting.push(id!)
  }

  /** The node has answered the late output of this call. */
  reported(id: string): void {
    const at = this.#reporting.indexOf(id)
    if (at < 0) return
    this.#reporting.splice(at, 1)
    this.onReturn()
  }

  /** Notes that code has returned, or has got a promise that is never settled. */
  halt(scope: Scope): void {
    scope.isHalted = true
    if (this.#scopes.delete(scope)) this.onReturn()
  }
}
