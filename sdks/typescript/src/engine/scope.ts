// Where code runs: in the function of a workflow, in the body of a step, in a tool, or elsewhere.

import type { Caller, CallerContext } from '../http/caller.js'
import type { Nodes } from '../http/nodes.js'
import type { Way } from '../http/transfers.js'
import type { Task } from '../protocol/messages.js'
import type { Text } from '../protocol/text-sender.js'
import { storage } from '../support/context.js'
import type { Attempt } from './attempt.js'
import { CallIds } from './call-ids.js'
import type { Call } from './call.js'
import type { Arrivals } from './order.js'
import type { Start } from './wire.js'

const KEYLESS_CALLS = ['cancel_run', 'stop_thread', 'set_thread_state']

/** The way of a tool to its node, and its whole task. */
type InTool = Way & { nodes: Nodes; calling: Task; isOver(): boolean }

/** The function of a workflow, or one attempt of a step. Occurrences count within it. */
export class Scope {
  /** Its calls that have not been handed over or cancelled. */
  readonly open = new Set<Call>()
  /** Its waits since its last other call, which somebody must await. */
  waits: Call[] = []
  /** Its calls that have failed while nothing awaited them, or with an error that has lost its class. */
  readonly failed: [Call, Error][] = []
  /** The promises that have failed with the error of a call, and that nothing has handled. */
  unhandled: Map<object, Call> | undefined
  /** What its code has ended with, if it has thrown. */
  thrown: unknown
  /** Its requests about other runs, which end before it does. */
  runRequests: Promise<unknown> | undefined
  /** The latest call whose end it has got. */
  last: Call | undefined
  arrivals: Arrivals | undefined
  /** How many of its steps have a body that runs. */
  bodies = 0
  isOver = false
  /** Whether its code has returned, or waits for ever. */
  isHalted = false
  text: Text | undefined
  /** The last lines of `ctx.logger`. */
  logged: string[] | undefined
  /** Whether it is, or runs inside, a step that is not idempotent. */
  readonly isAtMostOnce: boolean
  #ids: CallIds | undefined
  #controller: AbortController | undefined
  #abortReason: Error | undefined

  constructor(
    readonly attempt: Attempt,
    readonly call?: Call,
    readonly start?: Start,
  ) {
    this.isAtMostOnce = !!call && (call.scope.isAtMostOnce || call.request.body?.isIdempotent === false)
  }

  /** The id of the step, which is the parent of the scope's calls. */
  get id(): string | undefined {
    return this.start?.id
  }

  /** The ids of its calls. Most steps make none. */
  get ids(): CallIds {
    return (this.#ids ??= new CallIds(this.id))
  }

  /** The signal is made on first use, since that costs more than a quick step. */
  get signal(): AbortSignal {
    this.#controller ??= new AbortController()
    if (this.#abortReason) this.#controller.abort(this.#abortReason)
    return this.#controller.signal
  }

  /** Tells the scope's code to stop. */
  abort(reason: string): void {
    this.#abortReason ??= Object.assign(new Error(reason), { name: 'AbortError' })
    this.run(() => this.#controller?.abort(this.#abortReason))
  }

  /** The scope as the requests of its code see it. */
  caller(): Caller {
    const { attempt, call } = this
    const mayRepeat = !!call && KEYLESS_CALLS.includes(call.request.target) && !this.isAtMostOnce
    return { nodes: attempt.surroundings.nodes, isOver: () => this.isOver || attempt.isClosed, mayRepeat }
  }

  /** Calls a function, whose calls belong to this scope. */
  run<T>(fn: () => T): T {
    return storage.run(this, fn)
  }
}

/** The scope of the calling code, if that belongs to a workflow. */
export function currentScope(): Scope | undefined {
  const store = storage.getStore()
  return store instanceof Scope ? store : undefined
}

/** The node and the task of the tool that the calling code belongs to, if that is tracked. */
export function currentTool(): InTool | undefined {
  const store = storage.getStore()
  return store instanceof Scope ? undefined : (store as InTool | undefined)
}

/** Calls the function of a tool. */
export function inTool<T>(way: InTool, fn: () => T): T {
  return storage.run({ ...way, caller: () => way } satisfies CallerContext, fn)
}

/** What has to be loaded before the first function of a workflow starts. */
export const preparation: { run?: () => Promise<void>; done?: Promise<void> } = {}

/** In a test: no function of a turn starts before these have settled. */
export const bursts = new Set<Promise<unknown>>()

/** How many reasons this process has to serve workflows now. */
export const serving = { count: 0 }

/** The function of a workflow, if the calling code is its own. */
export function outsideOfSteps(): Scope | undefined {
  const scope = currentScope()
  return scope && !scope.start && !scope.isOver ? scope : undefined
}
