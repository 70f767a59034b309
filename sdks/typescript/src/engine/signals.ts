// The signals of one attempt: when the function may get the next one, and which ones have gone back unread.
//
// The node gives a running function one signal after each entry with `blocked`. All waits that the function makes
// before it blocks therefore compete, and the losers of a race are dropped before the next signal comes.

import { returnedSignal } from '../compat.js'
import type { Call } from './call.js'
import type { Item } from './wire.js'

/** With the name of a signal, it is the target of a wait for that signal. */
export const SIGNAL = 'signal:'

/** What an attempt knows about its waits for signals. */
export class Signals {
  /** The waits that have got a signal, and whose promises stay pending until its schema has checked it. */
  readonly checking = new Set<Call>()
  /** How many waits for signals are open. */
  open = 0
  /** Whether a signal has come or was read since the node last heard that the function is blocked. */
  #hasNews = false
  #isTold = false
  /** For each wait whose signal has gone back, the `seq` of that end. */
  #returned: Map<string, unknown> | undefined

  /** Whether the node needs to know when the function blocks. */
  get needBlocked(): boolean {
    return this.open > 0 || this.#hasNews
  }

  /** Whether an entry is due as soon as the function blocks, even an empty one. */
  get oweBlocked(): boolean {
    return !this.#isTold && this.needBlocked
  }

  /** Notes whether the latest entry has told the node that the function is blocked. */
  told(isBlocked: boolean): void {
    this.#isTold = isBlocked
    if (isBlocked) this.#hasNews = false
  }

  /** The node has not taken the latest entry, or not all of it. */
  untold(): void {
    this.#hasNews ||= this.#isTold
    this.#isTold = false
  }

  /** Looks at an item of an answer, whether or not the function awaits it. */
  see(item: Item): void {
    if (item.seq === undefined) {
      const id = returnedSignal(item)
      if (id) (this.#returned ??= new Map()).set(id, item.value)
    } else if (item.target?.startsWith(SIGNAL)) {
      this.#noteNews()
    }
  }

  /** The check of a signal has ended. An entry may have listed its wait as unread, so another one has to follow. */
  endCheck(call: Call): void {
    if (this.checking.delete(call)) this.#noteNews()
  }

  /** Whether the signal that has ended this wait has gone back, and so must not be read. */
  hasReturned({ id, end }: Call): boolean {
    return !!end && this.#returned?.get(id) === end.seq
  }

  #noteNews(): void {
    this.#hasNews = true
    this.#isTold = false
  }
}
