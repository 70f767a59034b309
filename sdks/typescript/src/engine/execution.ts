// The task of one workflow's function: its entries, the wait for the guard, and suspension.
//
// Whenever the function is idle, the first of these that applies happens:
//   1. the awaited call that ended first is handed over, or else an answer of a model or a timer
//   2. the results of steps are collected, and a step that is alone is handed over ahead of the record
//   3. changed calls take the place of recorded ones, where they may
//   4. an entry is sent, if none is on its way
//   5. a timer is set, for a note of the order, for the guard or for suspension

import { ApiError, Permanent } from '../errors.js'
import { invalid, type Task } from '../protocol/messages.js'
import { encode } from '../serialization/encode.js'
import { outside } from '../support/context.js'
import { LONGEST_TIMER_MS } from '../support/wakeup.js'
import { Attempt } from './attempt.js'
import type { Call } from './call.js'
import type { Sender } from './entry-sender.js'
import type { Host } from './host.js'
import { withoutNamesakes } from './origins.js'
import { Entry, type Piece, type Result } from './outbox.js'
import { Overdue } from './overdue.js'
import { declared, watchQuiet } from './rehearsal.js'
import type { Guest } from './stays.js'
import { dropTimers, hasNearTimer } from './timers.js'
import { Unsent, warn } from './warnings.js'
import type { Answer } from './wire.js'

// Branches that do I/O of their own get this long to reach their recorded calls.
const GUARD_MS = 1_000
// A task that cannot go on is released, but not so soon that workers would pass it around in a busy loop.
const REFUSED_MS = 5_000
// When slots are short, functions without timers get this long to leave first.
const CROWDED_MS = 1_000
const IDLE_MS = { waits: 5_000, calls: 600_000 }

/** Runs the function of one task until it ends, is suspended or is held. */
export class Execution implements Sender, Guest {
  isOver = false
  readonly overdue: Overdue = new Overdue(() => {
    if (this.isOver) this.host.letGo(this)
    else if (this.#takesOverdue) this.news()
  })
  #attempt!: Attempt
  readonly #taskJson: string
  readonly #warnings = new Unsent()
  #n = 0
  #after = 0
  #entry: Entry | undefined
  #hasBegun = false
  /** Whether the node has more of the record. */
  #isReading = false
  #hasNews = false
  #isScheduled = false
  #timer: NodeJS.Timeout | undefined
  #idleSince: number | undefined
  /** Since when only its timers keep it in a worker whose slots are all taken. */
  #crowdedSince: number | undefined
  /** Whether its worker has no room for it to stay, until its next call. */
  #isEvicted = false
  /** While the guard refuses what the function wants: how many calls were claimed when it did. */
  #refusedAt: number | undefined
  #mostPieces = Infinity
  #wantsReplay = false
  /** The workflow whose code the attempt runs. */
  #definition: object | undefined
  /** Whether a call has just ended, after the workflow was defined again. */
  #isOutdated = false
  /** Set once the node has said that the task is a rehearsal. */
  #rehearsal: NodeJS.Timeout | undefined

  constructor(
    readonly task: Task,
    readonly host: Host,
  ) {
    this.#taskJson = JSON.stringify(task.task)
    this.#restart(!!task.workflow?.recorded)
  }

  /** Resolves when the steps that are working have returned. */
  get returned(): Promise<unknown> {
    return this.#attempt.bodies.returned
  }

  /** Whether it only holds its slot for calls elsewhere. */
  get isIdle(): boolean {
    return this.#idleSince !== undefined
  }

  get #takesOverdue(): boolean {
    return !!this.task.accepts?.includes('overdue')
  }

  /** Looks at the function when it is idle. */
  readonly wake = (): void => {
    if (this.#isScheduled) return
    this.#isScheduled = true
    setImmediate(this.#advance)
  }

  /** The record has changed at the node. */
  news(): void {
    this.#hasNews = true
    this.wake()
  }

  evict(): void {
    this.#isEvicted = true
    this.wake()
  }

  /** Abandons the function. */
  stop(reason: string, isReleased = false): void {
    if (this.isOver) return
    this.isOver = true
    clearTimeout(this.#timer)
    clearInterval(this.#rehearsal)
    this.host.stays.remove(this)
    this.#attempt.close(reason)
    this.host.onOver(this, isReleased)
  }

  answered(answer: Answer): void {
    const entry = this.#entry!
    this.#entry = undefined
    if (answer.unrecorded_tools) this.host.logUnrecorded(this.#attempt, answer.unrecorded_tools)
    answer.warnings?.forEach((warning) => this.host.shown.log(this.task.run_id, warning))
    if (this.isOver) return
    if (answer.status === 'over') return this.#end(answer.reason ?? 'ended')
    if (answer.status === 'replay') return this.#restart(true)
    this.#after = answer.after ?? this.#after
    this.#isReading = !!answer.more
    if (answer.rehearsal) this.#rehearse()
    if (this.#hasBegun) this.#apply(entry, answer)
    else for (const item of answer.record ?? []) this.#attempt.record.load(item)
    // After an output that was never stored, no request may leave.
    if (!this.#wantsReplay || this.host.replays) {
      this.#attempt.sending = []
      this.#attempt.traffic?.release()
    }
    this.wake()
  }

  refused(error: Error): void {
    const { pieces } = this.#entry!
    this.#entry = undefined
    if (this.isOver) return
    const [piece] = pieces
    const isContent = error instanceof ApiError && [400, 413, 422].includes(error.status)
    if (!isContent || !piece || (pieces.length === 1 && !this.#replace(piece, error.message))) {
      this.host.log(`workflow ${this.task.tool} of run ${this.task.run_id} cannot go on here: ${error.message}`)
      // The entry counts as open meanwhile, so nothing else is sent.
      this.#entry = new Entry()
      return void setTimeout(() => this.stop('refused', true), REFUSED_MS).unref()
    }
    // Halving finds the piece that the node refuses.
    this.#mostPieces = pieces.length > 1 ? pieces.length >> 1 : Infinity
    if (pieces.length > 1) this.#putBack(pieces)
    this.wake()
  }

  /** The node ends a rehearsal when its function gets no further. */
  #rehearse(): void {
    const activity = () =>
      `${this.#n} ${!!this.#entry} ${this.#attempt.record.claims} ${this.#attempt.traffic?.activeAt}`
    this.#rehearsal ??= watchQuiet(activity, () => {
      if (this.#entry) return
      const entry = new Entry()
      entry.rehearsal = `{"idle":${this.isIdle && !hasNearTimer(this.#attempt)}}`
      entry.unreached = this.#attempt.record.unreached
      this.#send(entry)
    })
  }

  #restart(isRecorded: boolean): void {
    if (this.#hasBegun) this.#attempt.close('suspended')
    this.#attempt = new Attempt(this.task, this.host, this.wake, this.#warnings, this.overdue)
    this.#after = 0
    this.#isReading = isRecorded
    this.#hasBegun = this.#wantsReplay = this.#isOutdated = false
    this.#refusedAt = undefined
    this.wake()
  }

  #end(reason: string): void {
    // The node has stored the results of such an entry.
    if (['ended', 'suspended', 'diverged'].includes(reason)) this.#attempt.sending = []
    if (reason === 'diverged') this.host.onHeld(this.task)
    // A held function goes on later, like a suspended one.
    this.stop(reason === 'diverged' ? 'suspended' : reason)
  }

  readonly #advance = (): void => {
    this.#isScheduled = false
    if (this.isOver) return
    clearTimeout(this.#timer)
    const [attempt, idleSince] = [this.#attempt, this.#idleSince]
    this.#idleSince = undefined
    this.host.stays.remove(this)
    if (this.#isReading) return this.#entry ? undefined : this.#send(new Entry())
    if (!this.#hasBegun) {
      this.#hasBegun = true
      attempt.record.claimedAt = performance.now()
      const definition = (this.#definition = this.host.definition(this.task.tool))
      return attempt.begin(definition.code(attempt))
    }
    // The new code gets that end, unless something would be lost.
    const takesNewCode = this.#isOutdated && !attempt.outbox.length && !attempt.traffic?.isWorking
    this.#isOutdated = false
    if ((this.#wantsReplay || takesNewCode) && this.#canReplay()) return this.#restart(true)
    if (this.#entry?.suspends) return
    if (attempt.handOver()) return this.wake()
    if (this.#entry) return
    if (attempt.collect() || attempt.substitute()) return this.wake()
    const entry = this.#fill()
    if (entry.pieces.length || this.#hasNews) this.#send(entry)
    else this.#rest(idleSince ?? performance.now())
  }

  #canReplay(): boolean {
    const { bodies, outbox } = this.#attempt
    return !this.#entry && !bodies.size && !outbox.some(({ list }) => list === 'results')
  }

  #fill(): Entry {
    const attempt = this.#attempt
    const entry = new Entry(this.#mostPieces, attempt.record.claims)
    this.#addWarnings(entry)
    if (attempt.arrivals.size) attempt.flushNotes()
    let count = 0
    while (count < attempt.outbox.length && entry.add(attempt.outbox[count]!)) count++
    attempt.outbox.splice(0, count)
    // What the function does after an output that was never stored must not count.
    if (attempt.outbox.length || (this.#wantsReplay && !this.host.replays)) return entry
    let calls = [...attempt.unsent]
    // A worker that stops begins nothing new, but lets its steps end.
    if (this.host.isDraining) calls = calls.filter(({ scope }) => scope !== attempt.root)
    const { outcome } = attempt
    const ends = !!outcome && !calls.length && attempt.activity !== 'steps' && attempt.activity !== 'calls'
    if (this.#refusedAt !== undefined && (this.#refusedAt !== attempt.record.claims || !(calls.length || ends))) {
      this.#refusedAt = undefined
      for (const call of calls) call.isRefused = false
    }
    entry.isTentative = true
    if (this.#refusedAt !== undefined) {
      // A step that is not idempotent must end before the run is held, and may need calls for that.
      const urgent = calls.filter(({ scope, isRefused }) => scope.isAtMostOnce && !isRefused)
      if (urgent.length) calls = urgent
      else if (this.#guardMs() > 0 || attempt.bodies.isAtMostOnceWorking) return entry
      else entry.isTentative = false
    }
    if (ends) {
      const state = attempt.turn?.newState === undefined ? '' : `,"state":${attempt.turn.newState}`
      const json =
        'output' in outcome ? `{"output":${outcome.output}${state}}` : `{"error":${encode(outcome.failure, 'error')}}`
      if (entry.add({ list: 'end', json })) entry.unreached = attempt.record.unreached
    }
    this.#addCalls(entry, calls)
    return entry
  }

  #addCalls(entry: Entry, calls: Call[]): void {
    const attempt = this.#attempt
    const added: Call[] = []
    for (const call of calls) {
      if (call.scope.arrivals?.holdsCalls) continue
      if (!entry.add({ list: 'calls', json: call.json, call })) break
      call.isSent = true
      attempt.unsent.delete(call)
      added.push(call)
      for (let at: Call | undefined = call; at; at = at.scope.call) entry.missed ??= at.scope.arrivals?.missed
    }
    if (!added.length) return
    entry.unreached = withoutNamesakes(attempt, added)
    this.#crowdedSince = undefined
    this.#isEvicted = false
  }

  #addWarnings(entry: Entry): void {
    const json = this.#warnings.take()
    if (json) entry.add({ list: 'warnings', json })
  }

  /** How long the unreached calls may still be claimed. */
  #guardMs(): number {
    const { record, traffic } = this.#attempt
    if (!record.unreached.size) return 0
    // A branch that goes through its model calls claims nothing meanwhile.
    if (traffic?.isWorking) return GUARD_MS
    return Math.max(record.claimedAt, traffic?.activeAt ?? 0) + GUARD_MS - performance.now()
  }

  /** Nothing is to be sent now. */
  #rest(since: number): void {
    const { activity, unsent, record, traffic, bodies } = this.#attempt
    const exit = traffic?.exit
    if (exit) {
      if (bodies.hasAtMostOnce(exit.stuck)) return
      return exit.how === 'suspend' ? this.#suspend() : this.stop('suspended', true)
    }
    const heldMs = this.#attempt.arrivals.size ? this.#attempt.tend() : undefined
    if (heldMs !== undefined) return this.#wakeIn(heldMs)
    if (this.host.isDraining && activity !== 'steps') {
      const onlyWaits = activity !== 'none' && !unsent.size && !record.unreached.size && !traffic?.hasWithheld
      // Another worker sets its timers again.
      return onlyWaits && !bodies.hasWaiter && !hasNearTimer(this.#attempt)
        ? this.#suspend()
        : this.stop('suspended', true)
    }
    if (this.#refusedAt !== undefined) {
      // The time may have run out since `#fill` looked.
      if (!this.#attempt.bodies.isAtMostOnceWorking) this.#wakeIn(this.#guardMs())
      return
    }
    if (activity === 'steps' || activity === 'none') return
    this.#idleSince = since
    // In an evaluation, the node may hold an end back behind a call that the new code never makes, until it leaves.
    const idleMs = IDLE_MS[this.#attempt.task.workflow?.replay_of ? 'waits' : activity]
    const now = performance.now()
    const stayMs = this.#isEvicted || this.#rehearsal ? 0 : this.host.stays.until(this.#attempt, since) - now
    if (stayMs > 0) return this.#stay(stayMs)
    const left = this.host.isFull ? this.#guardMs() : since + idleMs - now
    const keptMs = left > 0 ? left : this.#keptMs()
    if (keptMs > 0) this.#wakeIn(keptMs)
    else this.#suspend()
  }

  #stay(ms: number): void {
    this.#wakeIn(Math.min(ms, LONGEST_TIMER_MS - 1))
    this.host.keep(this, this.#attempt)
  }

  /** How long its timers keep an idle function in memory, before it is looked at again. */
  #keptMs(): number {
    if (!hasNearTimer(this.#attempt)) return 0
    const now = performance.now()
    this.#crowdedSince = this.host.isFull ? (this.#crowdedSince ?? now) : undefined
    return (this.#crowdedSince ?? now) + CROWDED_MS - now
  }

  #wakeIn(ms: number): void {
    // Whether the worker keeps the process alive is up to its thread.
    this.#timer = outside(() => setTimeout(this.wake, Math.max(ms, 0) + 1).unref())
  }

  #suspend(): void {
    const entry = new Entry(Infinity)
    dropTimers(this.#attempt)
    this.#addWarnings(entry)
    for (const arrivals of this.#attempt.arrivals) arrivals.flush()
    entry.pieces.push(...this.#attempt.outbox.splice(0))
    entry.suspends = true
    entry.unreached = this.#attempt.record.unreached
    this.#idleSince = undefined
    this.#send(entry)
  }

  #send(entry: Entry): void {
    this.#entry = entry
    this.#attempt.sending = entry.pieces
    this.#hasNews = false
    if (this.overdue.isUsed && this.#takesOverdue) entry.overdue = this.overdue.ids
    if (this.#rehearsal && !this.#after) entry.rehearsal = declared(this.task.tool)
    this.host.channel.send(entry.encode(this.#taskJson, ++this.#n, this.#after), this)
  }

  #apply(entry: Entry, { status, record = [], start = [], ready = [] }: Answer): void {
    const attempt = this.#attempt
    const calls = new Map<string, Call>()
    const results = new Map<string, Result>()
    for (const piece of entry.pieces) {
      if (piece.list === 'calls') calls.set(piece.call.id, piece.call)
      else if (piece.list === 'results') results.set(piece.id, piece)
    }
    if (status === 'diverges') {
      const isUrgent = [...calls.values()].every(({ scope }) => scope.isAtMostOnce)
      for (const call of calls.values()) {
        call.isRefused = isUrgent
        attempt.returned(call)
      }
      attempt.outbox.unshift(...entry.pieces.filter(({ list }) => list === 'proxy' || list === 'unrecorded'))
      this.#refusedAt = entry.claims
    } else {
      for (const call of calls.values()) attempt.added(call)
      if (calls.size && !entry.isTentative) this.#refusedAt = undefined
    }
    for (const item of record) {
      if (!attempt.update(item, results)) continue
      this.#wantsReplay ||= this.host.replays
      this.#isOutdated = this.#definition !== this.host.definition(this.task.tool)
    }
    for (const one of start) {
      const call = calls.get(one.id)
      if (call) attempt.start(call, one)
    }
    for (const id of ready) attempt.ready(id)
  }

  #putBack(pieces: Piece[]): void {
    const attempt = this.#attempt
    for (const piece of pieces) if (piece.list === 'calls') attempt.returned(piece.call)
    attempt.outbox = [...pieces.filter(({ list }) => list !== 'calls' && list !== 'end'), ...attempt.outbox]
  }

  /** Puts a failure in the place of a piece that the node refuses. Returns whether there is one. */
  #replace(piece: Piece, reason: string): boolean {
    const attempt = this.#attempt
    if (piece.list === 'calls') attempt.refuse(piece.call, `cannot send the call: ${reason}`)
    else if (piece.list === 'warnings') return true
    else if (piece.list === 'results' && piece.changes) {
      // The step has had its effect, and must not fail for its changes.
      const json = piece.json.replace(`,"changes":${piece.changes}`, '')
      attempt.outbox.unshift({ ...piece, json, changes: undefined })
      const problem = `a step makes changes that a replay will lack, since they cannot be sent (${reason})`
      warn(attempt.root, 'unrecorded_change', `${problem}; let it return the new values`)
    } else if (piece.list === 'end' && 'output' in attempt.outcome!) {
      attempt.outcome = { failure: invalid(`cannot send it: ${reason}`, false) }
    } else if (piece.list === 'results' && piece.output !== undefined) {
      const { id, attempt: number, isUnique } = piece
      const json = encode({ id, attempt: number, error: invalid(`cannot send it: ${reason}`, isUnique) }, 'result')!
      if (piece.isAhead) [attempt.outbox, this.#wantsReplay] = [[], true]
      attempt.outbox.unshift({ list: 'results', json, id, attempt: number, isUnique })
    } else if (piece.list === 'end') return false
    else if (piece.list === 'proxy' || piece.list === 'unrecorded') {
      const problem = `cannot use the model proxy of the node, which may need an upgrade: ${reason}`
      attempt.bodies.fail(attempt.root, new Permanent(problem))
    } else attempt.bodies.fail(attempt.root, new Permanent(`cannot record what the workflow has done: ${reason}`))
    return true
  }
}
