// Measures a TypeScript worker's processor time for a workflow of ten steps, with the SDK's pool and with `node:http`.
//
//   (cd sdks/typescript && npm ci && npm run build)
//   node benches/typescript_worker.mjs target/dist/crane [--clients 1] [--runs 300] [--rounds 5] [--sdk DIR]
//
// The two workers take turns. It prints the milliseconds for a run in each round, after a round that warms them up.

import { fork } from 'node:child_process'
import { subscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { resolve } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { parseArgs } from 'node:util'

const STEPS = 10
const script = fileURLToPath(import.meta.url)
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    clients: { type: 'string', default: '1' },
    runs: { type: 'string', default: '300' },
    rounds: { type: 'string', default: '5' },
    sdk: { type: 'string', default: resolve(script, '../../sdks/typescript') },
    worker: { type: 'string' },
  },
})
const sdk = pathToFileURL(resolve(values.sdk, 'dist'))

async function work() {
  const { running, step, workflow } = await import(`${sdk}/index.js`)
  // While a tracer listens, the SDK sends the entries of workflows with `node:http`.
  if (values.worker === 'node_http') subscribe('http.client.request.start', () => {})
  const add = step('add', async (n = 0) => n + 1)
  workflow(values.worker, {
    async run() {
      let n = 0
      while (n < STEPS) n = await add(n)
      return n
    },
  })
  await running()
  process.on('message', () => process.send?.(process.cpuUsage())).on('disconnect', () => process.exit())
  process.send?.('ready')
}

/** @param {import('node:child_process').ChildProcess} worker */
async function usedMs(worker) {
  worker.send('usage')
  const [{ user, system }] = await once(worker, 'message')
  return (user + system) / 1000
}

async function measure() {
  process.env.CRANE_BIN = resolve(positionals[0] ?? 'target/dist/crane')
  const node = await (await import(`${sdk}/testing.js`)).server()
  const [client, env, workers] = [node.client(), { ...process.env, CRANE_SERVER: node.url }, new Map()]
  for (const name of ['pool', 'node_http']) {
    workers.set(name, fork(script, ['--sdk', values.sdk, '--worker', name], { env }))
    await once(workers.get(name), 'message')
  }
  for (let round = 0; round <= Number(values.rounds); round++) {
    for (const [workflow, worker] of workers) {
      const before = await usedMs(worker)
      let left = Number(values.runs)
      const submit = async () => {
        while (left-- > 0) {
          const run = await client.submit({ workflow, wait: '60s' })
          if (run.result !== STEPS) throw new Error(`a run of ${workflow} is ${run.status}`)
        }
      }
      await Promise.all(Array.from({ length: Number(values.clients) }, submit))
      const ms = ((await usedMs(worker)) - before) / Number(values.runs)
      if (round) console.log(JSON.stringify({ round, worker: workflow, ms: Number(ms.toFixed(2)) }))
    }
  }
  for (const worker of workers.values()) worker.disconnect()
  await node.close()
}

await (values.worker ? work() : measure())
