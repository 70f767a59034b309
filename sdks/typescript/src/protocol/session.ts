// A worker's requests, in two loops. No tool runs in their thread, so a blocked event loop loses no lease.
//
//   ask      always has one question open; tasks arrive through it, and quick results go with the next one
//   report   sends results, progress, free slots and heartbeats while that question is open
//
// Once results have failed, `report` alone offers them, to each node in turn, and sends a heartbeat between its tries.

import { setTimeout as sleep } from 'node:timers/promises'
import { ApiError } from '../errors.js'
import { type Endpoint, path } from '../http/endpoint.js'
import type { Nodes } from '../http/nodes.js'
import { isForeign, isOutage, unrecognized } from '../http/outages.js'
import { decode } from '../serialization/decode.js'
import { Wakeup } from '../support/wakeup.js'
import { LateResults, logUnkept } from './late-results.js'
import { type Lease, leaseTime } from './lease.js'
import type { Batch, Ledger } from './ledger.js'
import { explain, invalid, type LateResult, type Notice, type Outcome, shortened } from './messages.js'
import type { Task, WorkResponse } from './messages.js'

// A response that vanishes is noticed after the sum of both, well within a step's default timeout.
const WAIT_MS = 10_000
const MARGIN_MS = 5_000
// A body that is still in the buffers of a slow network looks like silence, so it gets time of its own.
const BYTES_PER_MS = 100
const QUICK_RESULT_MS = 1
const PROGRESS_MS = 100
const OVERTAKING_MS = 50
const SETTLING_MS = 100
const CLEANUP_MS = 1_000
const INLINE_BYTES = 512 * 1024

/** The connection of one worker to Crane. */
export class Session {
  readonly late: LateResults
  readonly #wakeAsker = new Wakeup()
  readonly #wakeReporter = new Wakeup()
  readonly #acknowledged = new Wakeup()
  /** What to log about each result that is not acknowledged. */
  readonly #names = new Map<string, Outcome>()
  /** How many requests with results have failed in a row, and the node for their next try. */
  #stuck = 0
  #detour: Endpoint | undefined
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
    /** Missing for look-ups, which may begin late. */
    readonly lease?: Lease,
  ) {
    this.late = new LateResults(nodes, (task) => ledger.stop(task))
  }

  /** Asks for tasks until the session is closed. Throws `ApiError` if the server refuses the token. */
  async run(): Promise<void> {
    this.#asker = this.#ask()
    try {
      await Promise.all([this.#asker, this.#report()])
    } catch (error) {
      this.#logUnsent()
      await this.late.close(0)
      throw error
    }
  }

  /** Frees a task's slot and reports its outcome. Without one, the task is held until the server has ended it. */
  finish(task: string, { output, log = '', failure, ifLate, once, isReturned }: Outcome): void {
    if (isReturned) this.ledger.forget(task)
    if (ifLate) this.#names.set(task, { ifLate, once })
    if (output && Buffer.byteLength(output) > INLINE_BYTES) return void this.#upload(task, output)
    const result = output ? `{"task":${JSON.stringify(task)},"output":${output}${log}}` : failure
    this.ledger.running.delete(task)
    if (result) {
      this.ledger.results.set(task, result)
      this.ledger.unacknowledged.add(task)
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
    this.ledger.goingOn.delete(task)
    if (!this.ledger.working.delete(task)) return
    this.#reportAt = 0
    this.#wakeReporter.notify()
  }

  /** Has the node keep a late result. Requests name its task until an output has arrived, so that the undo gets it. */
  keepLate(result: LateResult): void {
    const { task, call, output, needsReceipt } = result
    if (output === undefined) return this.late.keep(result)
    this.ledger.reporting.add(result)
    this.late.keep(result, () => {
      if (needsReceipt) this.send({ type: 'receipt', task, call: call! })
      if (!this.ledger.reporting.delete(result) || this.ledger.held.has(task)) return
      this.#reportAt = 0
      this.#wakeReporter.notify()
    })
  }

  /** Replaces the progress that waits to be sent for a task, or for this step of a function. */
  progress(task: string, item: string, step?: string): void {
    if (!this.ledger.held.has(task)) return
    const waiting = step ? this.ledger.stepProgress : this.ledger.progress
    if (!waiting.size) this.#wakeReporter.notify()
    waiting.set(step ? `${task} ${step}` : task, item)
  }

  /** Reports that a tool has read its reference, as soon as progress could be sent, or else with its result. */
  noteReference(task: string): void {
    if (!this.ledger.referenced.size) this.#wakeReporter.notify()
    this.ledger.referenced.add(task)
  }

  /** Offers no more slots, and says now that it stops, so that the runs of its version do not wait for it. */
  drain(): void {
    this.ledger.headers['x-crane-stopping'] = 'true'
    this.#reportAt = 0
    this.ledger.slots = 0
    this.ledger.workflowSlots &&= 0
    this.#wakeReporter.notify()
  }

  /** Resolves when the node has all results, however long that takes, or when the session is closed. */
  async settle(): Promise<void> {
    while (!this.#isClosed && (this.ledger.unacknowledged.size || !this.late.isSettled)) await sleep(SETTLING_MS)
  }

  /** Waits up to `timeoutMs` until all results are acknowledged, releases other tasks, and leaves. */
  async close(timeoutMs: number): Promise<void> {
    const [{ unacknowledged }, deadline] = [this.ledger, performance.now() + timeoutMs]
    await this.#acknowledged.until(() => !unacknowledged.size, timeoutMs)
    if (unacknowledged.size)
      this.nodes.log(
        `${unacknowledged.size} results were not acknowledged by the node; their steps may run again, ` +
          'so check that the node is reachable before you stop a worker',
      )
    this.#logUnsent()
    this.#isClosed = true
    await this.#leave(this.ledger.release())
    // Leaving ends the open question, but a response with tasks may already have been on its way.
    await Promise.race([this.#asker, sleep(500)])
    const late = this.ledger.release()
    if (late.length) await this.#leave(late)
    // The node keeps a result only once its task is released.
    await this.late.close(Math.max(deadline - performance.now(), CLEANUP_MS))
  }

  #logUnsent(): void {
    for (const { once } of this.#names.values())
      logUnkept(this.nodes.log, once, 'the worker stopped before a node acknowledged it')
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
        this.nodes.log(
          `cannot release ${release.length} tasks to the server (${error}); nothing needs doing, ` +
            'since other workers get them after a timeout',
        )
    }
  }

  async #ask(): Promise<void> {
    while (!this.#isClosed) {
      const batch = this.#batch({ wait: `${WAIT_MS}ms` }, !this.#stuck)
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
    let hasResults = true
    while (!this.#isClosed) {
      const now = performance.now()
      const due = Math.min(this.#reportAt, this.ledger.hasProgress ? this.#progressAt : Infinity)
      const { results, released } = this.ledger
      const hasNews = released.size || (this.#isAsking && (results.size || this.#hasNewOffer()))
      if (now < due && !hasNews) {
        await this.#wakeReporter.wait(due - now)
        continue
      }
      const batch = this.#batch({}, hasResults)
      // This report may overtake the question, whose older number of slots would then count.
      if (now < this.#askedAt + OVERTAKING_MS) this.#reportAt = now + OVERTAKING_MS
      const response = await this.#exchange(batch, Math.max(this.#heartbeatMs, 1_500))
      hasResults = !!response || !batch.results.size
      if (!response) this.#reportAt = 0
    }
  }

  #hasNewOffer(): boolean {
    const { free, freeForWorkflows = 0, workflowSlots } = this.ledger
    if (free !== this.#offered) return true
    // While the open question has plenty of slots, the end of a workflow is not worth a request.
    return workflowSlots ? freeForWorkflows > 2 * this.#offeredForWorkflows : this.#offeredForWorkflows > 0
  }

  #batch(members: object, hasResults: boolean): Batch {
    const now = performance.now()
    if (this.ledger.hasProgress) this.#progressAt = now + PROGRESS_MS
    this.#reportAt = now + 0.9 * this.#heartbeatMs
    this.#offered = this.ledger.free
    this.#offeredForWorkflows = this.ledger.freeForWorkflows ?? 0
    return this.ledger.batch(members, hasResults)
  }

  async #exchange(batch: Batch, timeoutMs: number): Promise<WorkResponse | undefined> {
    const node = (batch.results.size && this.#detour) || this.nodes.current
    timeoutMs += Math.floor(batch.body.length / BYTES_PER_MS)
    const request = { method: 'POST', path: '/work', body: batch.body, headers: this.ledger.headers, timeoutMs }
    const sentAt = leaseTime()
    let response: WorkResponse
    try {
      const { status, json } = await node.request(request)
      response = json as WorkResponse
      if (typeof response?.heartbeat_ms !== 'number') throw unrecognized(node, status)
    } catch (error) {
      const status = error instanceof ApiError && !isOutage(error, request) ? error.status : 0
      if ([401, 403].includes(status)) throw error
      if ([400, 413, 422].includes(status)) this.ledger.isolate(batch, (error as Error).message)
      else this.ledger.restore(batch, isForeign(error))
      const next = await this.nodes.again(node, error as Error, batch.results.size ? ++this.#stuck : 1)
      if (batch.results.size && this.#stuck > 1) this.#detour = next
      return undefined
    }
    this.nodes.succeeded(node)
    this.lease?.renew(sentAt, response.heartbeat_ms)
    this.#apply(batch, response, sentAt)
    return response
  }

  #apply(batch: Batch, response: WorkResponse, askedAt: number): void {
    if (batch.results.size) [this.#stuck, this.#detour] = [0, undefined]
    const received = this.ledger.acknowledge(batch, response)
    this.#acknowledged.notify()
    if (response.heartbeat_ms && response.heartbeat_ms < this.#heartbeatMs) {
      this.#reportAt -= this.#heartbeatMs - response.heartbeat_ms
      this.#heartbeatMs = response.heartbeat_ms
      this.#wakeReporter.notify()
    }
    const tasks = received.filter((task) => 'input' in task)
    if (tasks.length) this.send({ type: 'tasks', tasks, receivedAt: Date.now(), askedAt })
    for (const task of received) if (!('input' in task)) void this.#download(task, askedAt)
    if (response.news?.length) this.send({ type: 'news', tasks: response.news })
    if (response.nodes && String(response.nodes) !== this.#named) {
      this.#named = String(response.nodes)
      this.nodes.learn(response.nodes)
      this.send({ type: 'nodes', urls: response.nodes })
    }
    for (const stop of response.stop ?? []) this.send({ ...stop, type: 'stop' })
    this.#answered(batch.results.keys(), response)
  }

  #answered(tasks: Iterable<string>, { refused = [] }: WorkResponse): void {
    for (const { task, reason } of refused)
      this.nodes.log(`${this.#names.get(task)?.ifLate ?? 'a result no longer counts'}: ${explain(reason)}`)
    for (const task of tasks) this.#names.delete(task)
  }

  async #download(task: Task, askedAt: number): Promise<void> {
    const id = task.task
    try {
      const input = decode(await this.#transfer(id, 'GET', 'input'))
      if (this.ledger.held.has(id))
        this.send({ type: 'tasks', tasks: [{ ...task, input }], receivedAt: Date.now(), askedAt })
      else if (task.workflow) this.leave(id, false)
      else this.finish(id, {})
    } catch (error) {
      if (task.workflow) return this.leave(id, true)
      if (!this.ledger.held.has(id)) return this.finish(id, {})
      const failure = shortened({ kind: 'transient', message: `cannot read the input: ${error}` })
      this.finish(id, { failure: this.ledger.failed(id, failure) })
    }
  }

  async #upload(task: string, output: string): Promise<void> {
    this.ledger.unacknowledged.add(task)
    try {
      this.#answered([task], JSON.parse(await this.#transfer(task, 'PUT', 'output', output)) as WorkResponse)
      this.ledger.forget(task)
      this.#acknowledged.notify()
      this.finish(task, {})
    } catch (error) {
      const reason = `cannot send its ${Buffer.byteLength(output)} bytes: ${(error as Error).message}`
      this.finish(task, { failure: this.ledger.failed(task, invalid(reason, true)) })
    }
  }

  #transfer(task: string, method: string, part: string, body?: string): Promise<string> {
    const request = { method, path: path('work', task, part), body, timeoutMs: 30_000 }
    // The node keeps the output of a task that it has stopped.
    return this.nodes.request(request, () => this.#isClosed || !(body || this.ledger.held.has(task)))
  }
}
