// The calls of one attempt: their match with the record, and the order in which their ends are handed over.

import { causeOf, expectsFlag, unknownCallOption } from '../compat.js'
import { CraneError, misuses, Permanent } from '../errors.js'
import { logMember } from '../protocol/traces.js'
import { leavesDoubt, type UnknownOutcome } from '../protocol/verdicts.js'
import { decode } from '../serialization/decode.js'
import { isSignal, renewInterrupt } from '../serialization/langchain.js'
import type { Attempt } from './attempt.js'
import type { Equals } from './call-ids.js'
import { Call, type Request } from './call.js'
import { sizeOf } from './cost.js'
import { checkSignal, isUnderDrop, needsUpgrade, onAbort, type Withdrawal } from './drops.js'
import { EndedCalls } from './ended-calls.js'
import { checkNamesake, freeId, noteOrigin } from './origins.js'
import type { Result } from './outbox.js'
import { noteRead } from './publications.js'
import { MAP } from './record.js'
import { markExpired, rebuildError } from './recorded-errors.js'
import type { Scope } from './scope.js'
import { SIGNAL } from './signals.js'
import { Times } from './times.js'
import { checkLateFailure, noteFailure, review, warnOfAbandoned } from './unawaited.js'
import { checkUnless } from './unless.js'
import { misused } from './warnings.js'
import type { Item, RecordedError } from './wire.js'

// A larger output is more likely to be refused, and gains little from sharing a request.
const AHEAD_CHARACTERS = 100_000

/** What keeps a function from ending: its own steps, calls elsewhere, only waits, or nothing that Crane knows of. */
export type Activity = 'steps' | 'calls' | 'waits' | 'none'

/** The calls that a function has made and still awaits. */
export class Calls {
  /** The calls that the node must be told of. */
  readonly unsent = new Set<Call>()
  /** The unknown outcomes that were thrown in the function or its steps. */
  readonly unknownOutcomes: UnknownOutcome[] = []
  readonly #awaited = new Map<string, Call>()
  readonly #ended = new EndedCalls()
  /** Waits that were followed by another call. */
  #passed: Call[] = []
  /** The scopes that have ended in this turn, and may have left errors behind. */
  #left: Scope[] = []
  /** The value `rules`, which is stored with the first new call. */
  #rules: object | undefined
  /** How many awaited calls are neither steps, waits nor child runs. */
  #elsewhere = 0
  /** Whether a call has been added or has ended during this attempt. */
  #hasNews = false

  constructor(readonly attempt: Attempt) {}

  /** Whether the function is still going through what an earlier attempt has done. */
  get isReplaying(): boolean {
    return !this.#hasNews && (this.attempt.record.unreached.size > 0 || this.#ended.size > 0)
  }

  get activity(): Activity {
    if (this.attempt.bodies.isWorking || (this.attempt.traffic?.isWorking && !this.attempt.outcome)) return 'steps'
    return this.#elsewhere ? 'calls' : this.#awaited.size ? 'waits' : 'none'
  }

  /** Whether an end has not been handed over, as behind a note of the order. */
  get holdsEnds(): boolean {
    return this.#ended.size > 0
  }

  /** Whether it awaits a map, which may take hours, and whose list it would keep in memory. */
  get awaitsMap(): boolean {
    for (const call of this.#awaited.values()) if (call.request.isMap) return true
    return false
  }

  /** Reads the rules of the record, before the function starts. */
  begin(): void {
    this.#rules = this.attempt.record.readRules(this.attempt.hasDrops)
  }

  /** Makes a call. The promise of an abandoned function is never settled, so no `catch` or `finally` of it runs. */
  make(scope: Scope, request: Request): Promise<unknown> {
    if (this.attempt.isClosed) {
      this.attempt.overdue.halt(scope)
      return new Promise(() => {})
    }
    if (scope.isOver && scope.start) throw lateError(scope, request.target)
    scope.checkUse()
    if (scope.call?.request.body?.isTransaction) throw inTransaction(request, scope.call.request)
    if (request.newOption && !this.attempt.hasDrops) throw needsUpgrade(request, scope)
    checkUnless(request, scope)
    this.attempt.readLabels?.check(scope)
    checkSignal(request)
    const equals = scope.ids.equals(request.target, request.name, request.identity, request.isMap ? MAP : '')
    const { body, origin, judge } = request
    if (body) checkTwins(scope, equals, request)
    const id = origin && origin.namesakes.size > 1 ? freeId(scope, equals, origin) : scope.ids.next(equals)
    const known = judge && this.attempt.record.get(id)
    if (judge && known?.seq === undefined) request.members = scope.judge(() => judge(!known))
    const call = new Call(scope, request, equals, id)
    if (mayWait(request) && !scope.isOver) Times.of(scope).wait(request, id)
    const item = this.attempt.record.claim(id)
    if (!scope.start) this.attempt.record.made++
    this.attempt.cost.calls++
    this.attempt.wake()
    if (scope.isOver) return call.promise
    if (!item && this.#rules) this.attempt.remember('rules', this.#rules)
    if (!item && origin) noteOrigin(this.attempt, id, origin)
    if (item?.seq === undefined) this.attempt.assumptions.nameType(request)
    if (!item && request.inputClasses && this.attempt.hasDrops) {
      const json = `{"target":${JSON.stringify(request.target)},"classes":${request.inputClasses}}`
      this.attempt.outbox.push({ list: 'input_classes', json })
    }
    const parameters = item ? undefined : request.parameters?.()
    if (parameters) this.attempt.remember(`parameters:${id}`, parameters)
    if (request.mustBeAwaited) scope.waits.push(call)
    else if (request.kind !== 'wait' && scope.waits.length) this.#passed = this.#passed.concat(scope.waits.splice(0))
    equals.open++
    scope.open.add(call)
    if (isElsewhere(call)) this.#elsewhere++
    if (request.takesSignal) this.attempt.signals.open++
    this.#match(call, item)
    if (request.signal) this.#cancelOn(request.signal, call)
    return call.promise
  }

  /** The function stops waiting for a call. That ends a wait or a call that has not started; a drop does more. */
  cancel(call: Call, reason: unknown, how: Withdrawal): void {
    call.isCancelled = true
    if (this.attempt.isClosed) return
    if (!call.scope.open.has(call)) return this.#returnUnchecked(call, how, reason)
    this.attempt.bodies.leave(call)
    // A call that has begun goes on, and an equal call may join it.
    if (how === 'cancel' && this.attempt.hasDrops && (call.isSent || !call.isNew)) {
      this.attempt.outbox.push({ list: 'aborted', json: `"${call.id}"` })
    }
    // Only a transaction's own attempt can find out whether it has committed, so the node must not end it.
    this.#withdraw(call, this.attempt.hasDrops && !call.request.body?.isTransaction ? how : 'cancel')
    call.fail(reason)
    this.attempt.wake()
  }

  /** Ends a scope, whose code has returned or thrown. Its open calls are never settled. */
  leave(scope: Scope): void {
    scope.isOver = true
    for (const call of scope.open) this.#withdraw(call, 'cancel')
    const { signals, outbox } = this.attempt
    for (const call of signals.checking) if (call.scope === scope) this.#returnUnchecked(call, 'cancel')
    // After an error the notes are not stored, since a retry should get another chance.
    if (scope.arrivals && !scope.thrown && outbox.pieces.some(({ list }) => list === 'drop')) {
      outbox.beforeDrops(() => scope.arrivals!.flush())
    }
    if (scope.id) this.attempt.record.leave(scope.id)
    if (!scope.id || scope.failed.length || scope.unhandled) this.#left.push(scope)
    scope.arrivals?.close()
    this.attempt.wake()
  }

  /** Hands over the awaited call that ended first, or else an arrival. Returns whether the function has work. */
  handOver(): boolean {
    if (this.#passed.length) {
      for (const call of this.#passed.splice(0)) {
        if (call.isForgotten) this.attempt.bodies.fail(call.scope, forgotten(call))
      }
    }
    if (this.#left.length) this.#left.splice(0).forEach(review)
    for (let call = this.#ended.first; call; call = this.#ended.first) {
      const { scope, request } = call
      const isOpen = scope.open.has(call)
      if ((isOpen || call.changes) && scope.arrivals?.letsPass(call) === false) break
      this.#ended.pop()
      // A call that nothing awaits any more still has its changes made.
      if (!scope.isOver) request.body?.watch?.settle(call)
      if (!isOpen) continue
      if (request.takesSignal && this.attempt.signals.hasReturned(call)) {
        // The signal is no longer this wait's, so the node has to make the wait anew.
        call.end = undefined
        this.unsent.add(call)
        continue
      }
      this.#settle(call)
      return true
    }
    return this.attempt.arrivals.size > 0 && this.#deliver()
  }

  #deliver(): boolean {
    for (const arrivals of this.attempt.arrivals) {
      const arrival = arrivals.take()
      arrival?.deliver()
      if (arrival) return true
    }
    return false
  }

  /** Gives up a note that has held a replay up for too long. Returns when to look again, if one holds it up. */
  tend(): number | undefined {
    let soonest: number | undefined
    for (const arrivals of this.attempt.arrivals) {
      const left = arrivals.patienceMs(this.#ended.first?.scope === arrivals.scope)
      if (left === undefined) continue
      if (left <= 0) arrivals.giveUp()?.deliver()
      soonest = Math.min(soonest ?? left, left)
    }
    return soonest
  }

  /** Puts the notes of arrivals into the outbox, ahead of the calls that may depend on them. */
  flushNotes(): void {
    const sendable = [...this.unsent].filter(({ scope }) => !scope.arrivals?.holdsCalls)
    for (const call of sendable) if (call.isNew) call.scope.arrivals?.sends(call)
    const isNeeded = sendable.length > 0 || this.attempt.outbox.pieces.length > 0
    this.attempt.outbox.beforeDrops(() => this.attempt.arrivals.forEach((arrivals) => arrivals.flush(isNeeded)))
  }

  /** Moves the results of steps to the outbox. Returns whether the function has got one ahead of the record. */
  collect(): boolean {
    const finished = this.attempt.bodies.takeFinished()
    for (const { call, start, scope, outcome, changes } of finished) {
      const { id, attempt } = start
      const isUnique = call.request.body?.isIdempotent === false
      const head = `{"id":"${id}","attempt":${attempt}${changes ? `,"changes":${changes}` : ''}`
      const result: Result = { list: 'results', id, attempt, isUnique, changes, json: '' }
      result.late = this.attempt.bodies.asLate(scope, outcome)
      this.attempt.outbox.push(result)
      if ('failure' in outcome && outcome.isStopped) {
        const row = outcome.missingRow ? `,"missing_row":${JSON.stringify(outcome.missingRow)}` : ''
        result.json = `${head},"stopped":true${row}}`
        continue
      }
      call.hasFailed = 'failure' in outcome
      call.isInDoubt = isUnique && 'failure' in outcome && leavesDoubt(outcome.failure)
      if ('failure' in outcome) {
        if (call.scope.isOver) checkLateFailure(call)
        result.json = `${head},"error":${this.attempt.encodeError(outcome.failure)}}`
        // The call stays open in doubt, so the node has to learn that nothing waits for it.
        if (call.request.body?.reconciles && !call.scope.open.has(call)) this.#sendCancel(call)
        continue
      }
      if (!call.scope.open.has(call)) warnOfAbandoned(call)
      result.output = outcome.output
      // A step that nothing awaits may have ended at the same time, and its result must be sent too.
      const isLast = call === finished.at(-1)!.call
      result.isAhead = isLast && !isUnique && outcome.output.length < AHEAD_CHARACTERS && this.#isAlone(call)
      const log = logMember(this.attempt.task, scope.logged)
      result.json = `${head},"output":${outcome.output}${log}${result.isAhead ? ',"ahead":true' : ''}}`
      if (!result.isAhead) continue
      this.#close(call)
      this.attempt.root.last = call
      noteRead(call)
      this.attempt.cost.resultBytes += outcome.output.length
      call.succeed(decode(outcome.output))
      return true
    }
    return false
  }

  /** Lets new calls take the place of unreached ones, where they may. Returns whether any has. */
  substitute(): boolean {
    let hasTaken = false
    for (const call of this.attempt.record.unreached.size ? [...this.unsent] : []) {
      const { target, name, keeps, isMap } = call.request
      // The node compares each item of a map by itself.
      const id =
        call.isNew &&
        !isMap &&
        !call.scope.arrivals?.holdsCalls &&
        this.attempt.record.substitute(call.scope.id, target, name, keeps)
      if (!id) continue
      this.unsent.delete(call)
      this.#awaited.delete(call.id)
      call.id = id
      call.scope.ids.take(id)
      if (mayWait(call.request)) Times.of(call.scope).wait(call.request, id)
      this.#match(call, this.attempt.record.claim(id))
      hasTaken = true
    }
    return hasTaken
  }

  /** The node has stored this call. */
  added(call: Call): void {
    const { target, name, isGuarded } = call.request
    const parent = call.scope.id
    if (call.isNew && parent) this.attempt.record.add({ id: call.id, parent, target, name, guarded: isGuarded })
    this.#hasNews ||= call.isNew
    this.attempt.cost.hasGrown ||= call.isNew
    call.isNew = false
  }

  /** The node has not stored this call. */
  returned(call: Call): void {
    call.isSent = !call.isNew
    if (call.scope.open.has(call)) this.unsent.add(call)
  }

  /** Fails a call that the node will never take. */
  refuse(call: Call, message: string, kind = 'invalid_input'): void {
    if (!call.scope.open.has(call)) return
    this.#close(call)
    call.fail(rebuildError(call.request.target, { kind, message }, []))
  }

  /** Applies a change of the record. Returns whether an awaited call has ended. */
  update(change: Item, results: Map<string, Result>): boolean {
    const call = this.#awaited.get(change.id)
    if (change.same && (call || this.attempt.record.get(change.id))) {
      const { output = 'null', changes } = results.get(change.id) ?? {}
      change.output = decode(output)
      change.changes = changes ? (decode(changes) as Item['changes']) : undefined
    }
    const item = this.attempt.record.update(change)
    if (!call || call.end) return false
    this.attempt.assumptions.check(call)
    if (item.seq !== undefined) this.#end(call, item)
    // A step is sent when it is ready, which it never is under a drop. Asking for it has the node end its caller.
    else if (item.again && (!call.request.body || isUnderDrop(call.scope))) this.unsent.add(call)
    this.#hasNews ||= item.seq !== undefined
    return item.seq !== undefined
  }

  /** This step would start if it were sent. */
  ready(id: string): void {
    const call = this.#awaited.get(id)
    if (!call || call.end || this.attempt.bodies.has(id)) return
    this.unsent.add(call)
  }

  /** Gives up a transaction that was sent only to settle its commit, unless the node has started it. */
  cancelUnstarted(call: Call): void {
    if (this.#isDueTransaction(call) && !call.hasRun && !call.scope.open.has(call)) {
      this.attempt.outbox.push({ list: 'cancel', json: `"${call.id}"` })
    }
  }

  #isDueTransaction({ id, request }: Call): boolean {
    return !!(request.body?.isTransaction && this.attempt.record.due?.has(id))
  }

  #settle(call: Call): void {
    const { scope, request } = call
    const { error, step = request.target, output = null, seq = 0 } = call.end!
    this.#close(call)
    this.attempt.cost.resultBytes += sizeOf(output)
    if ((scope.last?.end?.seq ?? 0) <= seq && !scope.arrivals?.isAside(call)) scope.last = call
    noteRead(call)
    if (!call.hasRun) request.body?.interrupts?.settle(call)
    // The next attempt of a step gets the outputs of its calls again, and this one may change them.
    if (!error) return call.succeed(scope.id && typeof output === 'object' ? structuredClone(output) : output)
    const rebuilt = rebuildError(
      step,
      withAdvice(request, withVerdict(request, error)),
      this.attempt.surroundings.errors,
    )
    request.explain?.(rebuilt)
    if (hasExpired(request, error)) markExpired(rebuilt)
    const cause = causeOf(error)
    if (cause === 'outcome_unknown' || cause === 'invalid_output')
      this.unknownOutcomes.push({ cause, text: rebuilt.message })
    if (isSignal(rebuilt) && !call.hasRun) call.context?.runInAsyncScope(renewInterrupt, undefined, rebuilt)
    noteFailure(call, rebuilt)
    call.fail(rebuilt)
  }

  #match(call: Call, item: Item | undefined): void {
    this.#awaited.set(call.id, call)
    this.attempt.assumptions.check(call)
    call.isNew = !item
    call.step = item?.step
    call.changes = item?.changes
    call.isSent = !!item && (!item.again || !!call.request.body)
    if (item?.seq !== undefined) this.#end(call, item)
    else if (!item || item.again || call.request.body) this.unsent.add(call)
  }

  #end(call: Call, item: Item): void {
    call.end = item
    call.step ??= item.step
    call.changes = item.changes
    this.unsent.delete(call)
    this.#ended.push(call)
    call.scope.times?.followEnd(item.seq!)
    if (!this.attempt.record.passed || !mayWait(call.request)) return
    this.attempt.record.passed.push(call.id)
    if (this.attempt.traffic?.isExposed) this.attempt.traffic.tellPassed()
  }

  /** Whether no other end can come before that of this step, and no other body would outlive a replay. */
  #isAlone(call: Call): boolean {
    if (this.attempt.surroundings.replays || this.#awaited.size > 1 || this.attempt.bodies.size) return false
    if (this.attempt.traffic?.isExposed || this.attempt.root.arrivals?.isReplaying) return false
    return !call.end && this.attempt.root.open.has(call)
  }

  #withdraw(call: Call, how: Withdrawal): void {
    // A lost transaction starts once more, to find out whether it has committed.
    if (this.#isDueTransaction(call) && !call.scope.id && this.unsent.has(call)) {
      this.#close(call)
      return void this.unsent.add(call)
    }
    const hasReturned = call.hasRun && !call.hasFailed && !this.attempt.bodies.has(call.id)
    if (call.end ? !call.end.error : hasReturned) warnOfAbandoned(call)
    if (how === 'drop') this.#sendDrop(call)
    else if (call.isSent && (!call.end || this.#holdsUnread(call)) && !this.attempt.bodies.has(call.id))
      this.#sendCancel(call)
    this.#close(call)
    if (call.request.body?.onlyWaits) this.attempt.bodies.stop(call)
  }

  /** Whether a wait that has ended has taken something that must go back. */
  #holdsUnread({ request, end }: Call): boolean {
    return !!(request.takesMessages || (request.takesSignal && this.attempt.hasDrops && !end?.error))
  }

  /** Gives a signal back if its schema is still checking it. The wait is rejected only if there is a reason. */
  #returnUnchecked(call: Call, how: Withdrawal, reason?: unknown): void {
    if (!this.attempt.signals.checking.delete(call)) return
    call.unread = { reason }
    this.attempt.outbox.push({ list: how, json: `"${call.id}"` })
    this.attempt.wake()
  }

  #sendDrop(call: Call): void {
    call.isDropped = call.isSent || !call.isNew
    if (call.isDropped) this.attempt.outbox.push({ list: 'drop', json: `"${call.id}"` })
  }

  #sendCancel({ id }: Call): void {
    this.attempt.outbox.push({ list: 'cancel', json: `"${id}"` })
  }

  #close(call: Call): void {
    call.equals.open--
    call.scope.open.delete(call)
    this.#awaited.delete(call.id)
    this.unsent.delete(call)
    if (isElsewhere(call)) this.#elsewhere--
    if (call.request.takesSignal) this.attempt.signals.open--
    if (call.scope === this.attempt.root && !this.attempt.bodies.has(call.id)) this.attempt.record.forget(call.id)
  }

  #cancelOn(signal: AbortSignal, call: Call): void {
    const release = this.attempt.onAbort(signal, () => this.cancel(call, signal.reason, onAbort(call.request)))
    void Promise.prototype.then.call(call.promise, release, release)
  }
}

/** Makes a call. A request that cannot be built rejects the promise, as in an async function. */
export function make<T>(scope: Scope, build: () => Request): Promise<T> {
  try {
    return scope.attempt.calls.make(scope, build()) as Promise<T>
  } catch (error) {
    return Promise.reject(error)
  }
}

function inTransaction({ kind, target }: Request, outer: Request): Error {
  const problem = `${kind} "${target}" is called inside the transaction "${outer.target}", which could not roll it back`
  return new Permanent(`${problem}; call it before or after the transaction`)
}

function mayWait({ kind, needsApproval }: Request): boolean {
  return kind === 'wait' || kind === 'workflow' || !!needsApproval
}

/** Whether the call's own wait has timed out, and not its work or a wait inside it. */
function hasExpired({ kind }: Request, error: RecordedError): boolean {
  return error.kind === 'timeout' && (kind === 'wait' || causeOf(error) === 'expired')
}

/** The `NoEffect` that a look-up has returned is recorded without its class. */
function withVerdict({ kind }: Request, error: RecordedError): RecordedError {
  const isOwn = (kind === 'step' || kind === 'tool') && error.kind === 'transient' && !error.type
  return isOwn && causeOf(error) === 'no_effect' ? { ...error, type: 'NoEffect' } : error
}

/** Advises an upgrade if a node of an earlier release has refused one of the newer options. */
function withAdvice({ judge }: Request, error: RecordedError): RecordedError {
  const unknown = unknownCallOption(error)
  if (!unknown && !(judge && expectsFlag(error))) return error
  const option = unknown ?? 'approve with fields'
  return { ...error, message: `the call has the option ${option}, but the node is of an earlier release; upgrade it` }
}

function isElsewhere({ request }: Call): boolean {
  return request.kind !== 'step' && request.kind !== 'wait' && !request.isChild
}

/** Refuses a step that a replay could confuse with an earlier one. */
function checkTwins(scope: Scope, equals: Equals, request: Request): void {
  const { target, name, body, origin, remedy } = request
  if (equals.count) {
    const isToldApart = origin && equals.origin && origin.hash !== equals.origin.hash
    const differs = equals.self !== body?.self ? 'on another object' : ''
    const overlaps = equals.open && equals.fn !== body?.fn ? 'at the same time with another closure' : ''
    if ((differs || overlaps) && name === undefined && !isToldApart) {
      const problem = `is called with equal arguments ${differs || overlaps}, so a replay could swap the results`
      const advice = remedy ?? 'pass what differs as an argument, or give each call a name with .options({ name })'
      throw misused(new TypeError(`step "${target}" ${problem}; ${advice}`), scope)
    }
    checkNamesake(scope, equals, request)
  }
  equals.fn = body?.fn
  equals.self = body?.self
  equals.origin = origin
}

/** The error of code that has gone on without its wait. */
export function forgotten({ request }: Call): Error {
  const { target, takesSignal } = request
  const wait = takesSignal ? `signal('${target.slice(SIGNAL.length)}')` : `${target.replace('approval', 'approve')}()`
  const error = new Permanent(
    `the workflow went on without waiting for ctx.${wait}; ` +
      `put \`await\` before it${request.takesMessages ? '' : ', or pass { background: true } if you await it later'}`,
  )
  misuses.add(error)
  return error
}

/** The error of code that goes on after its step or its attempt has ended. */
export function lateError(scope: Scope, what: string): Error {
  const place = scope.start ? `step ${scope.start.step}` : `this attempt of workflow ${scope.attempt.task.tool}`
  return new CraneError(`${what} is called after ${place} has ended; await all work before you return`)
}
