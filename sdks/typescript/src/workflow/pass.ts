// One pass of a workflow's function, from the top: its calls, their match with the record, and the order of their ends.
// No network is used here. `Execution` drives a pass whenever the function is idle.

import { type ErrorClass, CraneError, Permanent } from '../errors.js'
import { decode } from '../json/decode.js'
import { encode } from '../json/encode.js'
import type { Nodes } from '../worker/nodes.js'
import type { Task } from '../worker/protocol.js'
import type { Texts } from '../worker/texts.js'
import { Bodies, type Outcome } from './bodies.js'
import { Call, type Code, type Request } from './call.js'
import { rebuildError } from './failures.js'
import type { Logger } from './logger.js'
import { Order } from './order.js'
import type { Piece, Result } from './outbox.js'
import type { Item, Start } from './protocol.js'
import { Recording } from './record.js'
import { type Equals, Scope } from './scope.js'
import type { Traffic } from './traffic.js'

// A larger output is more likely to be refused, and gains little from sharing a request.
const AHEAD_CHARACTERS = 100_000
const MOST_UNRECORDED = 1_000

/** What a pass needs from its worker. */
export interface Surroundings {
  /** The classes of errors that come back as themselves. */
  errors: ErrorClass[]
  logger: Logger
  /** Whether the function runs again from the top after each end, as a test of its code. */
  replays: boolean
  log(message: string): void
  /** Gets what the function of a run has thrown. */
  onThrow(task: Task, error: unknown): void
  onHeld(task: Task): void
}

/** What a pass needs from the session that holds its task. */
export interface Holder {
  readonly nodes: Nodes
  readonly texts: Texts
  /** Whether the worker stops. */
  readonly isDraining: boolean
  /** Warns of tools that no step records, and of providers that are called past the node. */
  logUnrecorded(task: Task, names: string[]): void
}

/** What keeps a function from ending: its own steps, calls elsewhere, only waits, or nothing that Crane knows of. */
export type Activity = 'steps' | 'calls' | 'waits' | 'none'

/** The state of the function, from its start until it ends or is abandoned. */
export class Pass {
  readonly record = new Recording()
  readonly root = new Scope(this)
  readonly bodies = new Bodies(this)
  /** The calls that the node must be told of. */
  readonly unsent = new Set<Call>()
  /** Results, values and cancellations, which go before any call. */
  outbox: Piece[] = []
  /** What the entry on its way has. */
  sending: readonly Piece[] = []
  readonly startedAt = Date.now()
  matchesExactly = false
  /** Its requests to the model proxy, if it has any. */
  traffic: Traffic | undefined
  /** How the function has ended. */
  outcome: Outcome | undefined
  isClosed = false
  /** The function's `ctx`, which is made on first use. */
  context: unknown
  readonly #awaited = new Map<string, Call>()
  readonly #ended = new Order()
  /** Waits that were followed by another call. */
  #passed: Call[] = []
  /** How many awaited calls are neither steps nor waits. */
  #elsewhere = 0
  /** Whether a call has been added or has ended during this pass. */
  #hasNews = false
  #unrecorded: Set<string> | undefined

  constructor(
    readonly task: Task,
    readonly surroundings: Surroundings & Holder,
    /** Asks to be driven when the function is idle. */
    readonly wake: () => void,
  ) {}

  /** The workflow's input. An earlier pass of the same task may have changed the objects that it got. */
  get input(): unknown {
    return structuredClone(this.task.input)
  }

  /** Whether the function is still going through what an earlier pass has done. */
  get isReplaying(): boolean {
    return !this.#hasNews && (this.record.unreached.size > 0 || this.#ended.size > 0)
  }

  get activity(): Activity {
    if (this.bodies.isWorking || (this.traffic?.isWorking && !this.outcome)) return 'steps'
    return this.#elsewhere ? 'calls' : this.#awaited.size ? 'waits' : 'none'
  }

  /** Starts the function. */
  begin(code: Code): void {
    this.bodies.runFunction(code)
  }

  /** Makes a call. The promise of an abandoned function is never settled, so no `catch` or `finally` of it runs. */
  make(scope: Scope, request: Request): Promise<unknown> {
    if (this.isClosed) return new Promise(() => {})
    if (scope.isOver && scope.start) throw lateError(scope, request.target)
    request.signal?.throwIfAborted()
    const equals = scope.equals(request.target, request.name, request.identity)
    if (request.body && request.name === undefined) checkDistinct(equals, request)
    const call = new Call(scope, request, equals, scope.next(equals))
    const item = this.record.claim(call.id)
    this.wake()
    if (scope.isOver) return call.promise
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

  /** Tells the node of a model call that does not go through it. */
  reportUnrecorded(place: string): void {
    const reported = (this.#unrecorded ??= new Set())
    if (reported.has(place) || reported.size >= MOST_UNRECORDED) return
    reported.add(place)
    this.outbox.push({ list: 'unrecorded', json: JSON.stringify(place) })
    this.surroundings.logUnrecorded(this.task, [place])
    this.wake()
  }

  /** Ends a wait, or a call that has not started. The function stops waiting for any other call. */
  cancel(call: Call, reason: unknown): void {
    call.isCancelled = true
    if (this.isClosed || !call.scope.open.has(call)) return
    this.#withdraw(call)
    call.fail(reason)
    this.wake()
  }

  /** Ends a scope, whose code has returned or thrown. Its open calls are never settled. */
  leave(scope: Scope): void {
    scope.isOver = true
    for (const call of scope.open) this.#withdraw(call)
    if (scope.id) this.record.leave(scope.id)
    this.wake()
  }

  /** Hands over the awaited call that ended first. Returns whether the function has something to do. */
  handOver(): boolean {
    if (this.#passed.length) {
      for (const call of this.#passed.splice(0)) {
        if (call.isForgotten) this.bodies.fail(call.scope, forgotten(call))
      }
    }
    for (let call = this.#ended.pop(); call; call = this.#ended.pop()) {
      if (!call.scope.open.has(call)) continue
      const { error, step = call.request.target, output = null } = call.end!
      this.#close(call)
      if (error && call.isForgotten) call.scope.failed.push(call)
      if (error) call.fail(rebuildError(step, error, this.surroundings.errors))
      // The next attempt of a step gets the outputs of its calls again, and this one may change them.
      else call.succeed(call.scope.id && typeof output === 'object' ? structuredClone(output) : output)
      return true
    }
    return false
  }

  /** Moves the results of steps to the outbox. Returns whether the function has got one ahead of the record. */
  collect(): boolean {
    for (const { call, start, outcome } of this.bodies.takeFinished()) {
      const { id, attempt } = start
      const isUnique = call.request.body?.isIdempotent === false
      const head = `{"id":"${id}","attempt":${attempt}`
      const result: Result = { list: 'results', id, attempt, isUnique, json: '' }
      this.outbox.push(result)
      if ('failure' in outcome) {
        result.json = `${head},"error":${encode(outcome.failure, 'error')}}`
        continue
      }
      result.output = outcome.output
      result.isAhead = !isUnique && outcome.output.length < AHEAD_CHARACTERS && this.#isAlone(call)
      result.json = `${head},"output":${outcome.output}${result.isAhead ? ',"ahead":true' : ''}}`
      if (!result.isAhead) continue
      this.#close(call)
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
      const id = call.isNew && this.record.substitute(call.scope.id, target, name, keeps)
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
  update(change: Item, sentOutput: (id: string) => string): boolean {
    const call = this.#awaited.get(change.id)
    if (change.same && (call || this.record.get(change.id))) change.output = decode(sentOutput(change.id))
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
    if (call && !call.end && !this.bodies.has(id)) this.unsent.add(call)
  }

  /** Runs the body of a step. */
  start(call: Call, start: Start): void {
    this.record.enter(start.id)
    this.bodies.runStep(call, start)
  }

  /** Abandons the function. */
  close(reason: string): void {
    this.isClosed = true
    this.bodies.abandon(reason)
    this.traffic?.release()
  }

  #match(call: Call, item: Item | undefined): void {
    this.#awaited.set(call.id, call)
    call.isNew = !item
    call.isSent = !!item && (!item.again || !!call.request.body)
    if (item?.seq !== undefined) this.#end(call, item)
    else if (!item || item.again || call.request.body) this.unsent.add(call)
  }

  #end(call: Call, item: Item): void {
    call.end = item
    this.unsent.delete(call)
    this.#ended.push(call)
  }

  /** Whether no other end can come before that of this step, and no other body would outlive a replay. */
  #isAlone(call: Call): boolean {
    if (this.surroundings.replays || this.#awaited.size > 1 || this.bodies.size) return false
    if (this.traffic?.isExposed) return false
    return !call.end && this.root.open.has(call)
  }

  #withdraw(call: Call): void {
    if (call.isSent && !call.end && !this.bodies.has(call.id))
      this.outbox.push({ list: 'cancel', json: `"${call.id}"` })
    this.#close(call)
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
  return request.kind !== 'step' && request.kind !== 'wait'
}

/** Refuses a step that a replay could confuse with an earlier one. */
function checkDistinct(equals: Equals, { target, body, remedy }: Request): void {
  const differs = equals.count && equals.self !== body?.self ? 'on another object' : ''
  const overlaps = equals.open && equals.fn !== body?.fn ? 'at the same time with another closure' : ''
  if (differs || overlaps) {
    throw new TypeError(
      `step "${target}" is called with equal arguments ${differs || overlaps}, so a replay could swap the results; ` +
        (remedy ?? 'pass what differs as an argument, or give each call a name with .options({ name })'),
    )
  }
  equals.fn = body?.fn
  equals.self = body?.self
}

/** The error of code that has gone on without its wait. */
export function forgotten({ request }: Call): Error {
  const [method, signal] = request.target.replace('approval', 'approve').split(':')
  return new Permanent(
    `the workflow has gone on without waiting for ctx.${method}(${signal ? `'${signal}'` : ''}); ` +
      'put `await` before it, or pass { background: true } if you await it later',
  )
}

/** The error of code that goes on after its step or its attempt has ended. */
export function lateError(scope: Scope, what: string): Error {
  const place = scope.start ? `step ${scope.start.step}` : `this attempt of workflow ${scope.pass.task.tool}`
  return new CraneError(`${what} is called after ${place} has ended; await all work before you return`)
}
