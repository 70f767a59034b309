// Lets one loop sleep until its state changes.

/** The longest time that `setTimeout` accepts. */
export const LONGEST_TIMER_MS = 2 ** 31 - 1

/** A condition variable with one waiter. */
export class Wakeup {
  #wake: (() => void) | undefined

  /** Resolves at the next `notify`, or after `ms`. A wait without an end keeps no process alive. */
  wait(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = ms === Infinity ? undefined : setTimeout(() => this.notify(), Math.min(ms, LONGEST_TIMER_MS))
      this.#wake = () => {
        clearTimeout(timer)
        // Messages that have already arrived are handled first, so that their results share a request.
        setImmediate(resolve)
      }
    })
  }

  /** Resolves when the condition is true after a `notify`, or after `ms`. */
  async until(condition: () => boolean, ms = Infinity): Promise<void> {
    const end = performance.now() + ms
    for (let left = ms; left > 0 && !condition(); left = end - performance.now()) await this.wait(left)
  }

  /** Ends the current wait, if any. */
  notify(): void {
    this.#wake?.()
    this.#wake = undefined
  }
}
