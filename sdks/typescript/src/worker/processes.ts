// A worker of several processes, as their parent sees it. It starts the program again for each, replaces those that
// end, and tells them when to stop. It serves nothing itself.

import { type ChildProcess, fork } from 'node:child_process'
import { inspect } from 'node:util'
import { ApiError, CraneError } from '../errors.js'
import { Wakeup } from '../support/wakeup.js'
import { type Report, type Role, ROLE, type StopCommand } from './child.js'

const PAUSE_MS = { first: 100, longest: 30_000 }
// A process that has served this long is replaced without a longer pause.
const HEALTHY_MS = 60_000
// Beyond the time of its tasks, a process gets this long to leave.
const LEAVING_MS = 10_000
// The program may change both before it serves, and each process does so again.
const DIRECTORY = process.cwd()
const VARIABLES = { ...process.env }

/** What the processes of a worker are started with. */
export interface Family {
  count: number
  /** Returns what the next process is told. */
  role(): Role
  log(message: string): void
  onReady(): void
}

/** The slot of one process, and of those that replace it. */
interface Slot {
  child?: ChildProcess
  readyAt?: number
  isReplacement?: boolean
  pauseMs: number
  timer?: NodeJS.Timeout
}

/** Throws unless a worker can have this many processes. */
export function checkProcesses(count: number): void {
  if (!Number.isInteger(count) || count < 1) {
    throw new CraneError(`invalid processes ${inspect(count)}; use 1 or more, such as os.availableParallelism()`)
  }
  const isEvaluated = process.execArgv.some((flag) => /^(-e|-p|-pe|--eval|--print)(=|$)/.test(flag))
  if (count > 1 && (isEvaluated || (process.argv[1] ?? '-') === '-')) {
    throw new CraneError(`cannot start ${count} processes without a script to run in them; put the program into a file`)
  }
}

/** The supervisor. */
export class Processes {
  /** No function runs in the parent. */
  readonly isIdle = true
  readonly #slots: Slot[]
  readonly #changed = new Wakeup()
  #stops = 0
  #isReady = false
  #error: Error | undefined

  constructor(readonly family: Family) {
    this.#slots = Array.from({ length: family.count }, () => ({ pauseMs: PAUSE_MS.first }))
  }

  /** Keeps the processes running until `stop`, and resolves when all have ended. */
  async serve(graceMs: number): Promise<void> {
    if (!this.#stops) for (const slot of this.#slots) this.#start(slot)
    const isOver = () => this.#slots.every(({ child }) => !child)
    await this.#changed.until(() => this.#stops > 0)
    await this.#changed.until(() => isOver() || this.#stops > 1, graceMs)
    await this.#changed.until(isOver, LEAVING_MS)
    for (const { child } of this.#slots) {
      const problem = 'did not stop in time, and was killed; check whether a step blocks its event loop'
      if (child?.kill('SIGKILL')) this.family.log(`process ${child.pid} of the worker ${problem}`)
    }
    await this.#changed.until(isOver)
    if (this.#error) throw this.#error
  }

  /** Begins to stop, or hurries. */
  stop(stops = this.#stops + 1): void {
    this.#stops = Math.max(this.#stops, stops)
    for (const { child, readyAt, timer } of this.#slots) {
      clearTimeout(timer)
      // The order fails for a process that is ending anyway.
      if (child?.connected) child.send({ stops: this.#stops } satisfies StopCommand, () => {})
      // The program may still be far from reading orders.
      if (readyAt === undefined) child?.kill('SIGTERM')
    }
    this.#changed.notify()
  }

  #start(slot: Slot): void {
    const env = { ...VARIABLES, [ROLE]: JSON.stringify(this.family.role()) }
    const [script, ...args] = process.argv.slice(1)
    const child = fork(script!, args, { cwd: DIRECTORY, env, stdio: ['ignore', 'inherit', 'inherit', 'ipc'] })
    let error: Error | undefined
    slot.child = child
    child.on('error', (cause) => (error ??= new CraneError(`cannot start a process of the worker: ${cause.message}`)))
    child.on('message', (message: { crane?: Report } | null) => {
      const report = message?.crane
      if (report?.type === 'ready') this.#onReady(slot)
      else if (report?.type === 'stop') this.stop(report.stops)
      else if (report?.type === 'failed') error = rebuilt(report)
    })
    child.on('close', (code, signal) => {
      this.#onEnd(slot, `process ${child.pid} of the worker has ended with ${signal ?? `status ${code}`}`, error)
    })
  }

  #onReady(slot: Slot): void {
    slot.readyAt = performance.now()
    if (this.#isReady || this.#slots.some(({ readyAt }) => readyAt === undefined)) return
    this.#isReady = true
    this.family.onReady()
  }

  #onEnd(slot: Slot, ending: string, error?: Error): void {
    const { readyAt, isReplacement } = slot
    slot.child = slot.readyAt = undefined
    this.#changed.notify()
    if (this.#stops) return
    if (readyAt === undefined && !(isReplacement && this.#slots.some((other) => other.readyAt !== undefined))) {
      this.#error = error ?? new CraneError(`${ending} before it could serve; its own output says why`)
      return this.stop()
    }
    if (readyAt !== undefined && performance.now() > readyAt + HEALTHY_MS) slot.pauseMs = PAUSE_MS.first
    const advice = `another starts in ${slot.pauseMs / 1000}s, so act only if this repeats`
    this.family.log(`${ending}${error ? ` (${error.message})` : ''}; ${advice}`)
    slot.isReplacement = true
    slot.timer = setTimeout(() => this.#start(slot), slot.pauseMs)
    slot.pauseMs = Math.min(2 * slot.pauseMs, PAUSE_MS.longest)
  }
}

// An error loses its class on the way between processes.
function rebuilt({ message, status, body }: Report & { type: 'failed' }): Error {
  if (status === undefined) return new CraneError(message)
  const error = new ApiError(status, body ?? '')
  return Object.assign(error, { stack: error.stack?.replace(error.message, () => message), message })
}
