// A run of a workflow, as the program that has started it sees it.

import type { Client, FollowOptions, StreamOptions } from '../client.js'
import type { Event, FollowLink, Run, RunSummary, TextEvent } from '../values.js'

/** A run that has been started. Every method of `Client` takes it in place of an id. */
export class Handle<O> {
  readonly runId: string
  /** The id under the name that runs have in the API. */
  readonly run_id: string
  readonly #client: Client
  readonly #result: (signal?: AbortSignal) => Promise<O>

  constructor(runId: string, client: Client, result: (signal?: AbortSignal) => Promise<O>) {
    this.runId = this.run_id = runId
    this.#client = client
    this.#result = result
  }

  /** Waits for the run's end, and returns its result or throws `RunFailed`. `signal` ends the wait, not the run. */
  result({ signal }: { signal?: AbortSignal } = {}): Promise<O> {
    return this.#result(signal)
  }

  /** Yields the run's events and the text of its models, in one order, until the run ends. */
  stream(options?: StreamOptions): AsyncGenerator<Event | TextEvent> {
    return this.#client.stream(this, options)
  }

  /** Returns the run as it is now. */
  get(): Promise<Run> {
    return this.#client.get(this)
  }

  /** Sends the signal that `ctx.signal(name)` waits for. Signals with the same `key` count once. */
  signal(name: string, data?: unknown, options?: { key?: string }): Promise<RunSummary> {
    return this.#client.signal(this, name, data, options)
  }

  /** Returns a link by which a browser follows the run without a token. */
  followLink(options?: FollowOptions): Promise<FollowLink> {
    return this.#client.followLink(this, options)
  }

  /** Cancels the run, whose undos then run. */
  cancel(): Promise<Run> {
    return this.#client.cancel(this)
  }
}
