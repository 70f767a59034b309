// Keeps the arguments of a step as they were recorded, until it starts.
//
// If other code has changed them by then, the step gets copies of what was recorded, and its changes of those are
// handed back at its end. Two kinds of change are left in place, unless the step has an approval or `reconcile`: those
// of its own failed attempts, and those of other steps, which share the objects as in plain code.

import { Permanent } from '../errors.js'
import { Copies, Held } from '../mutations/copies.js'
import type { FlatSnapshot } from '../mutations/flat-snapshot.js'
import type { Path } from '../serialization/packing.js'
import { type Call, nameOf } from './call.js'
import { warn } from './warnings.js'

/** Writes arguments as an approver or a look-up gets them. */
export type Shown = (args: unknown[]) => string

/** The recorded arguments of one call that can change. */
export class Given {
  /** What the running attempt has got in their place. */
  copies: Copies | undefined
  #held: Held
  #args: unknown[]
  #refusal: string | undefined
  readonly #written: string | undefined

  /** `changes` is the count of the attempt. `shown` is for a step with an approval or `reconcile`. */
  constructor(
    args: unknown[],
    roots: Map<string, unknown>,
    isIgnored: (path: Path) => boolean,
    private readonly changes: number,
    readonly shown?: Shown,
  ) {
    this.#args = args
    this.#held = new Held(roots, isIgnored)
    this.#written = shown?.(args)
  }

  /** The arguments of the running attempt. Throws if they cannot be the recorded ones. */
  get args(): unknown[] {
    if (this.#refusal) throw new Permanent(this.#refusal)
    return this.copies ? this.#args.map(this.copies.of) : this.#args
  }

  /** The content of these roots, if they are just the held ones, plain and unchanged. */
  flatSnapshotOf(roots: Map<string, unknown>): FlatSnapshot | undefined {
    const { flat, roots: held } = this.#held
    return [...roots].every(([name, value]) => held.get(name) === value) && flat?.isIntact ? flat : undefined
  }

  /** Prepares `args` for the next attempt. `isShared` tells whether a running step has some of the objects. */
  restore(call: Call, isShared: () => boolean): void {
    const mayStay = () => !this.shown && (call.scope.attempt.changes !== this.changes || isShared())
    let lost: string | undefined
    try {
      const needsCopies = this.#held.originals.size || (this.#hasChanged() && !mayStay())
      this.copies = needsCopies ? new Copies(this.#held) : undefined
      lost = this.copies && this.#held.lost
      const { args } = this
      if (this.shown?.(args) !== this.#written) lost ??= 'an argument'
    } catch {
      lost = 'an argument'
    }
    if (!lost) return
    this.copies = undefined
    this.#refusal =
      `${nameOf(call.request)} was not run, because ${lost} changed after the step was called; ` +
      'pass a copy, or change it only after the step has ended'
    warn(call.scope, 'unrecorded_change', this.#refusal, call.step)
  }

  /** Ends an attempt that had copies. Returns the paths at which its changes replace those of other code. */
  handBack(): string[] {
    const [copies, args] = [this.copies!, this.args]
    this.copies = undefined
    if (!this.shown) {
      const roots = new Map([...this.#held.roots].map(([name, value]) => [name, copies.of(value)]))
      this.#held = new Held(roots, this.#held.isIgnored, new Map(copies.originals))
      this.#args = args
    }
    return copies.handBack()
  }

  /** The next attempt goes on from what this one has left. */
  noteFailure(): void {
    try {
      if (!this.shown && !this.#held.originals.size) this.#held = new Held(this.#held.roots, this.#held.isIgnored)
    } catch {
      // The next attempt then gets what this one had at its start.
    }
  }

  #hasChanged(): boolean {
    try {
      return this.#held.hasChanged
    } catch {
      return true
    }
  }
}
