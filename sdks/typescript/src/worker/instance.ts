// One start of a worker: the session's thread, the runner, and the order in which they stop.

import { Worker as Thread } from 'node:worker_threads'
import { ApiError } from '../errors.js'
import type { Command, Notice, Setup } from './protocol.js'
import { type Host, Runner } from './runner.js'
import { Wakeup } from './wakeup.js'

const CLEANUP_MS = 1_000

/** The functions that an instance calls. */
export type Hooks = Pick<Host, 'call' | 'isIdempotent' | 'log'> & { onReady?: () => void }

/** A started worker. */
export class Instance {
  readonly #thread: Thread
  readonly #runner: Runner
  readonly #changed = new Wakeup()
  #stops = 0
  #hasEnded = false
  #error: Error | undefined

  constructor(
    setup: Setup,
    readonly hooks: Hooks,
  ) {
    // The program's own flags, such as loaders and --eval, do not suit this thread.
    this.#thread = new Thread(new URL('./thread.js', import.meta.url), { workerData: setup, execArgv: [] })
    this.#thread.on('message', (notice: Notice) => this.#handle(notice))
    this.#thread.on('error', (error) => this.#end(error))
    const send = (command: Command) => this.#send(command)
    this.#runner = new Runner({
      ...hooks,
      slots: setup.slots,
      send,
      onIdle: () => this.#stops && this.#changed.notify(),
    })
  }

  /** Runs tasks until `stop`. Running ones then get `graceMs`, or the time until a second `stop`. */
  async serve(graceMs: number): Promise<void> {
    await this.#until(() => this.#stops > 0)
    const deadline = performance.now() + graceMs
    this.#send({ type: 'drain' })
    if (!this.#runner.isIdle && !this.#hasEnded) {
      this.hooks.log(`waiting up to ${graceMs / 1000}s for running tasks; press Ctrl-C again to stop now`)
    }
    await this.#until(() => this.#runner.isIdle || this.#stops > 1, graceMs)
    this.#runner.close()
    await this.#until(() => this.#runner.isIdle, CLEANUP_MS)
    this.#send({ type: 'close', timeoutMs: Math.max(this.#stops > 1 ? 0 : deadline - performance.now(), CLEANUP_MS) })
    await this.#changed.until(() => this.#hasEnded)
    await this.#thread.terminate()
    if (this.#error) throw this.#error
  }

  /** Whether all functions have returned. */
  get isIdle(): boolean {
    return this.#runner.isIdle
  }

  /** Begins to stop, or hurries. */
  stop(): void {
    this.#stops++
    this.#changed.notify()
  }

  #until(condition: () => boolean, ms?: number): Promise<void> {
    return this.#changed.until(() => this.#hasEnded || condition(), ms)
  }

  #send(command: Command): void {
    this.#thread.postMessage(command)
  }

  #handle(notice: Notice): void {
    switch (notice.type) {
      case 'ready':
        return this.hooks.onReady?.()
      case 'tasks':
        return this.#runner.start(notice.tasks, notice.receivedAt)
      case 'stop':
        return this.#runner.stop(notice.task, notice.reason)
      case 'log':
        return this.hooks.log(notice.message)
      case 'refused':
        return this.#end(new ApiError(notice.status, notice.body))
      case 'closed':
        return this.#end()
    }
  }

  #end(error?: Error): void {
    this.#error ??= error
    this.#hasEnded = true
    this.#changed.notify()
  }
}
