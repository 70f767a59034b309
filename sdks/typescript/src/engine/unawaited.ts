// Looks at the failed calls of a scope that has ended: whether its code has handled them, and has got their classes.

import { inspect } from 'node:util'
import { isBun } from '../support/runtimes.js'
import { type Call, nameOf } from './call.js'
import { lostClass } from './recorded-errors.js'
import { currentScope, type Scope } from './scope.js'
import { warn } from './warnings.js'

const ADVICE = 'await it; the rule no-floating-promises of typescript-eslint finds such calls'

/** The scope of each promise that has failed with the error of a call while nothing handled it. */
const scopes = new WeakMap<object, Scope>()
const claimed = new WeakSet<object>()
const calls = new WeakMap<object, Call>()

/** Notes the error that a call is rejected with. */
export function noteFailure(call: Call, error: Error): void {
  calls.set(error, call)
  if (call.isForgotten || lostClass(error)) call.scope.failed.push([call, error])
}

/** Warns of a call whose failure comes too late for its scope, unless that has given it up or has failed itself. */
export function checkLateFailure(call: Call): void {
  const { scope, isForgotten, isCancelled, request } = call
  if (!request.body?.onlyWaits && (isForgotten || (!isCancelled && !scope.thrown))) warnOfUnhandled(call)
}

/** Warns of a call that never starts. */
export function warnOfDropped(call: Call): void {
  const problem = 'did not run, since the code around it returned first'
  warn(call.scope, 'unawaited', `a call of ${nameOf(call.request)} ${problem}; ${ADVICE}`)
}

/** Gives the warnings for a scope, a turn after its end: only then has Node told which promises are handled. */
export function review(scope: Scope): void {
  for (const call of scope.unhandled?.values() ?? []) warnOfUnhandled(call)
  for (const [call, error] of scope.failed) {
    const lost = error !== scope.thrown && lostClass(error)
    if (call.isForgotten) warnOfUnhandled(call)
    else if (lost) warn(scope, 'changed_value', `${nameOf(call.request)} ${lost}`, call.step)
  }
}

function warnOfUnhandled(call: Call): void {
  const isInDoubt = call.end ? call.end.error?.kind === 'outcome_unknown' : call.isInDoubt
  const problem = isInDoubt
    ? 'may or may not have had its effect, and the code went on without its outcome'
    : 'failed, and nothing handled its error'
  warn(call.scope, 'unawaited', `a call of ${nameOf(call.request)} ${problem}; ${ADVICE}`, call.step)
}

/**
 * A branch of a workflow can fail while the function awaits another one. Node would end the process for that, and
 * with it all other workflows, again at each replay. Returns whether the rejection is a workflow's.
 */
export function claimRejection(error: unknown, promise: Promise<unknown>): boolean {
  const call = calls.get(error as object)
  // Bun does not call this in the context of the promise.
  const scope = currentScope() ?? (isBun ? call?.scope : undefined)
  if (!scope) return false
  claimed.add(promise)
  const { attempt } = scope
  if (call) {
    // A step's promise may be handled by the function, after the step has ended.
    const owner = scope.isOver ? attempt.root : scope
    scopes.set(promise, owner)
    ;(owner.unhandled ??= new Map()).set(promise, call)
  } else if (!attempt.isClosed && !attempt.calls.isReplaying) {
    const { tool, run_id } = attempt.task
    attempt.surroundings.log(
      `warning: nothing awaits a failed promise in workflow ${tool} of run ${run_id}; ` +
        `await it, or catch its error: ${inspect(error)}`,
    )
  }
  return true
}

/** Notes that a rejection has got a handler after all. Returns whether it is a workflow's. */
export function claimHandled(promise: object): boolean {
  scopes.get(promise)?.unhandled?.delete(promise)
  return claimed.has(promise)
}

/** Warns if a step that runs at most once has succeeded, and its caller will not learn that. */
export function warnOfAbandoned({ scope, request, step }: Call): void {
  if (request.body?.isIdempotent !== false) return
  const problem = 'had its effect, although its caller stopped waiting for it'
  const advice = 'reverse what it did if you do not want that, and always await such a call until it ends'
  warn(scope, 'abandoned_effect', `${nameOf(request)} ${problem}; ${advice}`, step)
}
