// A process that a worker with `processes` has started, as it sees itself. It runs the whole program up to the worker.

import type { Greeting } from '../discovery/embedded.js'
import { ApiError, CraneError } from '../errors.js'

/** The variable that tells a process its role. */
export const ROLE = 'CRANE_WORKER_PROCESS'

/** What a process is told at its start. */
export interface Role {
  parent: number
  /** Which of the program's workers it serves, in the order in which they are made. */
  worker: number
  /** The parent's embedded node, with a session for this process. */
  embedded?: Greeting
}

/** A message from the parent: 1 lets running tasks end, and more cuts them off. */
export interface StopCommand {
  stops: number
}

/** A message to the parent. */
export type Report =
  | { type: 'ready' }
  | { type: 'stop'; stops: number }
  | { type: 'failed'; message: string; status?: number; body?: string }

/** What a process needs of its worker. */
interface Served {
  ready: Promise<void>
  done: Promise<void>
  stop(): void
}

/** The role of this process, if it has one. */
export const role = takeRole()

let isServing = false
let askedStops = 0

/** Serves under the parent's orders, and then ends the process, since the rest of the program is the parent's. */
export async function serveAsChild(start: () => Served): Promise<never> {
  isServing = true
  try {
    const served = start()
    let stops = 0
    const stop = (wanted = 0) => {
      for (; stops < wanted; stops++) served.stop()
    }
    process.on('message', (order: Partial<StopCommand> | null) => stop(order?.stops))
    // A terminal or a service manager signals all processes, and the parent passes the same signal on as an order.
    for (const signal of ['SIGTERM', 'SIGINT']) process.on(signal, () => stop(1))
    await served.ready
    await report({ type: 'ready' })
    await served.done
  } catch (error) {
    const { status, body } = error instanceof ApiError ? error : ({} as Partial<ApiError>)
    await report({ type: 'failed', message: error instanceof Error ? error.message : String(error), status, body })
    process.exit(1)
  }
  process.exit()
}

/** Throws if the program starts a run on its way to the worker, since it goes that way in each process. */
export function refuseEarlyRun(workflow: string): void {
  if (!role || isServing) return
  throw new CraneError(
    `each process of the worker would start its own run of "${workflow}"; ` +
      'start it in the option `onReady`, or in another program',
  )
}

/** Asks the parent to stop the whole worker, or to hurry. */
export function stopFamily(): void {
  void report({ type: 'stop', stops: ++askedStops })
}

function report(crane: Report): Promise<unknown> {
  return new Promise((resolve) => process.send!({ crane }, resolve))
}

function takeRole(): Role | undefined {
  const text = process.env[ROLE]
  if (!text || !process.send) return undefined
  // The programs that this one starts have no part in it.
  delete process.env[ROLE]
  if (!process.connected) process.exit(1)
  process.on('disconnect', () => process.exit(1))
  // A program that ends without serving must not wait for orders.
  process.channel?.unref()
  return JSON.parse(text) as Role
}
