// What it would cost to replay a function, and to keep it in memory. Both are estimated from counts, never from a
// clock, so that a workflow behaves the same on a busy machine.

const CALL_MS = 0.05
const RESULT_MS_PER_BYTE = 5 / 1e6
const REQUEST_MS = 2
const REQUEST_MS_PER_BYTE = 30 / 1e6
const FUNCTION_BYTES = 100_000
const CALL_BYTES = 500
// A value takes more room as objects than as JSON, and frameworks copy it.
const COPIES = 4

/** A timer that is not the user's own, and so has no place in the record. */
interface OthersTimer {
  due: number
  isOver(): boolean
}

/** The counts of one attempt. */
export class Cost {
  /** The calls that it has reached, recorded or new. */
  calls = 0
  /** The size of their results. */
  resultBytes = 0
  /** Whether the node has stored a call that the record did not have. */
  hasGrown = false
  #requestMs = 0
  #largestRequest = 0
  #timers: OthersTimer[] = []
  #mostTimers = 16

  /** The time of a replay. */
  get ms(): number {
    return this.calls * CALL_MS + this.resultBytes * RESULT_MS_PER_BYTE + this.#requestMs
  }

  /** The memory of the function. */
  get bytes(): number {
    return FUNCTION_BYTES + this.calls * CALL_BYTES + COPIES * (this.resultBytes + this.#largestRequest)
  }

  /** When the first timer of an installed package is due, on the clock of `performance.now()`. */
  get firstTimer(): number {
    return this.#timers.reduce((first, { due, isOver }) => (isOver() ? first : Math.min(first, due)), Infinity)
  }

  /** Counts a request to a model. */
  addRequest(bytes: number): void {
    this.#requestMs += REQUEST_MS + bytes * REQUEST_MS_PER_BYTE
    this.#largestRequest = Math.max(this.#largestRequest, bytes)
  }

  /** Notes a timer of an installed package. Without `isOver`, it counts until its time. */
  addTimer(delay: unknown, isOver?: () => boolean): void {
    const due = performance.now() + (Number(delay) || 0)
    if (this.#timers.length >= this.#mostTimers) {
      this.#timers = this.#timers.filter((timer) => !timer.isOver())
      this.#mostTimers = 16 + 2 * this.#timers.length
    }
    this.#timers.push({ due, isOver: isOver ?? (() => performance.now() > due) })
  }
}

/** About the length of a decoded value's JSON. */
export function sizeOf(value: unknown): number {
  if (typeof value === 'string') return value.length + 2
  if (typeof value !== 'object' || value === null) return 5
  let size = 2
  if (Array.isArray(value)) for (const item of value) size += sizeOf(item) + 1
  else for (const name in value) size += name.length + 4 + sizeOf(value[name as never])
  return size
}
