// A real server with a worker whose tools call the function that a test passes.

import { after } from 'node:test'
import { type Context, type Run, type StepOptions, Worker } from 'crane-runtime'
import { server } from 'crane-runtime/testing'
import { z } from 'zod'

/** Starts the server for the tests of a file. `declare` adds more tools. */
export async function start(declare?: (worker: Worker) => void, config = '') {
  const log: string[] = []
  const worker = new Worker({ log: (message) => log.push(message) })
  const functions: ((context: Context) => unknown)[] = []
  const once = worker.tool('once', {
    input: z.object({ index: z.int() }),
    idempotent: false,
    breaker: { failures_in_a_row: 0, minimum_calls: 1000 },
    run: ({ index }, context) => functions[index]!(context),
  })
  declare?.(worker)
  const node = await server({ workers: [worker], config })
  after(() => node.close())
  const client = node.client()

  /** Returns the ended run of one step, which calls `run` in a tool that is not idempotent. */
  async function perform(run: (context: Context) => unknown, options?: StepOptions): Promise<Run> {
    const step = once.step('a', { index: functions.push(run) - 1 }, options)
    return client.wait(await client.submit({ steps: [step] }))
  }

  /** Returns the error of the first step that has failed. */
  async function failure(run: Run): Promise<{ kind: string; message: string }> {
    for await (const { type, data } of client.events(run)) {
      if (type !== 'step_failed') continue
      const { kind, message } = (data as { error: { kind: string; message: string } }).error
      return { kind, message }
    }
    throw new Error(`no step has failed; the result is ${JSON.stringify(run.result)}`)
  }

  return { node, client, log, perform, failure }
}
