// A real server with one worker, whose workflows the tests of a file define.

import { after } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Flow, type OpenWait, type RunRef, Worker, type WorkerOptions } from 'crane-runtime'
import { server } from 'crane-runtime/testing'
import { z } from 'zod'

/** Returns a worker with the workflow `any`, which runs the function that a test passes. */
export function prepare(options: WorkerOptions = {}) {
  const log: string[] = []
  const worker = new Worker({ log: (message) => log.push(message), ...options })
  const functions: ((ctx: Flow) => unknown)[] = []
  const any = worker.workflow('any', {
    input: z.object({ index: z.int() }),
    run: ({ index }, ctx) => functions[index]!(ctx),
  })

  /** Starts the server, after the file has defined its tools and workflows. */
  async function serve(settings: { replay?: boolean; config?: string } = {}) {
    const node = await server({ workers: [worker], ...settings })
    after(() => node.close())
    const client = node.client()

    /** Returns the run's open wait of a kind, as soon as it has one. */
    async function waitOf(run: Exclude<RunRef, string>, kind: string): Promise<OpenWait> {
      for (let tries = 0; tries < 6_000; tries++) {
        const wait = (await client.waits()).find((one) => one.run_id === run.run_id && one.kind === kind)
        if (wait) return wait
        await sleep(20)
      }
      throw new Error(`no wait of the kind ${kind}: ${JSON.stringify(await client.get(run))}`)
    }

    return { node, client, waitOf }
  }

  return {
    worker,
    log,
    serve,
    run: <T>(fn: (ctx: Flow) => T) => any.run({ index: functions.push(fn) - 1 }) as Promise<Awaited<T>>,
    start: (fn: (ctx: Flow) => unknown) => any.start({ index: functions.push(fn) - 1 }),
  }
}

/** Returns what a promise is rejected with. */
export function caught(promise: Promise<unknown>): Promise<Error & Record<string, unknown>> {
  return promise.then(
    (value) => Promise.reject(new Error(`no error, but ${JSON.stringify(value)}`)),
    (error) => error,
  )
}

/** Returns the first result of `look` that is truthy. */
export async function until<T>(look: () => T | Promise<T>): Promise<NonNullable<T>> {
  for (let tries = 0; tries < 1_500; tries++) {
    const result = await look()
    if (result) return result
    await sleep(20)
  }
  throw new Error(`no result of ${String(look)}`)
}
