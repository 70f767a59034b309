// The timers that the user's own code sets in a workflow. They keep its function in memory, and get a place among the
// `arrivals` of their scope. Those of installed packages are only noted, and do not outlast a suspension.

import { AsyncResource } from 'node:async_hooks'
import timers, { type TimerOptions } from 'node:timers'
import promises from 'node:timers/promises'
import type { Invocation } from '../support/callables.js'
import { callers, ownerOf, placeOf, type Position, positionOf } from '../support/frames.js'
import { isBun } from '../support/runtimes.js'
import type { Attempt } from './attempt.js'
import { type Arrival, Order } from './order.js'
import { currentScope, type ScopeRef } from './scope.js'
import { warn } from './warnings.js'

// A timer that is further away does not keep a function in memory.
const LONGEST_MS = 3_600_000
const ADVICE = "use ctx.sleep instead, or the `timeout` option of a wait, a step or a step's `approve`"

/** `setTimeout` or `setInterval`. */
export type SetTimer = (callback: (...args: unknown[]) => void, delay?: number, ...args: unknown[]) => NodeJS.Timeout

/** Who has set a timer. */
interface Setter {
  ref: ScopeRef
  /** The name of the user's function. */
  name: string
  frame: Position
}

const { setTimeout: plainTimeout, clearTimeout: plainClear } = timers
const plainPause = promises.setTimeout
/** In Bun: the handles of the workflows' timers. */
const handles = new WeakSet<object>()

/** One timer. Its handle is Node's own, so that clearing it works as ever. */
class Timer implements Arrival {
  readonly name: string
  number = 0
  readonly request = 0
  readonly handle: NodeJS.Timeout
  due = 0
  readonly #fire: () => void
  #state: 'set' | 'pending' | 'fired' = 'fired'

  constructor(
    readonly setter: Setter,
    schedule: SetTimer,
    readonly delay: number | undefined,
    fire: () => void,
    readonly repeats = false,
  ) {
    this.name = setter.name
    this.#fire = AsyncResource.bind(fire)
    this.handle = schedule(() => this.#expire(), delay)
    if (isBun) handles.add(Object(this.handle))
    this.#set()
  }

  isCancelled(): boolean {
    // Every way of clearing a timer removes its callback, also after its time. Node leaves null or undefined.
    const handle = Object(this.handle)
    return '_onTimeout' in handle && !handle._onTimeout
  }

  abandon(): void {
    this.handle.unref()
  }

  deliver(): void {
    // What the callback throws is uncaught, as it is from any timer.
    process.nextTick(() => {
      if (this.isCancelled()) return
      if (this.#state === 'set' && !this.repeats) plainClear(this.handle)
      this.#run()
    })
  }

  get #arrivals(): Order | undefined {
    const { scope } = this.setter.ref
    // The handle of a faked timer does not show whether it was cleared.
    const isOrdered = !scope.isOver && !scope.attempt.isClosed && '_onTimeout' in Object(this.handle)
    return isOrdered ? Order.of(scope) : undefined
  }

  #set(): void {
    this.#state = 'set'
    this.due = performance.now() + (Number(this.delay) || 0)
    this.#arrivals?.set(this)
  }

  #expire(): void {
    if (this.#state === 'pending') return
    // `refresh` has started it again.
    if (this.#state === 'fired') this.#set()
    const arrivals = this.#arrivals
    if (!arrivals || arrivals.arrive(this)) return this.#run()
    this.#state = 'pending'
    if (!arrivals.isFull) return
    const problem = `timers such as the one at ${placeOf(this.setter.frame)} fired too often to be recorded`
    warn(arrivals.scope, 'local_timer', `${problem}; ${ADVICE}`)
  }

  #run(): void {
    this.#state = 'fired'
    if (this.repeats) this.#set()
    this.#fire()
  }
}

/** Whether a timer keeps the function in memory. */
export function hasNearTimer(attempt: Attempt): boolean {
  for (const timer of timersOf(attempt)) if (!isFar(timer)) return true
  return false
}

/** Warns of the timers that a suspension leaves behind. */
export function dropTimers(attempt: Attempt): void {
  for (const timer of timersOf(attempt)) {
    const why = isFar(timer)
      ? 'the timer was more than an hour away'
      : 'the worker could not keep it, for example because its `workflowSlots` were all in use'
    const problem = `may never fire: Crane removed the waiting workflow from memory, since ${why}`
    warn(timer.setter.ref.scope, 'local_timer', `the timer at ${placeOf(timer.setter.frame)} ${problem}; ${ADVICE}`)
  }
}

/** Takes a call of `setTimeout`, or of `setInterval` if it `repeats`. */
export function onSchedule({ original, self, args, wrapper }: Invocation<SetTimer>, repeats: boolean): NodeJS.Timeout {
  const [callback, delay, ...rest] = args
  const isOver = () => !!(handle as { _destroyed?: boolean })._destroyed
  const setter = typeof callback === 'function' && setterOf(wrapper, delay, isOver)
  const handle: NodeJS.Timeout = setter
    ? new Timer(setter, original.bind(self), delay, () => callback.apply(handle, rest), repeats).handle
    : original.apply(self, args)
  return handle
}

/** Takes a call of the `setTimeout` that returns a promise, if the user's code makes it. */
export function onPause({ args: [delay, value, options], wrapper }: Invocation): unknown {
  const setter = setterOf(wrapper, delay)
  return setter && paused(setter, delay, value, options)
}

/** Takes a call of `scheduler.wait`, if the user's code makes it. */
export function onSchedulerWait({ args: [delay, options], wrapper }: Invocation): unknown {
  const setter = setterOf(wrapper, delay)
  return setter && paused(setter, delay, undefined, options)
}

/** Takes a call of `AbortSignal.timeout`, if the user's code makes it. */
export function onSignalTimeout({ args: [delay], wrapper }: Invocation<typeof AbortSignal.timeout>): unknown {
  const setter = Number.isInteger(delay) && delay >= 0 && setterOf(wrapper, delay)
  if (!setter) return undefined
  const controller = new AbortController()
  const abort = () => controller.abort(new DOMException('The operation was aborted due to timeout', 'TimeoutError'))
  new Timer(setter, plainTimeout, delay, abort).handle.unref()
  return controller.signal
}

/** Gives a workflow's timer the trace of clearing that Node leaves and Bun does not. */
export function markCleared(handle: object | undefined): void {
  if (handle && handles.has(handle) && '_onTimeout' in handle) handle._onTimeout = null
}

function paused<T>(setter: Setter, delay: number | undefined, value: T, options: TimerOptions = {}): Promise<T> {
  const signal = options?.signal
  const isValid = typeof (delay ?? 0) === 'number' && (!signal || (signal instanceof AbortSignal && !signal.aborted))
  if (!isValid) return plainPause(delay, value, options)
  return new Promise((resolve) => {
    const { handle } = new Timer(setter, plainTimeout, delay, () => {
      signal?.removeEventListener('abort', abort)
      resolve(value)
    })
    const abort = () => {
      plainClear(handle)
      markCleared(handle)
      // It rejects with Node's own error.
      resolve(plainPause(delay, value, options))
    }
    signal?.addEventListener('abort', abort, { once: true })
    if (options?.ref === false) handle.unref()
  })
}

/**
 * Nothing unless the first frame above the hook that is not Node's belongs to the user's code in a workflow. The timer
 * of a package in the function itself is noted, since it limits how long the function may stay.
 */
function setterOf(hook: (...args: never[]) => unknown, delay: unknown, isOver?: () => boolean): Setter | undefined {
  const scope = currentScope()
  if (!scope || scope.isOver || scope.attempt.isClosed) return undefined
  const frames = callers(hook, 4)
  const at = frames.findIndex((frame) => ownerOf(frame) !== 'node')
  const frame = frames[at]
  const owner = frame && ownerOf(frame)
  if (owner === 'package' && !scope.start) scope.attempt.cost.addTimer(delay, isOver)
  if (!frame || owner !== 'user') return undefined
  // The executor of a new promise is a part of the function around it.
  const isExecutor = frames[at + 1]?.getFunctionName() === 'Promise'
  return {
    ref: scope.ref,
    frame: positionOf(frame),
    name: frames[isExecutor ? at + 2 : at]?.getFunctionName() || 'an anonymous function',
  }
}

function* timersOf(attempt: Attempt): Generator<Timer> {
  for (const arrivals of attempt.arrivals) yield* arrivals.timers() as Generator<Timer>
}

function isFar({ due }: Timer): boolean {
  return due > performance.now() + LONGEST_MS
}
