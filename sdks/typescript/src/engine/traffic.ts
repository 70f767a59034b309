// What an attempt knows about its requests to the model proxy. They do not travel in entries.

import { createHash, randomBytes } from 'node:crypto'
import { passedWaits } from '../compat.js'
import type { Attempt } from './attempt.js'
import type { Piece } from './outbox.js'
import type { Scope } from './scope.js'

/** How a function leaves its worker: until the node starts it again, or to run from the top at once. */
export type Exit = 'suspend' | 'release'

/** The key of one attempt, and its requests. Making it tells the node the key. */
export class Traffic {
  /** When a request has last got further. */
  activeAt = performance.now()
  /** Whether the program has the address, and so may send requests that the SDK does not see. */
  isExposed = false
  /** Whether a worker that stops has kept a request from being sent. */
  hasWithheld = false
  /** The ids in the answers so far. */
  readonly callIds = new Set<string>()
  /** By scope and body: the id of the latest request, until its answer begins. */
  readonly asking = new Map<string, string>()
  /** Whether an answer may have had a call without an id of its own. */
  lacksIds = false
  readonly #token: string
  readonly #waiters: (() => void)[] = []
  /** The scopes with a request that will get no answer. */
  readonly #parked = new Map<Scope, Exit>()
  #working = 0

  private constructor(readonly attempt: Attempt) {
    const key = randomBytes(16).toString('hex')
    this.#token = `${key}.${base64(attempt.task.task)}`
    const opening = {
      key_sha256: createHash('sha256').update(key).digest('hex'),
      started_ms: attempt.startedAt,
      utc_offset_s: -60 * new Date().getTimezoneOffset(),
      exact: attempt.settings.match === 'exact',
      conversation: (attempt.hasRules && attempt.settings.match === 'conversation') || undefined,
    }
    this.tellPassed()
    attempt.outbox.push({ list: 'proxy', json: JSON.stringify(opening).slice(1, -1) })
    attempt.wake()
  }

  /** The traffic of an attempt, which is made at the first need. */
  static of(attempt: Attempt): Traffic {
    return (attempt.traffic ??= new Traffic(attempt))
  }

  /** Whether a request waits for the node. */
  get isWorking(): boolean {
    return this.#working > 0
  }

  /** How the function has to leave, once the steps that are not idempotent and can still end have done so. */
  get exit(): { how: Exit; stuck: Set<Scope> } | undefined {
    const parked = [...this.#parked].filter(([scope]) => !scope.isOver)
    if (!parked.length) return undefined
    const stuck = new Set<Scope>()
    for (let [scope] of parked) for (; scope.call; scope = scope.call.scope) stuck.add(scope)
    return { how: parked.some(([, exit]) => exit === 'suspend') ? 'suspend' : 'release', stuck }
  }

  /** The path below /api/v1 for the requests of a scope. */
  address(scope: Scope): string {
    return `/proxy/${this.#token}/${scope.id ? base64(scope.id) : '-'}`
  }

  /** Resolves when the node has all that a request could depend on, or when the attempt is abandoned. */
  durable(): Promise<void> | undefined {
    for (const arrivals of this.attempt.arrivals) arrivals.flush()
    if (this.attempt.record.passed?.length) this.tellPassed()
    return this.#isAhead() ? new Promise((resolve) => this.#waiters.push(resolve)) : undefined
  }

  /** Lists the waits that a replay has passed since the last time. */
  tellPassed(): void {
    const value = this.attempt.record.passed?.splice(0)
    if (!value) return
    this.attempt.outbox.push({ list: 'values', json: passedWaits(value) })
    this.attempt.wake()
  }

  /** Lets the requests go that have waited for an entry. */
  release(): void {
    if (this.#waiters.length && !this.#isAhead()) for (const resolve of this.#waiters.splice(0)) resolve()
  }

  /** Counts as work of the function while it is awaited. */
  async during<T>(work: Promise<T>): Promise<T> {
    this.#working++
    this.attempt.wake()
    try {
      return await work
    } finally {
      this.#working--
      this.activeAt = performance.now()
      this.attempt.wake()
    }
  }

  /** Notes a request that cannot go on. */
  park(scope: Scope, exit: Exit): void {
    if (this.#parked.get(scope) !== 'suspend') this.#parked.set(scope, exit)
    this.attempt.wake()
  }

  /** A framework invents a random id for a call that has none, which a replay would not repeat. */
  isStable(callId: string): boolean {
    return !this.lacksIds || this.callIds.has(callId)
  }

  #isAhead(): boolean {
    const { isClosed, outbox } = this.attempt
    return !isClosed && (outbox.pieces.some(mustPrecede) || outbox.sending.some(mustPrecede))
  }
}

function mustPrecede(piece: Piece): boolean {
  return piece.list === 'results' ? !!piece.isAhead : ['values', 'proxy'].includes(piece.list)
}

function base64(text: string): string {
  return Buffer.from(text).toString('base64url')
}
