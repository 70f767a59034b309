// Bounds the transactions that this process has open in each database. Whoever wants to begin one queues for a permit.
//
// Only a connection can tell which database a pool or an adapter leads to. Until then, a permit passes two queues that
// admit one at a time: that of its source, and that of all unknown sources. So many sources of one database do not all
// connect at once, and the calls of a source that never answers do not fill the queue of the others.
//
// Each permit expires, so that code which hangs blocks nobody for ever.

import { inspect } from 'node:util'
import { detached } from '../support/detached.js'
import { LONGEST_TIMER_MS } from '../support/wakeup.js'

const VARIABLE = 'CRANE_MAX_CONNECTIONS'
const DEFAULT_LIMIT = 8
const UNKNOWN_MS = 2_000

/** A way to get connections. It opens one only while its database has fewer than `limit` from this process. */
export class Source {
  readonly limit: number
  /** The queue of its database, once that is known. */
  database: Queue | undefined
  readonly own = new Queue()

  constructor(what: string, limit?: number) {
    const text = process.env[VARIABLE]
    this.limit = limit ?? (text ? Number(text) : DEFAULT_LIMIT)
    if (Number.isInteger(this.limit) && this.limit >= 1) return
    const name = limit === undefined ? VARIABLE : `maxConnections of ${what}`
    throw new TypeError(`invalid ${name}: ${inspect(limit ?? text)}; use a whole number of at least 1`)
  }
}

/** The right to one connection, for `ms` from its grant or its renewal. */
export class Permit {
  /** Whether it has its connection. */
  isConnected = false
  #queues: Queue[] = []
  #asides = 0
  #onGrant: (() => void) | undefined

  /** One that `isUrgent` is served before the others. */
  constructor(
    readonly source: Source,
    readonly ms: number,
    public isUrgent = false,
  ) {}

  /** Whether it is requested, and neither granted nor released. */
  get isWaiting(): boolean {
    return !!this.#onGrant
  }

  /** Whether it counts for a known database. */
  get isIdentified(): boolean {
    return this.#queues.some((queue) => queue === this.source.database)
  }

  /** Requests it, and resolves when it is granted. Rejects when the signal aborts. */
  async wait(signal: AbortSignal): Promise<void> {
    signal.throwIfAborted()
    const release = () => this.release()
    signal.addEventListener('abort', release)
    await new Promise<void>((resolve) => {
      this.#onGrant = resolve
      advance([...this.#leave(), this.#join(this.source.database ?? this.source.own)])
    })
    signal.removeEventListener('abort', release)
    signal.throwIfAborted()
  }

  /**
   * Notes where its connection has led: to a database with this name, or to one that only its source has. Returns false
   * if that has no room, and it must queue again.
   */
  identify(name: string | undefined): boolean {
    const queue = (this.source.database ??= (name && databases.get(name)) || new Queue())
    if (name) databases.set(name, queue)
    const left = this.#leave()
    const hasRoom = queue.holders.size < this.source.limit
    // Its attempt may have ended, and released it, while the database was asked.
    if (hasRoom && left.length) {
      this.#queues.push(queue)
      queue.holders.set(this, performance.now() + this.ms)
    }
    this.isUrgent = true
    advance(left)
    return hasRoom
  }

  /** Whether another transaction of its database has had a connection since that time, and so may have kept it waiting. */
  isBehindOthers(since: number): boolean {
    const queue = this.source.database
    return !!queue && (queue.usedAt > since || [...queue.holders.keys()].some(({ isConnected }) => isConnected))
  }

  /** Notes that its connection is given back. */
  disconnect(): void {
    if (this.isConnected && this.source.database) this.source.database.usedAt = performance.now()
    this.isConnected = false
  }

  /** Lets its time begin anew. */
  renew(): void {
    const holders = this.source.database?.holders
    if (holders?.has(this)) holders.set(this, performance.now() + this.ms)
  }

  /** It does not count while its holder waits for a run, which may need a permit. The result lets it count again. */
  setAside(): () => void {
    const queue = this.source.database
    this.#asides++
    if (queue?.holders.delete(this)) advance([queue])
    return () => {
      if (!--this.#asides && this.isIdentified && !this.isWaiting) queue?.holders.set(this, performance.now() + this.ms)
    }
  }

  /** Gives it back, or ends its wait. A second call does nothing. */
  release(): void {
    this.#endWait()
    advance(this.#leave())
  }

  /** Takes its turn in a queue. Returns the other queues that this changes. */
  enter(queue: Queue): Queue[] {
    const { database, own } = this.source
    if (database && queue !== database) return [...this.#leave(), this.#join(database)]
    queue.holders.set(this, performance.now() + (database ? this.ms : UNKNOWN_MS))
    if (queue === own) return [this.#join(unknown)]
    this.#endWait()
    return []
  }

  #endWait(): void {
    this.#onGrant?.()
    this.#onGrant = undefined
  }

  #join(queue: Queue): Queue {
    queue[this.isUrgent ? 'urgent' : 'waiting'].add(this)
    this.#queues.push(queue)
    return queue
  }

  #leave(): Queue[] {
    for (const queue of this.#queues) for (const all of [queue.holders, queue.urgent, queue.waiting]) all.delete(this)
    return this.#queues.splice(0)
  }
}

class Queue {
  /** When each expires. */
  readonly holders = new Map<Permit, number>()
  readonly urgent = new Set<Permit>()
  readonly waiting = new Set<Permit>()
  /** When a holder has last given a connection back. */
  usedAt = -Infinity
  #timer: NodeJS.Timeout | undefined

  /** Takes the first permit out of the queue, if there is room for it. */
  admit(): Permit | undefined {
    clearTimeout(this.#timer)
    const waiting = this.urgent.size ? this.urgent : this.waiting
    const [first] = waiting
    if (!first) return undefined
    const now = performance.now()
    let nextEnd = now + LONGEST_TIMER_MS - 1
    for (const [permit, end] of this.holders) {
      if (end <= now) this.holders.delete(permit)
      else nextEnd = Math.min(nextEnd, end)
    }
    if (this.holders.size < (this === first.source.database ? first.source.limit : 1)) {
      waiting.delete(first)
      return first
    }
    this.#timer = detached(() => setTimeout(() => advance([this]), nextEnd - now).unref())
    return undefined
  }
}

const databases = new Map<string, Queue>()
const unknown = new Queue()

/** Moves these queues on, and those that change by it. */
function advance(queues: Queue[]): void {
  for (let queue; (queue = queues.pop());) {
    for (let permit; (permit = queue.admit());) queues.push(...permit.enter(queue))
  }
}
