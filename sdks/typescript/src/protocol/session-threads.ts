// Where the session of a worker runs: in a thread of its own, so that a blocked event loop loses no lease.

import { MessageChannel, Worker } from 'node:worker_threads'
import { CraneError } from '../errors.js'
import { isBun, isWatchedByBun } from '../support/runtimes.js'
import { obey } from './commands.js'
import type { Command, Notice } from './messages.js'

/** The end that a service has of the way to its session. */
export interface Thread {
  on(event: 'message', listener: (notice: Notice) => void): unknown
  on(event: 'error', listener: (error: Error) => void): unknown
  removeAllListeners(): this
  postMessage(command: Command): void
  ref(): void
  unref(): void
}

/** Once a thread has ended, Bun no longer calls the process's listeners of 'exit'. So its threads are used again. */
const spares: Thread[] = []

/** Returns a thread that waits for the command `start`, and keeps the process alive. */
export function takeThread(): Thread {
  const thread = spares.pop() ?? newThread()
  thread.ref()
  return thread
}

/** Takes a thread back. If its session `hasClosed`, nothing runs there any more. */
export async function returnThread(thread: Thread, hasClosed: boolean): Promise<void> {
  if (isBun && hasClosed) {
    thread.removeAllListeners().unref()
    spares.push(thread)
  } else if (thread instanceof Worker) await thread.terminate()
  else thread.unref()
}

/** Returns the error of a thread, with advice if its file is missing. */
export function explained(error: Error): Error {
  return /(cannot find module|module ?not ?found).*thread\.js/i.test(error.message) ? bundled() : error
}

function bundled(): Error {
  return new CraneError(
    "cannot find the SDK's file thread.js, since the SDK is in a bundle; mark crane-runtime as external in your bundler",
  )
}

function newThread(): Thread {
  if (!import.meta.url) throw bundled()
  // The program's own flags, such as loaders and --eval, do not suit this thread.
  if (!isWatchedByBun()) return new Worker(new URL('./thread.js', import.meta.url), { execArgv: [] })
  // After the start of a thread, Bun overlooks the edits of editors that replace a file.
  const { port1, port2 } = new MessageChannel()
  obey(port2)
  port2.unref()
  return port1
}
