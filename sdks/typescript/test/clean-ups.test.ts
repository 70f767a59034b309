// The option `cleanUp`, and undos that wait for the bodies of their steps.

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { current, type Flow, Permanent, step } from 'crane-runtime'
import { z } from 'zod'
import { caught, prepare, until } from './flows.js'
import { open, pass, passage, unlock } from './gates.js'

const input = z.object({ id: z.string() })
type Input = z.infer<typeof input>

/** By id, what has happened. */
const events: Record<string, string[]> = {}
const note = (id: string, event: string) => void (events[id] ??= []).push(event)

const release = step('release', ({ id, output }: Input & { output?: string }) => note(id, `released ${output}`))

/** It ignores its signal, and ends when the test lets it. */
async function acquire({ id }: Input): Promise<string> {
  current().abortSignal.addEventListener('abort', () => open(`${id} aborted`))
  open(`${id} begun`)
  await passage(`${id} may end`)
  note(id, 'acquired')
  return 'seat'
}
const lock = step('lock', acquire, { cleanUp: release })
const book = step('book', acquire, { undo: release })

const { worker, serve, run, start } = prepare()
const free = worker.tool('free', { input, run: ({ id }) => note(id, 'freed') })
const hold = worker.tool('hold', { input, run: ({ id }) => note(id, 'held') })
const { client } = await serve()
const options = { concurrency: true, timeout: 120_000 }

/** Lets a body end that has been told to stop, once its run has ended and could have begun the undo. */
async function endLate(id: string, handle: { run_id: string }): Promise<string[]> {
  await passage(`${id} aborted`)
  await until(async () => (await client.get(handle)).undo)
  open(`${id} may end`)
  const { undo } = await client.wait(handle)
  assert.deepEqual([undo, events[id]?.length], [{ completed: 1, failed: 0, pending: 0 }, 2], String(events[id]))
  return events[id]!
}

describe('a clean-up', options, () => {
  it('runs when the run completes, unlike an undo', async () => {
    await run(async () => {
      await Promise.all([unlock('done may end'), unlock('kept may end')])
      await book({ id: 'kept' })
      await lock({ id: 'done' })
      await hold.options({ cleanUp: free })({ id: 'done' })
    })
    await until(() => events.done?.length === 4)
    assert.deepEqual([events.done, events.kept], [['acquired', 'held', 'freed', 'released seat'], ['acquired']])
  })

  it('runs after a cancel that comes during its step', async () => {
    const handle = await start(() => lock({ id: 'cancelled' }))
    await passage('cancelled begun')
    await handle.cancel()
    assert.deepEqual(await endLate('cancelled', handle), ['acquired', 'released seat'])
  })

  it('is a step or a tool', async () => {
    for (const cleanUp of [true, () => {}] as never[]) {
      const call = () => lock.options({ cleanUp })({ id: 'wrong' })
      assert.match(await run(async () => (await caught(call())).message), /invalid cleanUp of step/)
    }
  })

  it('excludes an undo', async () => {
    assert.throws(() => book.options({ cleanUp: release }), /has both undo and cleanUp/)
    const call = () => hold.options({ undo: free, cleanUp: free })({ id: 'both' })
    assert.match(await run(async () => (await caught(call())).message), /has both undo and cleanUp/)
  })
})

describe('an undo does not wait for the body of another step', options, () => {
  it('if its own has failed', async () => {
    const stop = () => new Promise<string>((_, reject) => current().abortSignal.addEventListener('abort', reject))
    const giveUp = step('giveUp', ({ id }: Input) => (open(`${id} begun`), stop()), { undo: release })
    const other = step('other', acquire)
    const handle = await start(() => Promise.all([giveUp({ id: 'own' }), other({ id: 'other' })]))
    await Promise.all([passage('own begun'), passage('other begun')])
    await handle.cancel()
    await client.wait(handle)
    assert.deepEqual([events.own, events.other], [['released undefined'], undefined])
    open('other may end')
  })
})

describe('an undo waits for the body of its step, and gets its output', options, () => {
  it('after a timeout', async () => {
    const handle = await start(() => book.options({ timeout: 1, retry: 1 })({ id: 'slow' }))
    assert.deepEqual(await endLate('slow', handle), ['acquired', 'released seat'])
  })

  it('after an interruption', async () => {
    const handle = await start(async (ctx: Flow) => {
      await ctx.race([book.options({ interruptible: true })({ id: 'lost' }), pass('lost begun')])
      throw new Permanent('the run fails')
    })
    assert.deepEqual(await endLate('lost', handle), ['acquired', 'released seat'])
  })
})
