// Carries out the programs of sdks/tests/workflows/habits.py: the twin of apps/ways there.

import { writeFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import type { Attempt } from '../../../dist/engine/attempt.js'
import { data } from './data.js'
import { code, settings, way, worker, workflow, write } from './kit.js'
import { outside } from './outside.js'
import { Here, ops, perform } from './parts.js'
import { scripts } from './scripts.js'
import { timing } from './timing.js'
import { unrecorded } from './unrecorded.js'
import { versions } from './versions.js'

Object.assign(ops, data, outside, scripts, timing, unrecorded, versions)
const faults = worker && (await import('./faults.js'))
faults?.select(settings.fault ?? '')

const program = workflow('', ({ run, body, fault = '' }) => {
  write(run, { note: 'attempt', ...code })
  faults?.select(fault)
  return perform(new Here(run), body)
})

/** The worker counts as full, and so suspends a function that waits, unless it would have to drop a timer for that. */
async function suspendSoon(): Promise<void> {
  const { Order } = await import('../../../dist/engine/order.js')
  const { Host } = await import('../../../dist/engine/host.js')
  const { hasNearTimer } = await import('../../../dist/engine/timers.js')
  const [attempts, { set }] = [new Set<Attempt>(), Order.prototype]
  Order.prototype.set = function (timer) {
    attempts.add(this.scope.attempt)
    set.call(this, timer)
  }
  Object.defineProperty(Host.prototype, 'isFull', {
    get() {
      for (const attempt of attempts) if (attempt.isClosed || !hasNearTimer(attempt)) attempts.delete(attempt)
      return !attempts.size
    },
  })
}

if (!worker) {
  for await (const line of createInterface(process.stdin)) {
    const given = JSON.parse(line)
    code.version = given.version
    console.log(JSON.stringify(await program(given)))
  }
} else if (way === 'replayed') {
  const { Server } = await import('crane-runtime/testing')
  await suspendSoon()
  await Object.assign(new Server(''), { url: process.env.CRANE_SERVER }).attach(worker, { replay: true })
  writeFileSync(settings.ready, '')
  setInterval(() => {}, 1_000_000)
} else {
  if (code.version) await import('./threads.js')
  // So a version goes while some of its functions are in memory and others are not.
  if (code.version && !settings.is_kept) await suspendSoon()
  await worker.run()
}
