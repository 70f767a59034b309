// One run of a workflow's function from the top: its calls, their match with the record, and the order of their ends.
// No network is used here. `Execution` drives an attempt whenever the function is idle.

import { CraneError, type ErrorClass, Permanent } from '../errors.js'
import type { Nodes } from '../http/nodes.js'
import type { Logger } from '../protocol/logger.js'
import type { Command, Task } from '../protocol/messages.js'
import type { Texts } from '../protocol/text-sender.js'
import { decode } from '../serialization/decode.js'
import { encode } from '../serialization/encode.js'
import { isSignal, renewInterrupt } from '../serialization/langchain.js'
import type { AroundStep } from './around.js'
import { Bodies, type Outcome } from './bodies.js'
import { Call, type Code, type Request } from './call.js'
import { Cost, sizeOf } from './cost.js'
import { Order } from './ended-calls.js'
import { Arrivals } from './order.js'
import { checkNamesake, freeId, noteOrigin } from './origins.js'
import type { Piece, Result } from './outbox.js'
import type { Overdue } from './overdue.js'
import { Recording } from './record.js'
import { rebuildError } from './recorded-errors.js'
import { type Equals, Scope } from './scope.js'
import type { Traffic } from './traffic.js'
import type { Turn } from './turn.js'
import { checkLateFailure, noteFailure, review } from './unawaited.js'
import { misused, type Shown, type Unsent } from './warnings.js'
import type { Item, Start } from './wire.js'

// A larger output is more likely to be refused, and gains little from sharing a request.
const AHEAD_CHARACTERS = 100_000
const MOST_UNRECORDED = 1_000

/** What an attempt needs from its worker. */
export interface Surroundings {
  /** The classes of errors that come back as themselves. */
  errors: ErrorClass[]
  logger: Logger
  /** Whether the function runs again from the top after each end, as a test of its code. */
  replays: boolean
  log(message: string): void
  /** What wraps the steps now. */
  around(): AroundStep | undefined
  /** Logs the warnings of runs. */
  shown: Shown
  /** Gets what the function of a run has thrown. */
  onThrow(task: Task, error: unknown): void
  onHeld(task: Task): void
}

/** What an attempt needs from the session that holds its task. */
export interface Holder {
  readonly nodes: Nodes
  readonly texts: Texts
  /** Whether the worker stops. */
  readonly isDraining: boolean
  send(command: Command): void
  /** Warns of tools that no step records, and of providers that are called past the node. */
  logUnrecorded(attempt: Attempt, names: string[]): void
}

/** What keeps a function from ending: its own steps, calls elsewhere, only waits, or nothing that Crane knows of. */
export type Activity = 'steps' | 'calls' | 'waits' | 'none'

/** The state of the function, from its start until it ends or is abandoned. */
export class Attempt {
  readonly record = new Recording()
  readonly root = new Scope(this)
  readonly bodies = new Bodies(this)
  readonly cost = new Cost()
  /** The calls that the node must be told of. */
  readonly unsent = new Set<Call>()
  /** Results, values and cancellations, which go before any call. */
  outbox: Piece[] = []
  /** What the entry on its way has. */
  sending: readonly Piece[] = []
  readonly startedAt = Date.now()
  /** The settings of its workflow. */
  match = 'conversation'
  isStrict = false
  quiet: readonly string[] = []
  parseMessage!: (input: unknown) => Promise<unknown>
  /** Those of its open scopes that have any. */
  readonly arrivals = new Set<Arrivals>()
  /** Its requests to the model proxy, if it has any. */
  traffic: Traffic | undefined
  /** How the function has ended. */
  outcome: Outcome | undefined
  isClosed = false
  /** How often steps have changed their arguments. */
  changes = 0
  /** The function's `ctx`, which is made on first use. */
  context: unknown
  /** What it does with its thread, from the first use. */
  turn: Turn | undefined
  readonly #awaited = new Map<string, Call>()
  readonly #ended = new Order()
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
  #unrecorded: Set<string> | undefined

  constructor(
    readonly task: Task,
    readonly surroundings: Surroundings & Holder,
    /** Asks to be driven when the function is idle. */
    readonly wake: () => void,
    readonly warnings: Unsent,
    readonly overdue: Overdue,
  ) {}

  /** Whether the node takes warnings and changes. */
  get hasRules(): boolean {
    return !!this.task.workflow?.rules
  }

  /** The workflow's input. An earlier attempt of the same task may have changed the objects that it got. */
  get input(): unknown {
    return structuredClone(this.task.input)
  }

  /** Whether the function is still going through what an earlier attempt has done. */
  get isReplaying(): boolean {
    return !this.#hasNews && (this.record.unreached.size > 0 || this.#ended.size > 0)
  }

  get activity(): Activity {
    if (this.bodies.isWorking || (this.traffic?.isWorking && !this.outcome)) return 'steps'
    return this.#elsewhere ? 'calls' : this.#awaited.size ? 'waits' : 'none'
  }

  /** Starts the function. */
  begin(code: Code): void {
    this.#rules = this.record.readRules()
    Arrivals.load(this.root)
    this.bodies.runFunction(code)
  }

  /** Makes a call. The promise of an abandoned function is never settled, so no `catch` or `finally` of it runs. */
  make(scope: Scope, request: Request): Promise<unknown> {
    if (this.isClosed) {
      this.overdue.halt(scope)
      return new Promise(() => {})
    }
    if (scope.isOver && scope.start) throw lateError(scope, request.target)
    request.signal?.throwIfAborted()
    const equals = scope.equals(request.target, request.name, request.identity)
    const { body, origin } = request
    if (body) checkTwins(scope, equals, request)
    const id = origin && origin.namesakes.size > 1 ? freeId(scope, equals, origin) : scope.next(equals)
    const call = new Call(scope, request, equals, id)
    const item = this.record.claim(id)
    if (!scope.start) this.record.made++
    this.cost.calls++
    this.wake()
    if (scope.isOver) return call.promise
    if (!item && this.#rules) this.remember('rules', this.#rules)
    if (!item && origin) noteOrigin(this, id, origin)
    if (request.mustBeAwaited) scope.waits.push(call)
    else if (request.kind !== 'wait' && scope.waits.length) this.#passed = this.#passed.concat(scope.waits.splice(0))
    equals.open++
    scope.open.add(call)
    if (isElsewhere(call)) this.#elsewhere++
    this.#match(call, item)
    if (request.signal) this.#cancelOn(request.signal, call)
    return call.promise
  }

  /** Returns the recorded value of this kind that is next, or records a new one. */
  value<T>(scope: Scope, kind: string, draw: () => T): T {
    if (this.isClosed || (scope.isOver && scope.start)) throw lateError(scope, `ctx.${kind}`)
    const id = scope.next(scope.equals(`value:${kind}`, undefined, ''))
    const known = this.record.get(id)
    if (known) return known.value as T
    const item = { id, parent: scope.id, value: draw() }
    if (scope.id) this.record.add(item)
    this.outbox.push({ list: 'values', json: JSON.stringify(item) })
    this.wake()
    return item.value
  }

  /** Has a value of the SDK's own stored, unless the record has one with this id. */
  remember(id: string, value: unknown, parent?: string): void {
    if (this.record.get(id)) return
    const item = { id, parent, value }
    this.record.add(item)
    this.outbox.push({ list: 'values', json: JSON.stringify(item) })
  }

  /** Tells the node of a model call that does not go through it. */
  reportUnrecorded(place: string): void {
    const reported = (this.#unrecorded ??= new Set())
    if (reported.has(place) || reported.size >= MOST_UNRECORDED) return
    reported.add(place)
    this.outbox.push({ list: 'unrecorded', json: JSON.stringify(place) })
    this.surroundings.logUnrecorded(this, [place])
    this.wake()
  }

  /** Ends a wait, or a call that has not started. The function stops waiting for any other call. */
  cancel(call: Call, reason: unknown): void {
    call.isCancelled = true
    if (this.isClosed || !call.scope.open.has(call)) return
    this.bodies.leave(call)
    this.#withdraw(call)
    call.fail(reason)
    this.wake()
  }

  /** Ends a scope, whose code has returned or thrown. Its open calls are never settled. */
  leave(scope: Scope): void {
    scope.isOver = true
    for (const call of scope.open) this.#withdraw(call)
    if (scope.id) this.record.leave(scope.id)
    if (!scope.id || scope.failed.length || scope.unhandled) this.#left.push(scope)
    scope.arrivals?.close()
    this.wake()
  }

  /** Hands over the awaited call that ended first, or else an arrival. Returns whether the function has work. */
  handOver(): boolean {
    if (this.#passed.length) {
      for (const call of this.#passed.splice(0)) {
        if (call.isForgotten) this.bodies.fail(call.scope, forgotten(call))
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
      this.#settle(call)
      return true
    }
    return this.arrivals.size > 0 && this.#deliver()
  }

  #deliver(): boolean {
    for (const arrivals of this.arrivals) {
      const arrival = arrivals.take()
      arrival?.deliver()
      if (arrival) return true
    }
    return false
  }

  /** Gives up a note that has held a replay up for too long. Returns when to look again, if one holds it up. */
  tend(): number | undefined {
    let soonest: number | undefined
    for (const arrivals of this.arrivals) {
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
    const isNeeded = sendable.length > 0 || this.outbox.length > 0
    for (const arrivals of this.arrivals) arrivals.flush(isNeeded)
  }

  /** Moves the results of steps to the outbox. Returns whether the function has got one ahead of the record. */
  collect(): boolean {
    for (const { call, start, scope, outcome, changes } of this.bodies.takeFinished()) {
      const { id, attempt } = start
      const isUnique = call.request.body?.isIdempotent === false
      const head = `{"id":"${id}","attempt":${attempt}${changes ? `,"changes":${changes}` : ''}`
      const result: Result = { list: 'results', id, attempt, isUnique, changes, json: '' }
      result.late = this.bodies.asLate(scope, outcome)
      this.outbox.push(result)
      call.hasFailed = 'failure' in outcome
      if ('failure' in outcome) {
        if (call.scope.isOver) checkLateFailure(call)
        result.json = `${head},"error":${encode(outcome.failure, 'error')}}`
        continue
      }
      result.output = outcome.output
      result.isAhead = !isUnique && outcome.output.length < AHEAD_CHARACTERS && this.#isAlone(call)
      result.json = `${head},"output":${outcome.output}${result.isAhead ? ',"ahead":true' : ''}}`
      if (!result.isAhead) continue
      this.#close(call)
      this.root.last = call
      this.cost.resultBytes += outcome.output.length
      call.succeed(decode(outcome.output))
      return true
    }
    return false
  }

  /** Lets new calls take the place of unreached ones, where they may. Returns whether any has. */
  substitute(): boolean {
    let hasTaken = false
    for (const call of this.record.unreached.size ? [...this.unsent] : []) {
      const { target, name, keeps } = call.request
      const id =
        call.isNew && !call.scope.arrivals?.holdsCalls && this.record.substitute(call.scope.id, target, name, keeps)
      if (!id) continue
      this.unsent.delete(call)
      this.#awaited.delete(call.id)
      call.id = id
      call.scope.take(id)
      this.#match(call, this.record.claim(id))
      hasTaken = true
    }
    return hasTaken
  }

  /** The node has stored this call. */
  added(call: Call): void {
    const { target, name, isGuarded } = call.request
    const parent = call.scope.id
    if (call.isNew && parent) this.record.add({ id: call.id, parent, target, name, guarded: isGuarded })
    this.#hasNews ||= call.isNew
    this.cost.hasGrown ||= call.isNew
    call.isNew = false
  }

  /** The node has not stored this call. */
  returned(call: Call): void {
    call.isSent = !call.isNew
    if (call.scope.open.has(call)) this.unsent.add(call)
  }

  /** Fails a call that the node will never take. */
  refuse(call: Call, message: string): void {
    if (!call.scope.open.has(call)) return
    this.#close(call)
    call.fail(rebuildError(call.request.target, { kind: 'invalid_input', message }, []))
  }

  /** Applies a change of the record. Returns whether an awaited call has ended. */
  update(change: Item, results: Map<string, Result>): boolean {
    const call = this.#awaited.get(change.id)
    if (change.same && (call || this.record.get(change.id))) {
      const { output = 'null', changes } = results.get(change.id) ?? {}
      change.output = decode(output)
      change.changes = changes ? (decode(changes) as Item['changes']) : undefined
    }
    const item = this.record.update(change)
    if (!call || call.end) return false
    if (item.seq !== undefined) this.#end(call, item)
    // A step is sent when it is ready.
    else if (item.again && !call.request.body) this.unsent.add(call)
    this.#hasNews ||= item.seq !== undefined
    return item.seq !== undefined
  }

  /** This step would start if it were sent. */
  ready(id: string): void {
    const call = this.#awaited.get(id)
    if (!call || call.end || this.bodies.has(id)) return
    this.unsent.add(call)
  }

  /** Runs the body of a step. */
  start(call: Call, start: Start): void {
    this.record.enter(start.id)
    this.bodies.runStep(call, start)
  }

  /** Abandons the function. */
  close(reason: string): void {
    this.isClosed = true
    for (const piece of [...this.sending, ...this.outbox]) {
      if (piece.list !== 'results' || !piece.late) continue
      this.surroundings.send({ type: 'late', ...piece.late, mayBeRecorded: this.sending.includes(piece) })
    }
    this.bodies.abandon(reason)
    for (const arrivals of this.arrivals) arrivals.close()
    this.traffic?.release()
  }

  #settle(call: Call): void {
    const { scope, request } = call
    const { error, step = request.target, output = null, seq = 0 } = call.end!
    this.#close(call)
    this.cost.resultBytes += sizeOf(output)
    if ((scope.last?.end?.seq ?? 0) <= seq && !scope.arrivals?.isAside(call)) scope.last = call
    // The next attempt of a step gets the outputs of its calls again, and this one may change them.
    if (!error) return call.succeed(scope.id && typeof output === 'object' ? structuredClone(output) : output)
    const rebuilt = rebuildError(step, error, this.surroundings.errors)
    if (isSignal(rebuilt) && !call.hasRun) call.context?.runInAsyncScope(renewInterrupt, undefined, rebuilt)
    noteFailure(call, rebuilt)
    call.fail(rebuilt)
  }

  #match(call: Call, item: Item | undefined): void {
    this.#awaited.set(call.id, call)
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
  }

  /** Whether no other end can come before that of this step, and no other body would outlive a replay. */
  #isAlone(call: Call): boolean {
    if (this.surroundings.replays || this.#awaited.size > 1 || this.bodies.size) return false
    if (this.traffic?.isExposed || this.root.arrivals?.isReplaying) return false
    return !call.end && this.root.open.has(call)
  }

  #withdraw(call: Call): void {
    if (call.isSent && (!call.end || call.request.takesMessages) && !this.bodies.has(call.id))
      this.outbox.push({ list: 'cancel', json: `"${call.id}"` })
    this.#close(call)
    if (call.request.body?.onlyWaits) this.bodies.stop(call)
  }

  #close(call: Call): void {
    call.equals.open--
    call.scope.open.delete(call)
    this.#awaited.delete(call.id)
    this.unsent.delete(call)
    if (isElsewhere(call)) this.#elsewhere--
    if (call.scope === this.root && !this.bodies.has(call.id)) this.record.forget(call.id)
  }

  #cancelOn(signal: AbortSignal, call: Call): void {
    const cancel = () => this.cancel(call, signal.reason)
    const release = () => signal.removeEventListener('abort', cancel)
    signal.addEventListener('abort', cancel)
    void Promise.prototype.then.call(call.promise, release, release)
  }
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
  const [method, signal] = request.target.replace('approval', 'approve').split(':')
  return new Permanent(
    `the workflow has gone on without waiting for ctx.${method}(${signal ? `'${signal}'` : ''}); ` +
      `put \`await\` before it${request.takesMessages ? '' : ', or pass { background: true } if you await it later'}`,
  )
}

/** The error of code that goes on after its step or its attempt has ended. */
export function lateError(scope: Scope, what: string): Error {
  const place = scope.start ? `step ${scope.start.step}` : `this attempt of workflow ${scope.attempt.task.tool}`
  return new CraneError(`${what} is called after ${place} has ended; await all work before you return`)
}
