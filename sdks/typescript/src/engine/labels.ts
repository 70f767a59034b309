// Warns of code that changes `ctx.labels`, which changes no label of the run.
//
// They stay a plain object that may be changed, as in earlier releases. So the change is found by a comparison, when the
// code next makes a call or ends.

import { usersPlace } from '../support/frames.js'
import type { Scope } from './scope.js'
import { warn } from './warnings.js'

type Labels = Record<string, string>

/** The labels that the code of an attempt has got. */
export class ReadLabels {
  /** A copy, because the runs that the code starts take their tenant from the original. */
  readonly labels: Labels
  #before: Labels
  #place = ''

  constructor(labels: Labels) {
    this.labels = { ...labels }
    this.#before = { ...labels }
  }

  /** Returns them, and notes the place for a warning. */
  lend(scope: Scope): Labels {
    this.check(scope)
    this.#place = usersPlace()
    return this.labels
  }

  /** Warns if they have changed since the last check. */
  check(scope: Scope): void {
    const entries = Object.entries(this.labels)
    const isAsBefore = ([name, value]: [string, string]) => this.#before[name] === value
    if (entries.length === Object.keys(this.#before).length && entries.every(isAsBefore)) return
    this.#before = { ...this.labels }
    warnOfLabels(scope, this.#place)
  }
}

/** Gives the warning for code that has changed the labels, which it has got at `place`. */
export function warnOfLabels(scope: Scope, place = usersPlace()): void {
  const problem = `ctx.labels, used at ${place}, was changed, but a run keeps the labels that it started with`
  const advice = 'set them when you start the run, with .options({ labels }), or change a copy'
  warn(scope, 'unrecorded_change', `${problem}; ${advice}`)
}
