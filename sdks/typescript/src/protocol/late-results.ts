// Reports the timeouts of tools, and the results that their runs have not taken, through any outage.

import { setTimeout as sleep } from 'node:timers/promises'
import { backoff, type Endpoint, path } from '../http/endpoint.js'
import type { Nodes } from '../http/nodes.js'
import { askCrane, isOfCrane, isOutage } from '../http/outages.js'
import { Wakeup } from '../support/wakeup.js'
import type { LateResult } from './messages.js'

const MOST_CHARACTERS = 32 * 2 ** 20
const REPORT_CHARACTERS = 1024
const REQUEST_MS = 5_000

interface Report {
  task: string
  body: string
  result?: LateResult
  onEnd?: () => void
  failedAt?: Endpoint
}

/** Leaves the only trace of an effect that must not be repeated. */
export function logUnkept(log: (message: string) => void, once: string | undefined, reason: string): void {
  const advice = 'do not repeat it, and if the run asks about it, give its result with `crane runs answer --assume`'
  if (once) log(`warning: ${once} completed, but its result was not kept: ${reason}; ${advice}`)
}

/** The reports of one session. They take turns, so that none holds the others up. */
export class LateResults {
  readonly #waiting: Report[] = []
  readonly #sent = new Wakeup()
  #characters = 0
  #isClosed = false

  constructor(
    readonly nodes: Nodes,
    readonly forget: (task: string) => void,
  ) {}

  /** Whether no result waits. */
  get isSettled(): boolean {
    return !this.#waiting.some(({ result }) => result)
  }

  /** Says that the call of a tool has exceeded its timeout. An older node refuses that, and times it itself. */
  timeOut(task: string): void {
    this.#add({ task, body: '' })
  }

  /** Has the node keep a result. `onEnd` is called when the node has answered, or the result is given up. */
  keep(result: LateResult, onEnd?: () => void): void {
    const { task, call, attempt, output, error } = result
    const members = JSON.stringify({ call, attempt, error })
    const body = output === undefined ? members : `{"output":${output}${call ? ',' : ''}${members.slice(1)}`
    if (this.#add({ task, body, result, onEnd })) return
    onEnd?.()
    logUnkept(this.nodes.log, result.once, this.#isClosed ? 'the worker stopped' : 'the send queue was full')
  }

  /** Waits up to `timeoutMs` for the results, and logs the rest. */
  async close(timeoutMs: number): Promise<void> {
    await this.#sent.until(() => this.isSettled, timeoutMs)
    this.#isClosed = true
    for (const { result } of this.#waiting) logUnkept(this.nodes.log, result?.once, 'the worker stopped')
  }

  #add(report: Report): boolean {
    if (this.#isClosed || this.#characters > MOST_CHARACTERS) return false
    this.#characters += report.body.length + REPORT_CHARACTERS
    if (this.#waiting.unshift(report) === 1) void this.#sendAll()
    return true
  }

  async #sendAll(): Promise<void> {
    for (let failures = 0; this.#waiting.length && !this.#isClosed;) {
      const report = this.#waiting[0]!
      failures = (await this.#send(report)) ? 0 : failures + 1
      if (failures) await sleep(backoff(failures))
      this.#waiting.splice(this.#waiting.indexOf(report), 1)
      if (failures) this.#waiting.push(report)
      else {
        this.#characters -= report.body.length + REPORT_CHARACTERS
        report.onEnd?.()
      }
      this.#sent.notify()
    }
  }

  /** Returns whether the answer is final. */
  async #send(report: Report): Promise<boolean> {
    const { task, body, result, failedAt } = report
    const node = failedAt ? await this.nodes.following(failedAt) : this.nodes.current
    const request = {
      method: 'POST',
      path: path('work', task, result ? 'late' : 'timeout'),
      body,
      timeoutMs: REQUEST_MS,
    }
    try {
      const answer = await askCrane(node, request)
      // Without a body, only this header marks the answer as Crane's. Otherwise the task is held until its `stop`.
      if (!result && answer.headers['x-request-id']) this.forget(task)
      if (result && !(answer.json as { kept: boolean }).kept && !result.mayBeRecorded)
        logUnkept(this.nodes.log, result.once, 'its run is gone, or does not need it')
    } catch (error) {
      // The node has yet to record the end of the attempt.
      if (isOfCrane(error) && error.status === 409) return false
      report.failedAt = node
      if (isOutage(error, request)) return false
      logUnkept(this.nodes.log, result?.once, (error as Error).message)
    }
    return true
  }
}
