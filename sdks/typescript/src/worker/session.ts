// A worker's requests, in two loops. No tool runs in their thread, so a blocked event loop loses no lease.
//
//   ask      always has one question open; tasks arrive through it, and quick results go with the next one
//   report   sends results, progress, free slots and heartbeats while that question is open

import { setTimeout as sleep } from 'node:timers/promises'
import { ApiError, StaleToken } from '../errors.js'
import { path } from '../http.js'
import { decode } from '../json/decode.js'
import type { Batch, Ledger } from './ledger.js'
import type { Nodes } from './nodes.js'
import { explain, failure, invalidOutput, type Notice, type Outcome, type Task, type WorkResponse } from './protocol.js'
import { Wakeup } from './wakeup.js'

// A response that vanishes is noticed after the sum of both, well within a step's default timeout.
const WAIT_MS = 10_000
const MARGIN_MS = 5_000
// A body that is still in the buffers of a slow network looks like silence, so it gets time of its own.
const BYTES_PER_MS = 100
const QUICK_RESULT_MS = 1
const PROGRESS_MS = 100
const OVERTAKING_MS = 50
const FORGET_MS = 60_000
const INLINE_BYTES = 512 * 1024

/** The connection of one worker to Crane. */
export class Session {
  readonly #wakeAsker = new Wakeup()
  readonly #wakeReporter = new Wakeup()
  readonly #acknowledged = new Wakeup()
  readonly #ifLate = new Map<string, string>()
  #asker: Promise<void> | undefined
  #isAsking = false
  #isClosed = false
  #heartbeatMs = 1_000
  #offered = 0
  #offeredForWorkflows = 0
  #named = ''
  #askedAt = 0
  #progressAt = 0
  #reportAt = 0

  constructor(
    readonly nodes: Nodes,
    readonly ledger: Ledger,
    readonly send: (notice: Notice) => void,
  ) {}

  /** Asks for tasks until the session is closed. Throws `ApiError` if the server refuses the token. */
  async run(): Promise<void> {
    this.#asker = this.#ask()
    await Promise.all([this.#asker, this.#report()])
  }

  /** Frees a task's slot and reports its outcome. */
  finish(task: string, { output, failure, ifLate }: Outcome): void {
    if (output && Buffer.byteLength(output) > INLINE_BYTES) return void this.#upload(task, output)
    const result = output ? `{"task":${JSON.stringify(task)},"output":${output}}` : failure
    this.ledger.running.delete(task)
    if (result) {
      if (ifLate) this.#ifLate.set(task, ifLate)
      this.ledger.results.set(task, result)
      this.ledger.unacknowledged.add(task)
    } else if (this.ledger.held.has(task)) {
      // The server decides what a timeout means for the step, so the task is held until its `stop` arrives.
      setTimeout(() => this.ledger.forget(task), FORGET_MS)
    }
    if (this.#isAsking) this.#wakeReporter.notify()
    else this.#wakeAsker.notify()
  }

  /** Frees the slot of a workflow's function, whose task has ended or is to be released. */
  leave(task: string, isReleased: boolean, isWorking = false): void {
    if (isWorking) this.ledger.working.add(task)
    else this.returned(task)
    this.ledger.functions.delete(task)
    if (isReleased && this.ledger.held.has(task)) this.ledger.released.add(task)
    else this.ledger.forget(task)
    if (isReleased || this.#hasNewOffer()) this.#wakeReporter.notify()
  }

  /** Stops naming the task of a function that has ended, since none of its steps runs any more. */
  returned(task: string): void {
    if (!this.ledger.working.delete(task)) return
    this.#reportAt = 0
    this.#wakeReporter.notify()
  }

  /** Replaces the progress that waits to be sent for a task. */
  progress(task: string, item: string): void {
    if (!this.ledger.held.has(task)) return
    if (!this.ledger.progress.size) this.#wakeReporter.notify()
    this.ledger.progress.set(task, item)
  }

  /** Offers no more slots, and says now that it stops, so that the runs of its version do not wait for it. */
  drain(): void {
    this.ledger.headers['x-crane-stopping'] = 'true'
    this.#reportAt = 0
    this.ledger.slots = 0
    this.ledger.workflowSlots &&= 0
    this.#wakeReporter.notify()
  }

  /** Waits up to `timeoutMs` until all results are acknowledged, releases other tasks, and leaves. */
  async close(timeoutMs: number): Promise<void> {
    const { unacknowledged } = this.ledger
    await this.#acknowledged.until(() => !unacknowledged.size, timeoutMs)
    if (unacknowledged.size)
      this.nodes.log(`${unacknowledged.size} results are not acknowledged; their steps may run again`)
    this.#isClosed = true
    await this.#leave(this.ledger.release())
    // Leaving ends the open question, but a response with tasks may already have been on its way.
    await Promise.race([this.#asker, sleep(500)])
    const late = this.ledger.release()
    if (late.length) await this.#leave(late)
  }

  async #leave(release: string[]): Promise<void> {
    const { body } = this.ledger.batch({ release, closing: true })
    const giveUp = performance.now() + 1_000
    try {
      await this.nodes.request(
        { method: 'POST', path: '/work', body, headers: this.ledger.headers, timeoutMs: 2_000 },
        () => performance.now() > giveUp,
      )
    } catch (error) {
      if (release.length)
        this.nodes.log(`cannot release ${release.length} tasks, so they wait for their lease: ${error}`)
    }
  }

  async #ask(): Promise<void> {
    while (!this.#isClosed) {
      const batch = this.#batch({ wait: `${WAIT_MS}ms` })
      this.#isAsking = true
      this.#askedAt = performance.now()
      if (this.ledger.results.size) this.#wakeReporter.notify()
      const response = await this.#exchange(batch, WAIT_MS + MARGIN_MS)
      if (!response) continue
      this.#isAsking = false
      // Only a question may slow the heartbeat: the response to a report can be older than the newest task.
      this.#heartbeatMs = response.heartbeat_ms ?? this.#heartbeatMs
      const isEmpty = !(batch.results.size || response.tasks?.length || response.stop?.length || response.news?.length)
      // A node that shuts down responds at once, again and again.
      if (isEmpty && performance.now() < this.#askedAt + 20) await sleep(20)
      if (this.ledger.running.size && !this.ledger.results.size) await this.#wakeAsker.wait(QUICK_RESULT_MS)
    }
  }

  async #report(): Promise<void> {
    while (!this.#isClosed) {
      const now = performance.now()
      const due = Math.min(this.#reportAt, this.ledger.progress.size ? this.#progressAt : Infinity)
      const { results, released } = this.ledger
      const hasNews = released.size || (this.#isAsking && (results.size || this.#hasNewOffer()))
      if (now < due && !hasNews) {
        await this.#wakeReporter.wait(due - now)
        continue
      }
      const batch = this.#batch({})
      // This report may overtake the question, whose older number of slots would then count.
      if (now < this.#askedAt + OVERTAKING_MS) this.#reportAt = now + OVERTAKING_MS
      if (!(await this.#exchange(batch, Math.max(this.#heartbeatMs, 1_500)))) this.#reportAt = 0
    }
  }

  #hasNewOffer(): boolean {
    const { free, freeForWorkflows = 0, workflowSlots } = this.ledger
    if (free !== this.#offered) return true
    // While the open question has plenty of slots, the end of a workflow is not worth a request.
    return workflowSlots ? freeForWorkflows > 2 * this.#offeredForWorkflows : this.#offeredForWorkflows > 0
  }

  #batch(members: object): Batch {
    const now = performance.now()
    if (this.ledger.progress.size) this.#progressAt = now + PROGRESS_MS
    this.#reportAt = now + 0.9 * this.#heartbeatMs
    this.#offered = this.ledger.free
    this.#offeredForWorkflows = this.ledger.freeForWorkflows ?? 0
    return this.ledger.batch(members)
  }

  async #exchange(batch: Batch, timeoutMs: number): Promise<WorkResponse | undefined> {
    const node = this.nodes.current
    timeoutMs += Math.floor(batch.body.length / BYTES_PER_MS)
    let response: WorkResponse
    try {
      const request = { method: 'POST', path: '/work', body: batch.body, headers: this.ledger.headers, timeoutMs }
      response = decode((await node.request(request)).body) as WorkResponse
    } catch (error) {
      const status = error instanceof ApiError ? error.status : 0
      if ([401, 403, 407].includes(status) && !(error instanceof StaleToken)) throw error
      if ([400, 413, 422].includes(status)) this.ledger.isolate(batch, (error as Error).message)
      else this.ledger.restore(batch)
      await sleep(this.nodes.failed(node, error as Error))
      return undefined
    }
    this.#apply(batch, response)
    return response
  }

  #apply(batch: Batch, response: WorkResponse): void {
    this.nodes.succeeded(response.nodes)
    const received = this.ledger.acknowledge(batch, response)
    this.#acknowledged.notify()
    if (response.heartbeat_ms && response.heartbeat_ms < this.#heartbeatMs) {
      this.#reportAt -= this.#heartbeatMs - response.heartbeat_ms
      this.#heartbeatMs = response.heartbeat_ms
      this.#wakeReporter.notify()
    }
    const tasks = received.filter((task) => 'input' in task)
    if (tasks.length) this.send({ type: 'tasks', tasks, receivedAt: Date.now() })
    for (const task of received) if (!('input' in task)) void this.#download(task)
    if (response.news?.length) this.send({ type: 'news', tasks: response.news })
    if (response.nodes && String(response.nodes) !== this.#named) {
      this.#named = String(response.nodes)
      this.send({ type: 'nodes', urls: response.nodes })
    }
    for (const stop of response.stop ?? []) this.send({ ...stop, type: 'stop' })
    for (const { task, reason } of response.refused ?? [])
      this.nodes.log(`${this.#ifLate.get(task) ?? 'a result no longer counts'}: ${explain(reason)}`)
    for (const task of batch.results.keys()) this.#ifLate.delete(task)
  }

  async #download(task: Task): Promise<void> {
    const [id, receivedAt] = [task.task, Date.now()]
    try {
      const input = decode(await this.#transfer(id, 'GET', 'input'))
      if (this.ledger.held.has(id)) this.send({ type: 'tasks', tasks: [{ ...task, input }], receivedAt })
      else if (task.workflow) this.leave(id, false)
      else this.finish(id, {})
    } catch (error) {
      if (task.workflow) return this.leave(id, true)
      this.finish(id, { failure: failure(id, 'transient', `cannot read the input: ${error}`) })
    }
  }

  async #upload(task: string, output: string): Promise<void> {
    this.ledger.unacknowledged.add(task)
    try {
      await this.#transfer(task, 'PUT', 'output', output)
      this.ledger.forget(task)
      this.#acknowledged.notify()
      this.finish(task, {})
    } catch (error) {
      const reason = `cannot send its ${Buffer.byteLength(output)} bytes: ${(error as Error).message}`
      this.finish(task, { failure: invalidOutput(task, reason) })
    }
  }

  #transfer(task: string, method: string, part: string, body?: string): Promise<string> {
    const request = { method, path: path('work', task, part), body, timeoutMs: 30_000 }
    return this.nodes.request(request, () => !this.ledger.held.has(task))
  }
}
