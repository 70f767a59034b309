// Requests with a tenant each use the SDK, and the first one imports it. Prints which tenants the workers have seen.
// Its twin is contexts.py. It needs `gc`.

import { AsyncLocalStorage } from 'node:async_hooks'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { z } from 'zod'

const NAMES = ['acme', 'globex', 'initech']
const MOST_COLLECTIONS = 20

const tenant = new AsyncLocalStorage()
const requests = []
const seen = {}
let phase

function request(name, work) {
  const value = { name }
  requests.push(new WeakRef(value))
  return tenant.run(value, work)
}

function note(place) {
  const name = tenant.getStore()?.name
  if (name) (seen[phase] ??= []).push(`${place} saw ${name}`)
}

const { crane, kit, report, outer } = await tenant.run({ name: 'importer' }, async () => {
  const crane = await import('crane-runtime')
  const kit = await import('crane-runtime/testing')
  const whose = crane.step('whose', () => tenant.getStore()?.name)
  const flaky = crane.step(
    'flaky',
    () => {
      note('step')
      tenant.enterWith({ name: 'attempt' })
      if (crane.current().attempt === 1) throw new crane.Transient('again', { retryAfter: '1ms' })
    },
    { retry: 2 },
  )
  const mark = crane.tool('mark', {
    input: z.object({}),
    run: () => {
      note('tool')
      tenant.enterWith({ name: 'tool' })
    },
  })
  const report = crane.workflow('report', {
    input: z.object({ name: z.string() }),
    run: async ({ name }) => {
      note('workflow')
      await flaky()
      return tenant.run({ name: `own ${name}` }, async () => [await whose(), await mark({})][0])
    },
  })
  const starter = crane.step('starter', () => tenant.run({ name: 'step' }, () => report.run({ name: 'inner' })))
  const outer = crane.workflow('outer', { run: () => starter() })
  // The worker that this starts lingers, and serves the next requests.
  phase = 'run'
  await report.run({ name: 'importer' })
  return { crane, kit, report, outer }
})

const results = {}

async function serveAll(name, workflow = report) {
  phase = name
  results[name] = await Promise.all(NAMES.map((name) => request(name, () => workflow.run({ name }))))
}

await serveAll('run')

const service = await request('starter', () => crane.running())
await serveAll('running')
const late = request('definer', () =>
  crane.workflow('late', { input: z.object({ name: z.string() }), run: (input) => report(input) }),
)
await serveAll('late', late)
phase = 'nested'
results.nested = [await outer.run({})]

const alive = () => requests.flatMap((one) => one.deref()?.name ?? [])
for (let round = 0; round < MOST_COLLECTIONS && alive().length; round++) {
  // A value that was looked at stays until the end of the turn.
  await nextTurn()
  globalThis.gc()
  await nextTurn()
}
const kept = alive()
await service.stop()

const node = await request('test', () => kit.server({ replay: true }))
await serveAll('replay')
await node.close()

phase = 'serve'
const worker = crane.defaultWorker()
const served = tenant.run({ name: 'program' }, () => worker.serve())
request('definer', () => crane.workflow('later', { run: () => null }))
await serveAll('serve')
worker.stop()
await served

const distinct = Object.entries(seen).map(([phase, all]) => [phase, [...new Set(all)].sort()])
console.log(JSON.stringify({ seen: Object.fromEntries(distinct), results, kept }))
