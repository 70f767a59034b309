// Runs the user's code of one attempt: the function itself, and the bodies of its steps.

import { inspect } from 'node:util'
import { NoEffect, Transient } from '../errors.js'
import { describe } from '../protocol/causes.js'
import { type Failure, invalid, type LateResult, shortened } from '../protocol/messages.js'
import { trace } from '../protocol/traces.js'
import { inDoubtUnlessRefused, isVerdict, verdict, withInnerCause } from '../protocol/verdicts.js'
import { isSignal } from '../serialization/langchain.js'
import { InvalidOutput } from '../serialization/outputs.js'
import { inCopyOf } from '../support/detached.js'
import { LONGEST_TIMER_MS } from '../support/wakeup.js'
import type { Attempt } from './attempt.js'
import { type Call, type Code, nameOf } from './call.js'
import { forgotten } from './calls.js'
import { Order } from './order.js'
import type { Result } from './outbox.js'
import { details, isCutSignal, passedOn } from './recorded-errors.js'
import { releaseStep, Scope } from './scope.js'
import { checkLateFailure, warnOfDropped } from './unawaited.js'
import { isNamed } from './unless.js'
import { warn } from './warnings.js'
import type { MissingRow, Start } from './wire.js'

/** How code has ended: with the JSON of its output, or with a failure, which may be a stop at its reference or row. */
export type Outcome = { output: string } | { failure: Failure; isStopped?: boolean; missingRow?: MissingRow }

/** An attempt of a step, until its result is in the outbox. */
interface Running {
  call: Call
  start: Start
  scope: Scope
  timer?: NodeJS.Timeout
  outcome?: Outcome
  /** The JSON of what it has changed in its arguments. */
  changes?: string
  returned?: Promise<void>
  /** Whether the node has ended the call, and so takes no result. */
  isInterrupted?: boolean
}

/** The code that an attempt runs. */
export class Bodies {
  readonly #steps = new Map<string, Running>()
  #finished: Running[] = []

  constructor(readonly attempt: Attempt) {}

  get size(): number {
    return this.#steps.size
  }

  /** Whether a step must not be left now: it does work of its own, or is not idempotent. */
  get isWorking(): boolean {
    for (const { scope } of this.#steps.values()) {
      if (onlyWaits(scope) && this.attempt.surroundings.isDraining) continue
      if (scope.isAtMostOnce || !(scope.open.size || scope.bodies)) return true
    }
    return false
  }

  /** Whether a step that is not idempotent can still end, although the guard refuses some calls. */
  get isAtMostOnceWorking(): boolean {
    for (const { scope } of this.#steps.values()) {
      if (scope.isAtMostOnce && !scope.bodies && ![...scope.open].some((call) => call.isRefused)) return true
    }
    return false
  }

  /** Whether a step waits for something that would not end a suspension. */
  get hasWaiter(): boolean {
    return [...this.#steps.values()].some(({ scope }) => onlyWaits(scope))
  }

  /** Resolves when the steps that do work of their own have returned. */
  get returned(): Promise<unknown> {
    return Promise.all([...this.#steps.values()].map(({ scope, returned }) => scope.open.size || returned))
  }

  /** Whether a step that is not idempotent runs, besides those that cannot end. */
  hasAtMostOnce(stuck: Set<Scope>): boolean {
    return [...this.#steps.values()].some(({ scope }) => scope.isAtMostOnce && !scope.isOver && !stuck.has(scope))
  }

  has(id: string): boolean {
    return this.#steps.has(id)
  }

  runFunction(code: Code): void {
    void this.#run(this.attempt.root, code)
  }

  /** `isCovered` says whether the worker's lease has certainly lasted since it asked for this start. */
  runStep(call: Call, start: Start, isCovered: () => boolean): void {
    const { body } = call.request
    if (!body || this.#steps.has(start.id)) return
    const step: Running = { call, start, scope: new Scope(this.attempt, call, start) }
    this.#steps.set(start.id, step)
    call.scope.bodies++
    call.step = start.step
    call.hasRun = true
    if (body.onlyWaits && !call.scope.open.has(call)) return this.stop(call)
    Order.load(step.scope)
    body.watch?.begin(call, this.#steps.values())
    body.unrecorded?.begin(call)
    body.interrupts?.begin(call)
    const { timeoutMs } = body
    if (timeoutMs !== undefined && timeoutMs <= LONGEST_TIMER_MS && !body.isTransaction) {
      step.timer = setTimeout(() => this.timeOut(step.scope), timeoutMs)
    }
    // The lease was good when the start arrived, but a step before this one may have blocked the loop since.
    const code = body.isIdempotent || isCovered() ? body : { ...body, run: () => Promise.reject(notBegun(call)) }
    step.returned = inCopyOf(call.context!, () => this.#run(step.scope, code))
  }

  /** Ends the running attempt of a step, whose body may go on. */
  timeOut(scope: Scope): void {
    const advice = "increase the step's option `timeout` if it needs longer"
    const message = `timed out after ${scope.call!.request.body!.timeoutMs}ms; ${advice}`
    const failure: Failure = { kind: 'timeout', message, ...trace(this.attempt.task, undefined, scope.logged) }
    this.#cutOff(scope, { failure }, 'timeout')
  }

  /** Ends the running attempt of a step that has asked for a reference which the node withholds. */
  stopAtReference(scope: Scope): void {
    if (scope.isOver || this.attempt.isClosed) return
    this.#cutOff(scope, { failure: { kind: 'transient', message: 'stopped' }, isStopped: true }, 'interrupted')
  }

  /** Ends the running attempt of a transaction whose function must not run yet, since it has found no row. */
  stopAtMissingRow(scope: Scope, missingRow: MissingRow): void {
    if (scope.isOver || this.attempt.isClosed) return
    this.attempt.assumptions.nameType(scope.call!.request, true)
    scope.thrown = true
    this.#finish(scope, { failure: { kind: 'transient', message: 'stopped' }, isStopped: true, missingRow })
  }

  #cutOff(scope: Scope, outcome: Outcome, reason: string): void {
    const { call, returned } = this.#steps.get(scope.id!)!
    const { watch } = call.request.body!
    this.attempt.overdue.add(scope)
    scope.thrown = true
    this.#finish(scope, outcome)
    scope.abort(reason)
    // The changes of an attempt that is running include those of this one.
    void returned?.then(() => this.#isRunning(call) || watch?.outlive(call))
  }

  /**
   * The record has an error for this call. Ends its attempt as at a timeout, and returns whether it had one running.
   * `sent` has the results of the answered entry.
   */
  interrupt(id: string, sent: Map<string, Result>): boolean {
    const step = this.#steps.get(id)
    if (!step) {
      const { late, isUnique } = sent.get(id) ?? {}
      // The output has crossed the interruption, and the undo still needs it.
      if (late && !isUnique) this.attempt.surroundings.send({ type: 'late', ...late })
      return false
    }
    if (step.isInterrupted) return false
    step.isInterrupted = true
    const { scope, call, outcome, returned } = step
    this.attempt.overdue.add(scope)
    if (outcome) this.#keepLate(scope, outcome, true)
    else {
      scope.thrown = true
      this.#finish(scope, { failure: { kind: 'timeout', message: 'interrupted' } })
      scope.abort('interrupted')
      void returned?.then(() => call.request.body?.watch?.leave(call))
    }
    return true
  }

  /** Notes that the caller no longer waits for a step, whose body may go on. */
  leave(call: Call): void {
    if (this.#isRunning(call)) call.request.body?.watch?.leave(call)
  }

  /** Ends the body of a step that only waits, for which nothing waits any more. */
  stop({ id }: Call): void {
    const scope = this.#steps.get(id)?.scope
    if (!scope || scope.isOver) return
    this.#finish(scope, { failure: { kind: 'permanent', message: 'the workflow has stopped waiting for it' } })
    scope.abort('cancelled')
  }

  /** Ends a scope as if its code had thrown. */
  fail(scope: Scope, error: unknown): void {
    if (scope.isOver || this.attempt.isClosed) return
    scope.thrown = error ?? true
    const failure = shortened(scope.start ? this.#stepFailure(scope, error) : this.#failure(error))
    this.#finish(scope, { failure: { ...failure, ...trace(this.attempt.task, error, scope.logged) } })
  }

  /** Removes the steps that have ended. One waits for the steps inside it, whose results must come first. */
  takeFinished(): (Running & { outcome: Outcome })[] {
    const taken: Running[] = []
    // The loop also visits the parents that are added meanwhile.
    for (const step of this.#finished) {
      const parent = step.call.scope
      if (step.scope.bodies || !this.#steps.delete(step.start.id)) continue
      if (!step.isInterrupted) taken.push(step)
      if (!--parent.bodies && parent.isOver && parent.id) this.#finished.push(this.#steps.get(parent.id)!)
    }
    this.#finished = []
    return taken as Required<Running>[]
  }

  /** Tells all code that nothing it does will be recorded. */
  abandon(reason: string): void {
    for (const { scope, timer, outcome, isInterrupted } of this.#steps.values()) {
      clearTimeout(timer)
      if (outcome && !isInterrupted) this.#keepLate(scope, outcome)
      this.attempt.overdue.add(scope)
      // Aborting a step that only waits would run its `catch` and `finally` at a suspension.
      if (reason !== 'suspended' || onlyWaits(scope)) scope.abort(reason)
      releaseStep(scope)
    }
    if (reason !== 'suspended') this.attempt.root.abort(reason)
  }

  /** What the node keeps if it comes too late: any end of a step that is not idempotent, and the output for an undo. */
  asLate({ call, start }: Scope, outcome: Outcome): LateResult | undefined {
    const body = call?.request.body
    if (!start || !body) return undefined
    if (body.isIdempotent && !(body.hasUndo && this.attempt.hasDrops && 'output' in outcome)) return undefined
    if ('failure' in outcome && outcome.failure.kind === 'timeout') return undefined
    const { task, run_id } = this.attempt.task
    const end = 'output' in outcome ? outcome : { error: outcome.failure.message }
    const once = body.isIdempotent ? undefined : `step ${start.step} of run ${run_id}`
    return { task, call: start.id, attempt: start.attempt, once, ...end }
  }

  /** Sends a late result. If the node counts the body as running, its undo goes on waiting until that has arrived. */
  #keepLate(scope: Scope, outcome: Outcome, isRunning = this.attempt.overdue.has(scope)): void {
    const late = this.asLate(scope, outcome)
    if (!late) return
    const needsReceipt = isRunning && 'output' in outcome && scope.call!.request.body!.hasUndo && this.attempt.hasDrops
    if (needsReceipt) this.attempt.overdue.report(scope)
    this.attempt.surroundings.send({ type: 'late', ...late, needsReceipt })
  }

  /** Streamed text has to reach the node before the result that ends its attempt. That wait has no timeout. */
  #awaitText({ id, isOver, text }: Scope): Promise<void> | undefined {
    if (id && !isOver) clearTimeout(this.#steps.get(id)?.timer)
    return text?.sent
  }

  #isRunning({ id }: Call): boolean {
    return this.#steps.get(id)?.scope.isOver === false
  }

  async #run(scope: Scope, code: Code): Promise<void> {
    try {
      const value = await scope.run(code.run)
      if (scope.runRequests) await scope.runRequests
      const ignored = scope.waits.find((call) => call.isForgotten)
      if (ignored) throw forgotten(ignored)
      if (!scope.start) this.attempt.turn?.review()
      const written = scope.committed ?? scope.run(() => code.write(value))
      const output = typeof written === 'string' ? written : await written
      if (scope.text?.sent) await this.#awaitText(scope)
      if (!scope.isOver && !this.attempt.isClosed) this.#finish(scope, { output })
      else {
        if (scope.call?.request.body?.isIdempotent === false)
          this.#log(
            scope,
            'succeeded, but its result no longer counts: its attempt had already ended; ' +
              'the step had its effect, so do not run it again',
            'warning: ',
          )
        this.#keepLate(scope, { output })
      }
    } catch (error) {
      if (scope.runRequests) await scope.runRequests
      if (scope.text?.sent) await this.#awaitText(scope)
      if (!scope.isOver && !this.attempt.isClosed) this.fail(scope, error)
      // A step that stops at the signal has no result.
      else if (!(error instanceof Error && error.name === 'AbortError')) {
        this.#keepLate(scope, { failure: shortened({ kind: 'permanent', message: describe(error) }) })
      }
    } finally {
      this.attempt.overdue.halt(scope)
    }
  }

  #finish(scope: Scope, outcome: Outcome): void {
    this.attempt.readLabels?.check(scope)
    const step = scope.id ? this.#steps.get(scope.id) : undefined
    if (step) {
      clearTimeout(step.timer)
      step.outcome = outcome
      if (!step.isInterrupted) step.changes = step.call.request.body?.watch?.end(step.call, this.#steps.values())
      if ('failure' in outcome) step.call.request.body?.watch?.given.noteFailure()
      step.call.request.body?.unrecorded?.end(step.call)
      step.call.request.body?.interrupts?.end(step.call)
      this.#finished.push(step)
    } else this.attempt.outcome = outcome
    for (const call of scope.open) {
      if (call.end ? call.end.error : call.hasFailed) checkLateFailure(call)
      else if ('output' in outcome && call.isNew && !call.isSent && call.request.kind !== 'wait') warnOfDropped(call)
    }
    this.attempt.calls.leave(scope)
    if (step) releaseStep(scope)
  }

  #stepFailure(scope: Scope, error: unknown): Failure {
    const isIdempotent = scope.call?.request.body?.isIdempotent !== false
    const more = details(error, this.attempt.surroundings.errors)
    if (error instanceof InvalidOutput) return { ...invalid(error.reason, !isIdempotent), ...more }
    const known = passedOn(error)
    if (!known && isSignal(error) && !scope.call?.request.body?.reconciles) {
      const problem = `threw a ${error.name} whose content could not be recorded; put only small, plain data into it`
      if (isCutSignal(more)) warn(scope, 'changed_value', `${nameOf(scope.call!.request)} ${problem}`)
      return { kind: 'permanent', message: describe(error), ...more }
    }
    if (!known && !isVerdict(error)) this.#log(scope, `failed: ${inspect(error)}`)
    const failure =
      known ?? withInnerCause({ ...verdict(error, isIdempotent), ...more }, this.attempt.calls.unknownOutcomes)
    const body = scope.call?.request.body
    const sent = isIdempotent ? failure : inDoubtUnlessRefused(failure, error, body?.reconciles)
    return sent.kind === 'transient' && isNamed(body?.unless, error) ? { ...sent, final: true } : sent
  }

  #failure(error: unknown): Failure {
    const { surroundings, task } = this.attempt
    surroundings.onThrow(task, error)
    const known = passedOn(error)
    if (known) return known
    const failure: Failure =
      error instanceof Transient ? verdict(error, true) : { kind: 'permanent', message: describe(error) }
    return { ...withInnerCause(failure, this.attempt.calls.unknownOutcomes), ...details(error, surroundings.errors) }
  }

  #log(scope: Scope, what: string, level = ''): void {
    const { task, surroundings } = this.attempt
    const who = scope.start ? `step ${scope.start.step}` : `workflow ${task.tool}`
    surroundings.log(`${level}${who} of run ${task.run_id} ${what}`)
  }
}

/** Whether a body does no work of its own now: it awaits a started run, or a transaction's permit. */
function onlyWaits({ call, permit }: Scope): boolean {
  return !!(call?.request.body?.onlyWaits || permit?.isWaiting)
}

function notBegun({ request }: Call): Error {
  const problem = `${nameOf(request)} did not begin, because its worker was paused or disconnected for too long`
  return new NoEffect(`${problem}; it had no effect, so if the run fails, continue it with \`crane runs retry\``)
}
