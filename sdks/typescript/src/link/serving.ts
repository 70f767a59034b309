// One time of serving, which can be stopped before its server is even known.

import { interrupted } from './embedded.js'

const SIGNALS = ['SIGTERM', 'SIGINT'] as const

/** What does the serving: this process, or those that it starts. */
export interface Started {
  /** Whether all functions have returned. */
  readonly isIdle: boolean
  serve(graceMs: number): Promise<void>
  stop(): void
  /** Sets whether it keeps the process alive. */
  hold?(isHeld: boolean): void
}

/** A worker from its start to its end. */
export class Serving {
  /** Resolves when runs can name the tools and workflows, or when the worker has stopped before that. */
  readonly ready: Promise<void>
  readonly done: Promise<void>
  /** The signal that stops it. */
  signal: NodeJS.Signals | undefined
  #instance: Started | undefined
  #stops = 0

  constructor(
    /** The tools and workflows that it serves. */
    readonly names: Set<string>,
    graceMs: number,
    start: (onReady: () => void) => Promise<Started>,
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
    this.hold(true)
    this.#instance?.stop()
  }

  /** Sets whether it keeps the process alive, once it is ready. */
  hold(isHeld: boolean): void {
    this.#instance?.hold?.(isHeld || this.#stops > 0)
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
