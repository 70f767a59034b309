// The task of one workflow's function: its entries, the wait for the guard, and suspension.
//
// Whenever the function is idle, the first of these that applies happens:
//   1. the awaited call that ended first is handed over, or else an answer of a model or a timer
//   2. the results of steps are collected, and a step that is alone is handed over ahead of the record
//   3. changed calls take the place of recorded ones, where they may
//   4. an entry is sent, if none is on its way
//   5. a timer is set, for a note of the order, for the guard or for suspension

import { startFacts } from '../compat.js'
import { ApiError } from '../errors.js'
import type { Task } from '../protocol/messages.js'
import { Attempt } from './attempt.js'
import type { Call } from './call.js'
import type { EntrySource } from './entry-sender.js'
import type { Host } from './host.js'
import { withoutNamesakes } from './origins.js'
import { Entry, type Result } from './outbox.js'
import { Overdue } from './overdue.js'
import { putBack, replaceRefused } from './refusals.js'
import { declared, watchQuiet } from './rehearsal.js'
import type { Evictable } from './stays.js'
import { dropTimers, hasNearTimer } from './timers.js'
import { Upkeep } from './upkeep.js'
import { Unsent } from './warnings.js'
import type { Answer } from './wire.js'

// A task that cannot go on is released, but not so soon that workers would pass it around in a busy loop.
const REFUSED_MS = 5_000

/** Runs the function of one task until it ends, is suspended or is held. */
export class Execution implements EntrySource, Evictable {
  isOver = false
  readonly overdue: Overdue = new Overdue(() => {
    if (this.isOver) this.host.letGo(this)
    else if (this.#takesOverdue) this.news()
  })
  attempt!: Attempt
  readonly #warnings = new Unsent()
  readonly #upkeep = new Upkeep(this)
  #n = 0
  #after = 0
  #entry: Entry | undefined
  #hasBegun = false
  /** Whether the node has more of the record. */
  #isReading = false
  #hasNews = false
  #isScheduled = false
  /** While the guard refuses what the function wants: how many calls were claimed when it did. */
  refusedAt: number | undefined
  #mostPieces = Infinity
  #wantsReplay = false
  /** The workflow whose code the attempt runs. */
  #definition: object | undefined
  /** Whether a call has just ended, after the workflow was defined again. */
  #isOutdated = false
  /** Set once the node has said that the task is a rehearsal. */
  rehearsal: NodeJS.Timeout | undefined

  constructor(
    readonly task: Task,
    readonly host: Host,
  ) {
    this.#restart(!!task.workflow?.recorded)
  }

  /** Resolves when the steps that are working have returned. */
  get returned(): Promise<unknown> {
    return this.attempt.bodies.returned
  }

  /** Whether it only holds its slot for calls elsewhere. */
  get isIdle(): boolean {
    return this.#upkeep.idleSince !== undefined
  }

  get #takesOverdue(): boolean {
    return !!this.task.accepts?.includes('overdue')
  }

  /** Looks at the function when it is idle. */
  readonly wake = (): void => {
    if (this.#isScheduled) return
    this.#isScheduled = true
    // Any code may wake it, also that of another run, and the function may begin in this turn.
    this.host.context(() => setImmediate(this.#advance))
  }

  /** The record has changed at the node. */
  news(): void {
    this.#hasNews = true
    this.wake()
  }

  evict(): void {
    this.#upkeep.isEvicted = true
    this.wake()
  }

  /** Abandons the function. */
  stop(reason: string, isReleased = false): void {
    if (this.isOver) return
    this.isOver = true
    this.#upkeep.interrupt()
    clearInterval(this.rehearsal)
    this.attempt.close(reason)
    this.host.onOver(this, isReleased)
  }

  answered(answer: Answer, isCovered: () => boolean): void {
    const entry = this.#entry!
    this.#entry = undefined
    if (answer.unrecorded_tools) this.host.logUnrecorded(this.attempt, answer.unrecorded_tools)
    answer.warnings?.forEach((warning) => this.host.shown.log(this.task.run_id, warning))
    if (this.isOver) return
    if (answer.status === 'over') return this.#end(answer.reason ?? 'ended')
    if (answer.status === 'replay') return this.#restart(true)
    this.#after = answer.after ?? this.#after
    this.#isReading = !!answer.more
    if (answer.rehearsal) this.#rehearse()
    if (this.#hasBegun) this.#apply(entry, answer, isCovered)
    else {
      for (const item of answer.record ?? []) {
        this.attempt.record.load(item)
        this.attempt.signals.see(item)
        this.attempt.assumptions.see(item)
      }
      for (const id of answer.ready ?? []) (this.attempt.record.due ??= new Set()).add(id)
    }
    // After an output that was never stored, no request may leave.
    if (!this.#wantsReplay || this.host.replays) {
      this.attempt.outbox.sending = []
      this.attempt.traffic?.release()
    }
    this.wake()
  }

  refused(error: Error): void {
    const { pieces, referenced = [] } = this.#entry!
    this.#entry = undefined
    if (this.isOver) return
    for (const id of referenced) (this.attempt.outbox.referenced ??= new Set()).add(id)
    this.attempt.signals.untold()
    const [piece] = pieces
    const replay = () => (this.#wantsReplay = true)
    const isContent = error instanceof ApiError && [400, 413, 422].includes(error.status)
    if (!isContent || !piece || (pieces.length === 1 && !replaceRefused(this.attempt, piece, error, replay))) {
      const problem = `workflow ${this.task.tool} of run ${this.task.run_id} cannot go on here: ${error.message}`
      this.host.log(`${problem}; the worker hands the run back for another try, so fix that error if it repeats`)
      // The entry counts as open meanwhile, so nothing else is sent.
      this.#entry = new Entry()
      return void setTimeout(() => this.stop('refused', true), REFUSED_MS).unref()
    }
    // Halving finds the piece that the node refuses.
    this.#mostPieces = pieces.length > 1 ? pieces.length >> 1 : Infinity
    if (pieces.length > 1) putBack(this.attempt, pieces)
    this.wake()
  }

  /** The node ends a rehearsal when its function gets no further. */
  #rehearse(): void {
    const activity = () => `${this.#n} ${!!this.#entry} ${this.attempt.record.claims} ${this.attempt.traffic?.activeAt}`
    this.rehearsal ??= watchQuiet(activity, () => {
      if (this.#entry) return
      const entry = new Entry()
      entry.rehearsal = `{"idle":${this.isIdle && !hasNearTimer(this.attempt)}}`
      entry.unreached = this.attempt.record.unreached
      this.#send(entry)
    })
  }

  #restart(isRecorded: boolean): void {
    if (this.#hasBegun) this.attempt.close('suspended')
    this.attempt = new Attempt(this.task, this.host, this.wake, this.#warnings, this.overdue)
    this.#after = 0
    this.#isReading = isRecorded
    this.#hasBegun = this.#wantsReplay = this.#isOutdated = false
    this.refusedAt = undefined
    this.wake()
  }

  #end(reason: string): void {
    // The node has stored the results of such an entry.
    if (['ended', 'suspended', 'diverged'].includes(reason)) this.attempt.outbox.sending = []
    if (reason === 'diverged') this.host.onHeld(this.task)
    // A held function goes on later, like a suspended one.
    this.stop(reason === 'diverged' ? 'suspended' : reason)
  }

  readonly #advance = (): void => {
    this.#isScheduled = false
    if (this.isOver) return
    const attempt = this.attempt
    const idleSince = this.#upkeep.interrupt()
    if (this.#isReading) return this.#entry ? undefined : this.#send(new Entry())
    if (!this.#hasBegun) {
      this.#hasBegun = true
      attempt.record.claimedAt = performance.now()
      const definition = (this.#definition = this.host.definition(this.task.tool))
      return attempt.begin(definition.code(attempt))
    }
    // The new code gets that end, unless something would be lost.
    const takesNewCode = this.#isOutdated && !attempt.outbox.pieces.length && !attempt.traffic?.isWorking
    this.#isOutdated = false
    if ((this.#wantsReplay || takesNewCode) && this.#canReplay()) return this.#restart(true)
    if (this.#entry?.suspends) return
    if (attempt.calls.handOver()) return this.wake()
    if (this.#entry) return
    if (attempt.calls.collect() || attempt.calls.substitute()) return this.wake()
    const entry = this.#fill()
    if (entry.pieces.length || this.#hasNews || (attempt.signals.oweBlocked && this.#isBlocked())) this.#send(entry)
    else this.#upkeep.rest(idleSince ?? performance.now())
  }

  /** Whether the function has got every end and sent all that it can, for a node that wants to know that. */
  #isBlocked(): boolean {
    const { hasDrops, calls, outbox, bodies } = this.attempt
    if (!hasDrops || !this.#hasBegun || this.#isReading || (this.#wantsReplay && !this.host.replays)) return false
    if (calls.holdsEnds || outbox.pieces.length) return false
    // These calls wait for the end of a step that is not idempotent, which may itself wait for a signal.
    return !calls.unsent.size || ((this.host.isDraining || this.refusedAt !== undefined) && bodies.isAtMostOnceWorking)
  }

  #canReplay(): boolean {
    const { bodies, outbox } = this.attempt
    return !this.#entry && !bodies.size && !outbox.pieces.some(({ list }) => list === 'results')
  }

  #fill(): Entry {
    const attempt = this.attempt
    const entry = new Entry(this.#mostPieces, attempt.record.claims)
    this.#addWarnings(entry)
    if (attempt.outbox.unpublished && this.#sendsPublications()) attempt.outbox.addPublications()
    if (attempt.arrivals.size) attempt.calls.flushNotes()
    let count = 0
    while (count < attempt.outbox.pieces.length && entry.add(attempt.outbox.pieces[count]!)) count++
    attempt.outbox.pieces.splice(0, count)
    // What the function does after an output that was never stored must not count.
    if (attempt.outbox.pieces.length || (this.#wantsReplay && !this.host.replays)) return entry
    let calls = [...attempt.calls.unsent]
    // A worker that stops begins nothing new, but lets its steps end.
    if (this.host.isDraining) calls = calls.filter(({ scope }) => scope !== attempt.root)
    const { outcome } = attempt
    const ends =
      !!outcome &&
      !attempt.calls.unsent.size &&
      attempt.calls.activity !== 'steps' &&
      attempt.calls.activity !== 'calls'
    if (this.refusedAt !== undefined && (this.refusedAt !== attempt.record.claims || !(calls.length || ends))) {
      this.refusedAt = undefined
      for (const call of calls) call.isRefused = false
    }
    entry.isTentative = true
    if (this.refusedAt !== undefined) {
      // A step that is not idempotent must end before the run is held, and may need calls for that.
      const urgent = calls.filter(({ scope, isRefused }) => scope.isAtMostOnce && !isRefused)
      if (urgent.length) calls = urgent
      else if (this.#upkeep.guardMs() > 0 || attempt.bodies.isAtMostOnceWorking) return entry
      else entry.isTentative = false
    }
    if (ends) {
      const state = attempt.turn?.newState === undefined ? '' : `,"state":${attempt.turn.newState}`
      const json =
        'output' in outcome
          ? `{"output":${outcome.output}${state}}`
          : `{"error":${attempt.encodeError(outcome.failure)}}`
      if (entry.add({ list: 'end', json })) entry.unreached = attempt.record.unreached
    }
    this.#addCalls(entry, calls)
    return entry
  }

  /** Whether the publications that wait go with this entry. Behind a backlog, they stay where their memory is bounded. */
  #sendsPublications(): boolean {
    const { outbox, calls, outcome } = this.attempt
    // What the function does after an output that was never stored must not count.
    if (this.#wantsReplay && !this.host.replays) return false
    if (calls.unsent.size || outcome) return true
    return outbox.pieces.length ? !outbox.pieces.some(({ list }) => list === 'publications') : outbox.unpublished!.isDue
  }

  #addCalls(entry: Entry, calls: Call[]): void {
    const attempt = this.attempt
    const added: Call[] = []
    for (const call of calls) {
      if (call.scope.arrivals?.holdsCalls) continue
      if (!entry.add({ list: 'calls', json: call.json, call })) break
      call.isSent = true
      attempt.calls.unsent.delete(call)
      added.push(call)
      for (let at: Call | undefined = call; at; at = at.scope.call) entry.missed ??= at.scope.arrivals?.missed
    }
    if (!added.length) return
    entry.unreached = withoutNamesakes(attempt, added)
    this.#upkeep.noteCall()
  }

  #addWarnings(entry: Entry): void {
    const json = this.#warnings.take()
    if (json) entry.add({ list: 'warnings', json })
  }

  /** Asks the node to suspend the function. */
  suspend(): void {
    const entry = new Entry(Infinity)
    dropTimers(this.attempt)
    this.#addWarnings(entry)
    this.attempt.outbox.addPublications()
    for (const arrivals of this.attempt.arrivals) arrivals.flush()
    entry.pieces.push(...this.attempt.outbox.pieces.splice(0))
    entry.suspends = true
    entry.unreached = this.attempt.record.unreached
    this.#upkeep.idleSince = undefined
    this.#send(entry)
  }

  #send(entry: Entry): void {
    this.#entry = entry
    const { outbox } = this.attempt
    outbox.sending = entry.pieces
    entry.referenced = outbox.referenced
    outbox.referenced = undefined
    this.#hasNews = false
    if (this.overdue.isUsed && this.#takesOverdue) entry.overdue = this.overdue.ids
    if (this.rehearsal && !this.#after) entry.rehearsal = declared(this.task.tool)
    const { signals, hasDrops } = this.attempt
    entry.isBlocked = signals.needBlocked && this.#isBlocked()
    if (signals.checking.size) entry.unread = [...signals.checking].map(({ id }) => id)
    signals.told(entry.isBlocked)
    this.host.entrySender.send(entry.encode(JSON.stringify(this.task.task), ++this.#n, this.#after, hasDrops), this)
  }

  #apply(entry: Entry, { status, record = [], start = [], ready = [] }: Answer, isCovered: () => boolean): void {
    const attempt = this.attempt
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
        attempt.calls.returned(call)
      }
      attempt.outbox.pieces.unshift(...entry.pieces.filter(({ list }) => list === 'proxy' || list === 'unrecorded'))
      this.refusedAt = entry.claims
      attempt.signals.untold()
    } else {
      for (const call of calls.values()) attempt.calls.added(call)
      if (calls.size && !entry.isTentative) this.refusedAt = undefined
    }
    for (const item of record) {
      const started = startFacts(item)
      if (started) Object.assign(start.find(({ id }) => id === started.call) ?? {}, started.facts)
      attempt.signals.see(item)
      attempt.assumptions.see(item)
      const hasFailed = item.seq !== undefined && item.error
      // The next entry says whether the body goes on.
      if (hasFailed && attempt.hasDrops && attempt.bodies.interrupt(item.id, results)) this.#hasNews = true
      if (!attempt.calls.update(item, results)) continue
      this.#wantsReplay ||= this.host.replays
      this.#isOutdated = this.#definition !== this.host.definition(this.task.tool)
    }
    for (const one of start) {
      const call = calls.get(one.id)
      if (call) attempt.start(call, one, isCovered)
    }
    if (attempt.record.due) for (const call of calls.values()) attempt.calls.cancelUnstarted(call)
    for (const id of ready) attempt.calls.ready(id)
  }
}
