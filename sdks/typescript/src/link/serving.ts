// One time of serving, which can be stopped before its server is even known.

import type { Instance } from '../worker/instance.js'
import { interrupted } from './embedded.js'

const SIGNALS = ['SIGTERM', 'SIGINT'] as const

/** A worker from its start to its end. */
export class Serving {
  /** Resolves when runs can name the tools and workflows, or when the worker has stopped before that. */
  readonly ready: Promise<void>
  readonly done: Promise<void>
  /** The signal that stops it. */
  signal: NodeJS.Signals | undefined
  #instance: Instance | undefined
  #stops = 0

  constructor(
    /** The tools and workflows that it serves. */
    readonly names: Set<string>,
    graceMs: number,
    start: (onReady: () => void) => Promise<Instance>,
  ) {
    let onReady!: () => void
    const declared = new Promise<void>((resolve) => (onReady = resolve))
    this.done = start(onReady).then((instance) => {
      this.#instance = instance
      for (let stop = 0; stop < this.#stops; stop++) instance.stop()
      return instance.serve(graceMs)
    })
    this.ready = Promise.race([declared, this.done])
    // Whoever has started it awaits one of the two.
    this.ready.catch(() => {})
  }

  /** Whether all functions have returned. */
  get isIdle(): boolean {
    return this.#instance?.isIdle ?? true
  }

  /** Begins to stop, or hurries. */
  stop(): void {
    this.#stops++
    this.#instance?.stop()
  }

  /** Stops at SIGTERM and Ctrl-C, and resolves at the end. */
  async untilSignal(): Promise<void> {
    const stop = (signal: NodeJS.Signals) => {
      interrupted()
      this.signal ??= signal
      this.stop()
    }
    for (const signal of SIGNALS) process.on(signal, stop)
    try {
      await this.done
    } finally {
      for (const signal of SIGNALS) process.off(signal, stop)
    }
  }
}
