// The client with plans in YAML, repeated questions and failed attempts.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { hostname, tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, it } from 'node:test'
import { pathToFileURL } from 'node:url'
import { Client, type Run, type Step, Worker } from 'crane-runtime'
import { server } from 'crane-runtime/testing'
import { z } from 'zod'

const YAML = 'input: { n: ü }\nsteps:\n  - { id: a, tool: echo, input: { n: "${input.n}" } }\n'

const keys: string[] = []
const worker = new Worker({ log() {} })
worker.tool('pay', {
  input: z.object({}),
  idempotent: false,
  run(_, { key }) {
    keys.push(key)
    throw new Error('the bank has declined')
  },
})
const node = await server({ workers: [worker] })
const client = node.client()
after(() => node.close())

async function until(run: Run, type: string): Promise<void> {
  for await (const event of client.events(run, { after: run.status === 'failed' ? run.seq : 0 }))
    if (event.type === type) return
  assert.fail(`missing event ${type}`)
}

it('runs a plan in YAML', async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'crane-'))
  t.after(() => rm(folder, { recursive: true }))
  const file = pathToFileURL(join(folder, 'plan.yaml'))
  await writeFile(file, YAML)
  for (const plan of [YAML, file]) {
    assert.deepEqual((await client.submit({ plan, wait: '60s' })).result, { n: 'ü' })
    await client.putPlan('yaml', plan)
    assert.deepEqual((await client.submit({ planName: 'yaml', input: { n: 2 }, wait: '60s' })).result, { n: 2 })
  }
})

it('says what to do when YAML cannot be sent', async () => {
  await assert.rejects(
    client.submit({ plan: YAML, input: { n: 1 }, labels: { a: 'b' } }),
    /input and labels .* putPlan/,
  )
  await assert.rejects(client.putPlan('yaml', 'steps.yaml'), /pathToFileURL/)
  // @ts-expect-error: a plan in YAML
  await assert.rejects(client.fork('any', { plan: YAML }), /cannot fork/)
})

it('lists runs by whether they are paused', async () => {
  const labels = { test: 'paused' }
  const submit = () => client.submit({ steps: [{ id: 'a', wait: '1h' }], labels })
  const ids = async (paused: boolean) => (await client.list({ labels, paused })).map((run) => run.run_id)
  const [paused, other] = [await client.pause(await submit()), await submit()]
  assert.deepEqual([await ids(true), await ids(false)], [[paused.run_id], [other.run_id]])
})

it('refuses a reply when the step has asked again', async () => {
  const labels = { test: 'since' }
  const question = async (run: Run) => {
    await until(run, 'step_waiting')
    return (await client.waits({ labels }))[0] ?? assert.fail('missing wait')
  }
  const run = await client.submit({ steps: [{ id: 'a', wait: { approval: 'Pay?' } }], labels })
  const first = await question(run)
  await client.reject(run, 'a', { since: first.since })
  const failed = await client.wait(run)
  await client.retry(run)
  const second = await question(failed)
  await assert.rejects(client.approve(first, 'a'), { status: 409 })
  await assert.rejects(client.answer(run, 'a', { approved: true }, { since: first.since }), { status: 409 })
  await client.approve(second, 'a')
  assert.equal((await client.wait(run)).status, 'completed')
})

it('repeats an approval only when that is safe', async (t) => {
  let statuses: number[] = []
  const fake = createServer((_, response) => response.writeHead(statuses.shift() ?? 400).end()).listen(0, '127.0.0.1')
  await once(fake, 'listening')
  const other = new Client({ server: `http://127.0.0.1:${(fake.address() as AddressInfo).port}` })
  t.after(() => fake.close().closeAllConnections())
  for (const first of [429, 503]) {
    for (const since of [undefined, '2030-01-01T00:00:00.000001Z']) {
      statuses = [first, 418]
      await assert.rejects(other.approve('run', 'a', { since }), { status: since || first === 429 ? 418 : first })
    }
  }
})

it('repeats a tool that is not idempotent only when told to', async () => {
  const step: Step = { id: 'a', tool: 'pay', retry: { max_attempts: 2, initial: '1h', max: '1h' } }
  const failed = await client.submit({ steps: [step], wait: '60s' })
  assert.deepEqual([failed.status, keys.length], ['failed', 1])
  await client.wait(await client.retry(failed))
  assert.deepEqual([keys.length, new Set(keys).size], [2, 2])

  const run = await client.submit({ steps: [{ ...step, delivery: 'at_least_once' }] })
  await until(run, 'step_attempt_failed')
  await client.wait(await client.tryNow(run, 'a'))
  assert.deepEqual(keys.slice(2), [keys[2], keys[2]])
})

it('moves to the next address, and repeats only what is safe', async (t) => {
  const fake = createServer((request) => request.socket.destroy()).listen(0, '127.0.0.1')
  t.after(() => fake.close())
  await once(fake, 'listening')
  const losing = { server: `http://127.0.0.1:${(fake.address() as AddressInfo).port},${node.url}` }
  for (const options of [{ server: `http://127.0.0.1:1, ${node.url}`, retryForMs: 0 }, losing]) {
    const run = await new Client(options).submit({ plan: YAML, key: 'next-address' })
    const types: string[] = []
    for await (const event of new Client(options).events(run)) types.push(event.type)
    assert.equal(types.at(-1), 'run_completed')
  }
  await assert.rejects(new Client(losing).tryNow('run', 'a'), { name: 'Unreachable' })
})

it('labels a worker with its host and process id', async () => {
  await client.submit({ plan: 'steps: [{ id: a, tool: pay }]', wait: '60s' })
  const workers = (await (await fetch(`${node.url}/api/v1/workers`)).json()) as { worker: string }[]
  assert.equal(workers[0]?.worker, `client.test@${hostname()}:${process.pid}`)
})
