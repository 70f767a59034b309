// The calls that have ended and are not handed over yet, in the recorded order.

import type { Call } from './call.js'

/** A binary heap by `seq`. */
export class EndedCalls {
  readonly #calls: Call[] = []

  get size(): number {
    return this.#calls.length
  }

  /** The call that ended first. */
  get first(): Call | undefined {
    return this.#calls[0]
  }

  push(call: Call): void {
    const calls = this.#calls
    let at = calls.length
    while (at > 0 && seq(call) < seq(calls[(at - 1) >> 1]!)) {
      calls[at] = calls[(at - 1) >> 1]!
      at = (at - 1) >> 1
    }
    calls[at] = call
  }

  /** Removes the call that ended first. */
  pop(): Call | undefined {
    const calls = this.#calls
    const [first, last] = [calls[0], calls.pop()]
    if (!last || !calls.length) return first
    let at = 0
    for (let child = 1; child < calls.length; child = 2 * at + 1) {
      if (child + 1 < calls.length && seq(calls[child + 1]!) < seq(calls[child]!)) child++
      if (seq(last) <= seq(calls[child]!)) break
      calls[at] = calls[child]!
      at = child
    }
    calls[at] = last
    return first
  }
}

function seq(call: Call): number {
  return call.end?.seq ?? 0
}
