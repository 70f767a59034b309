// What a worker concludes about its lease. sdks/tests/workflows/test_leases.py pauses real workers.

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { step } from 'crane-runtime'
import { Lease } from '../dist/protocol/lease.js'
import { caught, prepare } from './flows.js'

const { serve, run } = prepare()
await serve()

/** With a lease of 15, after requests that were sent and answered at these times. */
function covers(requests: [number, number][], askedAt: number, now: number): boolean {
  const lease = new Lease()
  for (const [sentAt, answeredAt] of requests) lease.renew(sentAt, 5, answeredAt)
  return new Lease(lease.shared).covers(askedAt, now)
}

it('counts a lease from when the poll was sent', () => {
  assert.ok(covers([[100, 110]], 100, 114))
  assert.ok(!covers([[100, 110]], 100, 115))
  assert.ok(!covers([[100, 160]], 100, 160))
})

it('keeps a lease during a long poll only if heartbeats leave no gap', () => {
  const beats = (...times: number[]) => times.map((at): [number, number] => [at, at + 1])
  assert.ok(covers([...beats(110, 120), [100, 130]], 100, 130))
  assert.ok(!covers(beats(100, 160), 100, 161))
  assert.ok(covers(beats(100, 160), 160, 161))
})

it('does not lengthen a lease when the clock is set back', () => {
  assert.ok(
    !covers(
      [
        [1000, 1001],
        [100, 101],
      ],
      100,
      120,
    ),
  )
})

it('does not begin an at-most-once step after a pause since its start', async (test) => {
  let payments = 0
  const covers = Lease.prototype.covers
  const suspend = step('suspend', () => {
    test.mock.method(Lease.prototype, 'covers', function (this: Lease, askedAt: number) {
      return covers.call(this, askedAt, Date.now() + 60_000)
    })
  })
  const pay = step('pay', () => ++payments, { idempotent: false })
  const name = await run(async () => (await Promise.all([suspend(), caught(pay())]))[1].name)
  assert.deepEqual([name, payments], ['NoEffect', 0])
})
