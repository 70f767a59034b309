// Waits for the end of a run, and turns it into the workflow's result or error.

import { inspect } from 'node:util'
import type { Embedded } from '../discovery/embedded.js'
import { asItemsFailed, asOutcomeUnknown, ITEMS_FAILED } from '../engine/recorded-errors.js'
import { rebuild } from '../engine/recorded-outputs.js'
import { Shown, warningsOf } from '../engine/warnings.js'
import { CraneError, recorded, RunFailed } from '../errors.js'
import type { Task } from '../protocol/messages.js'
import { isReplayWorker } from '../protocol/replay-worker.js'
import { isVerdict } from '../protocol/verdicts.js'
import { withFiles } from '../serialization/file-values.js'
import type { Run } from '../serialization/values.js'
import { detached } from '../support/detached.js'
import type { Definition } from '../workflow/definition.js'
import { retryAdvice } from './runs.js'
import type { ServerAccess } from './server-access.js'
import type { Serving } from './serving.js'
import { type Brief, hasUnknownOutcome } from './summaries.js'

const KEPT_ERRORS = 100

/** How a worker serves now, which decides what is logged and advised. */
interface ServingState {
  readonly own: Serving | undefined
  readonly isBorrowed: boolean
  log(message: string): void
}

/** The results of one worker's runs. */
export class RunResults {
  readonly shown = new Shown((line) => this.worker.log(line))
  /** What the functions of the latest failed runs have thrown. */
  readonly #thrown = new Map<string, unknown>()

  constructor(readonly worker: ServingState) {}

  /** Returns the JSON of a run's result. `notes` is set if the script's next process would join the run. */
  async wait(
    server: ServerAccess,
    { name }: Definition,
    started: Brief,
    { shows, signal, notes }: { shows?: boolean; signal?: AbortSignal; notes?: Embedded },
  ): Promise<unknown> {
    let run = started
    if (run.status === 'completed') run = await server.summaries.end(run, signal)
    else {
      const held = new AbortController()
      const signals = [signal, server.closed]
      const abort = () => held.abort(signals.find((one) => one?.aborted)?.reason)
      for (const one of signals) one?.throwIfAborted()
      for (const one of signals) one?.addEventListener('abort', abort)
      const onHeld = (description: string) => server.isTest && held.abort(new CraneError(description))
      const unwatch = shows || server.isTest ? detached(() => server.questions.watch(run, onHeld)) : undefined
      try {
        run = await server.summaries.end(run, held.signal)
      } finally {
        for (const one of signals) one?.removeEventListener('abort', abort)
        unwatch?.()
      }
    }
    if (server.raise) server.raise(run)
    else for (const warning of warningsOf(run)) this.shown.log(run.run_id, warning)
    if (run.status === 'completed') return run.result
    const whole = run as Run
    if (notes && run.status === 'failed' && whole.unknown_outcomes?.length) notes.hasUnknownOutcome = true
    const isKept = !!notes && run.status === 'failed'
    const advice = server.embedded && !this.worker.own ? retryAdvice(whole, server.questions.place.flag, isKept) : ''
    if (hasUnknownOutcome(run)) {
      throw asOutcomeUnknown(new RunFailed(name, { ...whole, error: run.failure!.message }, undefined, advice), name)
    }
    const error = new RunFailed(name, whole, this.#thrown.get(run.run_id), advice)
    throw run.failure?.type === ITEMS_FAILED ? asItemsFailed(error, name, run.failure) : error
  }

  onHeld({ run_id, tool }: Task): void {
    // `run` shows the two calls.
    if (this.worker.isBorrowed || isReplayWorker()) return
    const why = 'its code no longer matches what the run did earlier'
    const advice = `run \`crane runs show ${run_id}\` to see the difference and how to continue`
    this.worker.log(`workflow ${tool} of run ${run_id} is held, since ${why}; ${advice}`)
  }

  onThrow({ run_id, tool }: Task, error: unknown): void {
    this.#thrown.delete(run_id)
    this.#thrown.set(run_id, error)
    for (const old of this.#thrown.keys()) {
      if (this.#thrown.size <= KEPT_ERRORS) break
      this.#thrown.delete(old)
    }
    // `run` throws the error itself, and a failed call has been logged where it failed.
    if (this.worker.isBorrowed || isVerdict(error) || recorded.has(error as object)) return
    this.worker.log(`workflow ${tool} of run ${run_id} has thrown ${inspect(error)}`)
  }
}

/** A result that does not fit its schema comes as JSON. Its run has the warning. */
export async function readResult({ output }: Definition, json: unknown): Promise<unknown> {
  return output ? rebuild(output, json, '').catch(() => withFiles(json)) : withFiles(json)
}
