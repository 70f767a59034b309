// Workers without workflows, in a process that has none: `current()`, look-ups and declarations.

import assert from 'node:assert/strict'
import { after, it } from 'node:test'
import { current, type Run, type Step, Worker } from 'crane-runtime'
import { call, server } from 'crane-runtime/testing'
import { z } from 'zod'

const node = await server({ workers: [] })
after(() => node.close())

const input = z.object({})
const log: string[] = []
const newWorker = () => new Worker({ server: node.url, log: (line) => log.push(line) })
const helper = () => Promise.resolve().then(() => current().reference)

/** It makes no `Client`, since most such processes have none. */
async function resultOf(worker: Worker, step: Step): Promise<unknown> {
  const ready = new Promise<void>((onReady) => Object.assign(worker.options, { onReady }))
  const done = worker.serve()
  await ready
  const request = { headers: { 'content-type': 'application/json' }, body: JSON.stringify({ plan: { steps: [step] } }) }
  const response = await fetch(`${node.url}/api/v1/runs?wait=60s`, { method: 'POST', ...request })
  const { result, error } = (await response.json()) as Run
  worker.stop()
  await done
  return result ?? error
}

it('gives the reference to any function that a tool calls', async () => {
  for (const idempotent of [false, true]) {
    const worker = newWorker()
    const tell = worker.tool('tell', { input, idempotent, run: async (_, own) => own.reference === (await helper()) })
    const once = tell.step('a', {}, { retry: { max_attempts: 1 } })
    assert.deepEqual([await resultOf(worker, once), await call(tell, {})], [true, true])
  }
  const nap = newWorker().tool('nap', { input, run: () => current().sleep(1) })
  await assert.rejects(call(nap, {}), /ctx.sleep is used in a tool/)
})

it('looks up the call of a plan', async () => {
  const worker = newWorker()
  const pay = worker.tool('pay', { input, run: (): string => assert.fail('500'), reconcile: helper })
  assert.match(String(await resultOf(worker, pay.step('a', {}))), /^[0-9a-f]{32}$/)
})

it('drops the approval of a tool only on request', async () => {
  for (const approve of [true, undefined, false]) {
    const worker = newWorker()
    worker.tool('ship', { input, approve, run: () => 'shipped' })
    log.length = 0
    await (await worker.running()).stop()
    assert.equal(/"ship" keeps the option `approve`/.test(String(log)), approve === undefined)
    const stored = (await (await fetch(`${node.url}/api/v1/tools/ship`)).json()) as { approve?: object }
    assert.equal(!!stored.approve, approve !== false)
  }
})
