// Carries the entries of all functions of a worker to `POST /work/calls`, many in one request.

import { setTimeout as sleep } from 'node:timers/promises'
import { ApiError } from '../errors.js'
import { backoff, type Endpoint, jsonOf, type Request } from '../http/endpoint.js'
import type { Nodes } from '../http/nodes.js'
import { isForeign, isOutage, unrecognized } from '../http/outages.js'
import { type Lease, leaseTime } from '../protocol/lease.js'
import type { AsyncContext } from '../support/detached.js'
import type { Answer } from './wire.js'

const REQUEST_BYTES = 990_000
// Several requests of this size let the worker and the node work at the same time.
const REQUEST_ENTRIES = 64
const OPEN_REQUESTS = 8
const TIMEOUT_MS = 15_000
const BYTES_PER_MS = 100

/** Who has sent an entry. */
export interface EntrySource {
  /** Whether the entry need not be repeated. */
  readonly isOver: boolean
  /** `isCovered` says whether the lease has certainly lasted since the entry was sent. */
  answered(answer: Answer, isCovered: () => boolean): void
  /** The node will never take this entry. */
  refused(error: Error): void
}

interface QueuedEntry {
  json: string
  source: EntrySource
  delays: number
  isAlone?: boolean
  /** Where its next try goes. Another node may reach the run that one cannot. */
  detour?: Endpoint
}

/** Sends each entry until it is answered or refused. */
export class EntrySender {
  #queue: QueuedEntry[] = []
  #open = 0
  #isScheduled = false
  readonly #head: string

  constructor(
    readonly nodes: Nodes,
    session: string,
    readonly lease: Lease,
    /** The worker's, since the requests and their answers belong to none of the functions. */
    readonly context: AsyncContext,
  ) {
    this.#head = `{"session":${JSON.stringify(session)},"entries":[`
  }

  send(json: string, source: EntrySource): void {
    this.#post({ json, source, delays: 0 })
  }

  /** Closes the connections. */
  close(): void {
    this.nodes.close()
  }

  #post(entry: QueuedEntry): void {
    this.#queue.push(entry)
    this.#schedule()
  }

  #schedule(): void {
    if (this.#isScheduled || !this.#queue.length || this.#open >= OPEN_REQUESTS) return
    this.#isScheduled = true
    // The other functions that have become idle in this turn of the event loop join the request.
    this.context(() => setImmediate(this.#sendAll))
  }

  readonly #sendAll = (): void => {
    this.#isScheduled = false
    this.#queue = this.#queue.filter(({ source }) => !source.isOver)
    while (this.#queue.length && this.#open < OPEN_REQUESTS) void this.#exchange(this.#take())
  }

  #take(): QueuedEntry[] {
    let [count, bytes] = [0, 0]
    for (const { json, isAlone } of this.#queue) {
      bytes += Buffer.byteLength(json) + 1
      if (count && (isAlone || bytes > REQUEST_BYTES)) break
      if (++count === REQUEST_ENTRIES || isAlone) break
    }
    return this.#queue.splice(0, count)
  }

  async #exchange(entries: QueuedEntry[]): Promise<void> {
    const detour = entries.find(({ detour }) => detour)?.detour
    const node = detour ?? this.nodes.current
    const body = `${this.#head}${entries.map(({ json }) => json).join(',')}]}`
    const timeoutMs = TIMEOUT_MS + Math.floor(body.length / BYTES_PER_MS)
    // Behind a load balancer, only another connection leads to another node.
    const headers = detour && { connection: 'close' }
    const request = { method: 'POST', path: '/work/calls', headers, body, timeoutMs }
    const sentAt = leaseTime()
    const isCovered = () => this.lease.covers(sentAt)
    let answers: Answer[]
    this.#open++
    try {
      const response = await node.request(request)
      answers = (jsonOf(response) as { entries: Answer[] }).entries
      if (!Array.isArray(answers) || answers.length !== entries.length) throw unrecognized(node, response.status)
      this.nodes.succeeded(node)
    } catch (error) {
      answers = []
      await this.#failed(entries, error as Error, node, request)
    }
    this.#open--
    this.#schedule()
    for (const [index, answer] of answers.entries()) {
      const entry = entries[index]!
      if (answer.status === 'later') void this.#putOff(entry, node)
      // The node may have given these steps up meanwhile. The answer to a repeat tells.
      else if (answer.start?.length && !isCovered()) this.#post(entry)
      else entry.source.answered(answer, isCovered)
    }
  }

  async #putOff(entry: QueuedEntry, node: Endpoint): Promise<void> {
    ;[entry.detour] = await Promise.all([this.nodes.following(node), sleep(backoff(entry.delays++))])
    this.#post(entry)
  }

  async #failed(entries: QueuedEntry[], error: Error, node: Endpoint, request: Request): Promise<void> {
    if (entries.every(({ source }) => source.isOver)) return
    if (error instanceof ApiError && !isOutage(error, request)) {
      // One bad entry refuses the whole request.
      if (entries.length === 1) return entries[0]!.source.refused(error)
      for (const entry of entries) entry.isAlone = true
    } else {
      const delays = 1 + Math.max(...entries.map(({ delays }) => delays))
      const detour = await this.nodes.again(node, error, delays)
      // A firewall may dislike only one of them.
      for (const one of entries) Object.assign(one, { delays, detour, isAlone: one.isAlone || isForeign(error) })
    }
    this.#queue.push(...entries)
  }
}
