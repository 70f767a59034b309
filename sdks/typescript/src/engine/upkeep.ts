// The rules that depend on time: the guard's second, how long an idle function stays, and its suspension.

import { outside } from '../support/context.js'
import { LONGEST_TIMER_MS } from '../support/wakeup.js'
import type { Execution } from './execution.js'
import { hasNearTimer } from './timers.js'

// Branches that do I/O of their own get this long to reach their recorded calls.
const GUARD_MS = 1_000
// When slots are short, functions without timers get this long to leave first.
const CROWDED_MS = 1_000

const IDLE_MS = { waits: 5_000, calls: 600_000 }

/** The timer of one execution. */
export class Upkeep {
  #timer: NodeJS.Timeout | undefined
  idleSince: number | undefined
  /** Since when only its timers keep the function in a worker whose slots are all taken. */
  #crowdedSince: number | undefined
  /** Whether the worker has no room for the function to stay, until its next call. */
  isEvicted = false

  constructor(readonly execution: Execution) {}

  /** Ends the function's rest. Returns since when it was idle, if it was. */
  interrupt(): number | undefined {
    const since = this.idleSince
    clearTimeout(this.#timer)
    this.idleSince = undefined
    this.execution.host.stays.remove(this.execution)
    return since
  }

  /** Notes a new call, after which the function may stay again. */
  noteCall(): void {
    this.#crowdedSince = undefined
    this.isEvicted = false
  }

  /** How long the unreached calls may still be claimed. */
  guardMs(): number {
    const { record, traffic } = this.execution.attempt
    if (!record.unreached.size) return 0
    // A branch that goes through its model calls claims nothing meanwhile.
    if (traffic?.isWorking) return GUARD_MS
    return Math.max(record.claimedAt, traffic?.activeAt ?? 0) + GUARD_MS - performance.now()
  }

  /** Sets the next timer, or lets the function leave, when nothing is to be sent. */
  rest(since: number): void {
    const { record, traffic, bodies } = this.execution.attempt
    const { activity, unsent } = this.execution.attempt.calls
    const exit = traffic?.exit
    if (exit) {
      if (bodies.hasAtMostOnce(exit.stuck)) return
      return exit.how === 'suspend' ? this.execution.suspend() : this.execution.stop('suspended', true)
    }
    const heldMs = this.execution.attempt.arrivals.size ? this.execution.attempt.calls.tend() : undefined
    if (heldMs !== undefined) return this.#wakeIn(heldMs)
    if (this.execution.host.isDraining && activity !== 'steps') {
      const onlyWaits = activity !== 'none' && !unsent.size && !record.unreached.size && !traffic?.hasWithheld
      // Another worker sets its timers again.
      return onlyWaits && !bodies.hasWaiter && !hasNearTimer(this.execution.attempt)
        ? this.execution.suspend()
        : this.execution.stop('suspended', true)
    }
    if (this.execution.refusedAt !== undefined) {
      // The time may have run out since the entry was filled.
      if (!this.execution.attempt.bodies.isAtMostOnceWorking) this.#wakeIn(this.guardMs())
      return
    }
    if (activity === 'steps' || activity === 'none') return
    this.idleSince = since
    // In an evaluation, the node may hold an end back behind a call that the new code never makes, until it leaves.
    const idleMs = IDLE_MS[this.execution.attempt.task.workflow?.replay_of ? 'waits' : activity]
    const now = performance.now()
    const stayMs =
      this.isEvicted || this.execution.rehearsal
        ? 0
        : this.execution.host.stays.until(this.execution.attempt, since) - now
    if (stayMs > 0) return this.#stay(stayMs)
    const left = this.execution.host.isFull ? this.guardMs() : since + idleMs - now
    const keptMs = left > 0 ? left : this.#keptMs()
    if (keptMs > 0) this.#wakeIn(keptMs)
    else this.execution.suspend()
  }

  #stay(ms: number): void {
    this.#wakeIn(Math.min(ms, LONGEST_TIMER_MS - 1))
    this.execution.host.keep(this.execution, this.execution.attempt)
  }

  /** How long its timers keep an idle function in memory, before it is looked at again. */
  #keptMs(): number {
    if (!hasNearTimer(this.execution.attempt)) return 0
    const now = performance.now()
    this.#crowdedSince = this.execution.host.isFull ? (this.#crowdedSince ?? now) : undefined
    return (this.#crowdedSince ?? now) + CROWDED_MS - now
  }

  #wakeIn(ms: number): void {
    // Whether the worker keeps the process alive is up to its thread.
    this.#timer = outside(() => setTimeout(this.execution.wake, Math.max(ms, 0) + 1).unref())
  }
}
