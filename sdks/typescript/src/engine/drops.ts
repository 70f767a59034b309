// Which calls are dropped when their caller stops waiting, and the options that need a node which knows drops.
//
// A *drop* is recorded, and stops what is under the call. A mere `cancel` only ends a wait or a call that has not begun.

import { inspect } from 'node:util'
import { Permanent } from '../errors.js'
import { Call, type Request } from './call.js'
import type { Scope } from './scope.js'
import { misused } from './warnings.js'

/** What the node is told about a call that nothing waits for any more. */
export type Withdrawal = 'cancel' | 'drop'

/** The promises that each of the SDK's own is made of, such as that of a `ctx.race`. */
const parts = new WeakMap<object, readonly unknown[]>()
/** Why each of those has lost a race. */
const losses = new WeakMap<object, Error>()

/** Like `Promise.race`, but it drops the calls that lose. */
export function race(promises: readonly unknown[]): Promise<unknown> {
  if (!(Symbol.iterator in Object(promises))) {
    return Promise.reject(new TypeError('invalid argument of ctx.race; use one array, as in ctx.race([first, second])'))
  }
  const promise = decide(promises)
  parts.set(promise, promises)
  return promise
}

/** Makes a call once it is prepared. A race drops it through the returned promise, even if it has lost by then. */
export function afterPreparing<T>(preparation: Promise<T>, make: (prepared: T) => Promise<unknown>): Promise<unknown> {
  const made: Promise<unknown>[] = []
  const promise: Promise<unknown> = preparation.then((prepared) => {
    made.push(make(prepared))
    const reason = losses.get(promise)
    if (reason) dropAll(made, reason, true)
    return made[0]
  })
  parts.set(promise, made)
  return promise
}

/** What the option `signal` does to a call. Only the node knows whether a call elsewhere has begun. */
export function onAbort({ kind, isInterruptible }: Request): Withdrawal {
  return kind === 'wait' || isInterruptible ? 'drop' : 'cancel'
}

/** Throws the reason of a call's option `signal` if that is aborted already, and an error if it is no `AbortSignal`. */
export function checkSignal({ kind, target, signal }: Request): void {
  if (signal && typeof signal.throwIfAborted !== 'function') {
    const problem = `invalid signal ${inspect(signal, { depth: -1 })} of ${kind} "${target}"`
    throw new TypeError(`${problem}; use an AbortSignal, such as controller.signal`)
  }
  signal?.throwIfAborted()
}

/** Whether a scope is a dropped step, or runs inside one. */
export function isUnderDrop({ call }: Scope): boolean {
  return !!call && (call.isDropped || isUnderDrop(call.scope))
}

/** The first option of a call that a node without drops does not know. */
export function newOption(options: { interruptible?: boolean; cleanUp?: unknown }): Request['newOption'] {
  return options.interruptible ? 'interruptible' : options.cleanUp === undefined ? undefined : 'cleanUp'
}

/** The error of a call with such an option. */
export function needsUpgrade({ kind, target, newOption }: Request, scope: Scope): Error {
  const problem = `${kind} "${target}" has the option ${newOption}, but a node is of an earlier release`
  return misused(new Permanent(`${problem}; upgrade the node, and all others of its cluster`), scope)
}

/** Throws unless the option `interruptible` is a boolean or left out. */
export function checkInterruptible(value: unknown, place: string): void {
  if (value === undefined || typeof value === 'boolean') return
  throw new TypeError(`invalid interruptible ${inspect(value, { depth: 0 })} of ${place}; use true or false`)
}

/** The error of an interruptible call that must not be left halfway. */
export function notInterruptible(place: string, why: string): Error {
  return new TypeError(`${place} cannot be interruptible, since it ${why}; leave out the option interruptible`)
}

async function decide(promises: readonly unknown[]): Promise<unknown> {
  try {
    return await Promise.race(promises)
  } finally {
    dropAll(promises, Object.assign(new Error('the call has lost a race'), { name: 'AbortError' }))
  }
}

function dropAll(promises: readonly unknown[], reason: Error, isNested = false): void {
  for (const promise of promises) {
    const inner = parts.get(promise as object)
    if (inner) {
      // A race that takes the previous one in each round would otherwise go through all earlier rounds.
      parts.delete(promise as object)
      losses.set(promise as object, reason)
      dropAll(inner, reason, true)
    }
    for (let call = Call.of(promise); call; call = call.successor) {
      const { calls, record } = call.scope.attempt
      // A run of an earlier release may have read such a call later.
      if (!isNested || record.beganWithDrops) calls.cancel(call, reason, 'drop')
    }
  }
}
