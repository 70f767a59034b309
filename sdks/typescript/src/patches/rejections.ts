// Keeps the unhandled rejections of workflows from ending the process.
//
// Any listener switches off what the runtime would do, so the SDK's listeners restore that for all other rejections.

import { inspect } from 'node:util'
import { claimHandled, claimRejection } from '../engine/unawaited.js'
import { isBun, isDeno, isWatchedByBun } from '../support/runtimes.js'

const EVENT = 'unhandledRejection'
/** A rejection with this reason announces that the next one is for Node itself. */
const STEP_ASIDE = Symbol('the next rejection is not of a workflow')
/** The member of the SDK's listener that has, for each version, the function that claims its rejections. */
const CLAIM = Symbol.for('crane-runtime.claimRejection')
const claims = new Set([claimRejection])
const FLAGS = [process.env.NODE_OPTIONS, ...process.execArgv].join(' ')
const MODE = [...FLAGS.matchAll(/--unhandled[-_]rejections[= "]+([\w-]+)/g)].at(-1)?.[1] ?? 'throw'

/** Adds the listeners, unless they are there. They come first, and so still count one that was added with `once`. */
export function watchRejections(): void {
  // Two versions share one listener, since each would take the other's for that of the application.
  const shared = process.listeners(EVENT).find((listener) => CLAIM in listener)
  if (shared) (Reflect.get(shared, CLAIM) as typeof claims).add(claimRejection)
  else process.prependListener(EVENT, Object.assign(onUnhandled, { [CLAIM]: claims }))
  if (!process.listeners('rejectionHandled').includes(onHandled)) process.prependListener('rejectionHandled', onHandled)
}

function onUnhandled(error: unknown, promise: Promise<unknown>): void {
  if (error === STEP_ASIDE) {
    process.off(EVENT, onUnhandled).once('uncaughtExceptionMonitor', watchRejections)
  } else if (![...claims].some((claim) => claim(error, promise)) && process.listenerCount(EVENT) === 1)
    actAsRuntime(error)
}

function actAsRuntime(error: unknown): void {
  // In these two modes, a listener makes no difference.
  if (MODE === 'warn' || MODE === 'none') return
  if (MODE !== 'throw') {
    if (MODE === 'warn-with-error-code') process.exitCode = 1
    return process.emitWarning(inspect(error), 'UnhandledPromiseRejectionWarning')
  }
  // Bun would show it, and wait for the next edit.
  if (isWatchedByBun()) return console.error(error)
  if (isBun || isDeno) throw error
  // Throwing would give the exception another origin, and drop the other rejections of this tick. Node reports these
  // two in a row, so none of a workflow comes while the listener is away.
  void Promise.reject(STEP_ASIDE)
  void Promise.reject(error)
}

function onHandled(...given: object[]): void {
  // Deno gives the error first.
  if (claimHandled(given.at(-1)!) || process.listenerCount('rejectionHandled') > 1 || isBun || isDeno) return
  process.emitWarning('Promise rejection was handled asynchronously', 'PromiseRejectionHandledWarning')
}
