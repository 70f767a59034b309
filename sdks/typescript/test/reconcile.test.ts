// Calls in doubt: what a look-up and a person decide, for steps and for tools.

import assert from 'node:assert/strict'
import { EventEmitter, once } from 'node:events'
import { describe, it } from 'node:test'
import { current, type Finding, type Handle, NoEffect, OutcomeUnknown, Permanent } from 'crane-runtime'
import { step, Transient, Worker } from 'crane-runtime'
import { server } from 'crane-runtime/testing'
import { z } from 'zod'
import { caught, prepare, until } from './flows.js'
import { warningsOf } from './warned.js'

class Declined extends Permanent {}

const Receipt = z.object({ id: z.string() })
const input = z.object({ claim: z.int() })
type Receipt = z.output<typeof Receipt>

/** How the bank treats one claim, and the references with which it was asked. */
interface Claim {
  claim: number
  pay(attempt: number): unknown
  find(look: number): unknown
  paid: string[]
  looked: string[]
  refunds: number
}

const claims: Claim[] = []
const fail = (error: unknown) => () => Promise.reject(error)
const losesFirst = (attempt: number) => (attempt > 1 ? { id: 'again' } : Promise.reject(new Error('500')))

function newClaim(find: Claim['find'] = () => null, pay: Claim['pay'] = losesFirst): Claim {
  claims.push({ claim: claims.length, find, pay, paid: [], looked: [], refunds: 0 })
  return claims.at(-1)!
}

async function transfer({ claim }: { claim: number }): Promise<Receipt> {
  return claims[claim]!.pay(claims[claim]!.paid.push(current().reference)) as Receipt
}

async function reconcile({ claim }: { claim: number }): Promise<Finding<Receipt>> {
  return claims[claim]!.find(claims[claim]!.looked.push(current().reference)) as Receipt
}

// A tool that hangs takes all slots.
const { worker, serve, run, start } = prepare({ slots: 1 })
const breaker = { failures_in_a_row: 0, minimum_calls: 1000 }
const retry = { max_attempts: 2, initial: 1 }
const refund = worker.tool('refund', { input, run: ({ claim }) => ++claims[claim]!.refunds })
const targets = {
  step: step('pay', transfer, { reconcile, output: Receipt }),
  tool: worker.tool('wire', { input, output: Receipt, run: transfer, reconcile, breaker }),
}
const unguarded = step('unguarded', transfer, { idempotent: false })
const { node, client } = await serve()

const doubtOf = (handle: Handle<unknown>) =>
  until(async () => (await handle.get()).execution_log.find(({ in_doubt }) => in_doubt))

for (const [kind, target] of Object.entries(targets)) {
  const begin = ({ claim }: Claim, options = {}) =>
    start(() => target.options({ retry, undo: refund, ...options })({ claim }))

  /** Starts a call whose body outlives its timeout, until `finish`. */
  async function outliving(find?: Claim['find']) {
    const bank = new EventEmitter()
    const claim = newClaim(find, () => once(bank, 'answer').then(() => ({ id: 'late' })))
    const handle = await begin(claim, { timeout: kind === 'step' ? 1 : 1_000 })
    return { claim, handle, finish: () => bank.emit('answer') }
  }

  describe(`a ${kind} with a look-up`, () => {
    it('is not looked up if it has an answer', async () => {
      const [good, refused] = [() => ({ id: 'r' }), fail(new Declined('no'))].map((pay) => newClaim(undefined, pay))
      assert.deepEqual(await (await begin(good!)).result(), { id: 'r' })
      assert.ok((await caught((await begin(refused!)).result())).cause instanceof Declined)
      assert.deepEqual([good!.looked, refused!.looked, refused!.paid.length], [[], [], 1])
    })

    it('completes with what is found, after any other error', async () => {
      const mixed = new AggregateError([new NoEffect(), new Permanent('no')])
      const errors = [
        new TypeError('renamed'),
        new Transient('no effect: a quote'),
        new OutcomeUnknown(),
        mixed,
        'text',
      ]
      for (const pay of [...errors.map(fail), () => ({ id: NaN })]) {
        const claim = newClaim(() => ({ id: 'found' }), pay)
        const handle = await begin(claim)
        assert.deepEqual(await handle.result(), { id: 'found' })
        assert.deepEqual([claim.paid.length, claim.looked, claim.refunds], [1, claim.paid, 0])
        assert.ok((await handle.get()).execution_log.some(({ settled }) => settled === 'reconciled'))
      }
    })

    it('asks a person after five looks that find nothing or fail', async () => {
      const nothing = [null, undefined, false, [], 0, true, { id: 5 }, new Error('503'), NoEffect, new Set()]
      const errors = [new NoEffect('refused'), new Permanent('401'), new Transient('busy'), 'text', new Error('down')]
      const finds = [...nothing.map((value) => () => value), ...errors.map(fail)]
      for (const [round, problem] of [/found nothing/, /found nothing/, /has failed: Error: down/].entries()) {
        const claim = newClaim((look) => finds[5 * round + Math.min(look, 5) - 1]!())
        const handle = await begin(claim)
        const { outcome } = await node.outcome(handle)
        assert.deepEqual([outcome?.arguments, [outcome?.reference]], [{ claim: claim.claim }, claim.paid])
        assert.match(String(outcome?.problem), problem)
        assert.deepEqual([claim.looked.length, claim.refunds, await client.waits()], [5, 0, []])
        await node.settle(handle, 'assume', { output: { id: 'assumed' } })
        assert.deepEqual(await handle.result(), { id: 'assumed' })
      }
    })

    it('is made again after NoEffect, with its reference and approval', async () => {
      for (const error of [new Error('500'), new NoEffect()]) {
        const pay = (attempt: number) => (attempt > 1 ? { id: current().approval?.by } : Promise.reject(error))
        const claim = newClaim(() => new NoEffect('closed'), pay)
        const handle = await begin(claim, { approve: {} })
        await node.approve(handle, { by: 'ada' })
        assert.deepEqual(await handle.result(), { id: 'ada' })
        assert.deepEqual([claim.paid[1], claim.looked.length], [claim.paid[0], error instanceof NoEffect ? 0 : 1])
      }
    })

    it('is made again only within its retry', async () => {
      for (const error of [new Error('500'), new NoEffect()]) {
        const claim = newClaim(() => new NoEffect(), fail(error))
        assert.ok((await caught((await begin(claim)).result())).cause instanceof NoEffect)
        assert.deepEqual([claim.paid.length, claim.refunds], [2, 0])
      }
    })

    it('fails with the Permanent that its look-up returns', async () => {
      const claim = newClaim(() => new Declined('closed account'))
      const { cause } = await caught((await begin(claim)).result())
      assert.ok(cause instanceof Declined)
      assert.deepEqual([cause.message, claim.paid.length, claim.refunds], ['closed account', 1, 0])
    })

    it('gets a new reference and approval if a person repeats it, and an answer settles one attempt', async () => {
      const claim = newClaim(undefined, fail(new Error('500')))
      const handle = await begin(claim, { approve: {} })
      await node.approve(handle)
      const first = await node.outcome(handle)
      await client.settle(first, first.step, 'repeat')
      await node.approve(handle)
      const second = await node.outcome(handle)
      assert.equal((await caught(client.settle(first, first.step, 'assume', { output: { id: 'old' } }))).status, 409)
      await client.settle(second, second.step, 'fail')
      await assert.rejects(handle.result())
      assert.deepEqual(claim.paid, [...new Set(claim.looked)])
      assert.equal(claim.paid.length, 2)
    })

    it('is looked up but not repeated while its body runs, and takes its late result', async () => {
      const { claim, handle, finish } = await outliving(() => new NoEffect())
      await until(async () => (await doubtOf(handle)).in_doubt?.looks && claim.looked.length)
      const repeat = client.settle(handle, (await doubtOf(handle)).id, 'repeat')
      await assert.rejects(repeat.finally(finish), /may still be running/)
      assert.deepEqual([await handle.result(), claim.paid.length], [{ id: 'late' }, 1])
    })

    it('has an unknown outcome if a late result contradicts its settlement', async () => {
      const { handle, finish } = await outliving(() => new Declined())
      await assert.rejects(handle.result())
      finish()
      await until(async () => (await handle.get()).unknown_outcomes?.length)
    })

    it('keeps the undos of a cancelled run back', async () => {
      const claim = newClaim()
      const handle = await begin(claim)
      const { id } = await doubtOf(handle)
      await handle.cancel()
      assert.deepEqual([(await client.wait(handle)).unknown_outcomes, claim.refunds], [[id], 0])
      await client.undo(handle)
      await until(() => claim.refunds)
    })

    it('holds up a failure elsewhere, until another look settles it', async () => {
      const claim = newClaim()
      const paying = () => target.options({ undo: refund })({ claim: claim.claim })
      const handle = await start((ctx) => Promise.all([paying(), ctx.approve('Go on?')]))
      await doubtOf(handle)
      await node.reject(handle)
      const question = await node.outcome(handle)
      assert.equal(claim.refunds, 0)
      claim.find = () => ({ id: 'found' })
      await client.tryNow(question, question.step)
      assert.deepEqual([(await client.wait(handle)).status, claim.refunds], ['failed', 1])
    })

    it('is settled but not made again once its caller has given it up', async () => {
      for (const finding of [{ id: 'found' }, new NoEffect()]) {
        const bank = new EventEmitter()
        const claim = newClaim(
          () => finding,
          () => once(bank, 'answer').then(fail(new Error('500'))),
        )
        const handle = await start(async (ctx) => {
          await ctx.race([target.options({ retry })({ claim: claim.claim }), ctx.signal('deadline')])
          await ctx.run('go_on', () => bank.emit('answer'))
        })
        await until(() => claim.paid.length)
        await handle.signal('deadline')
        await handle.result()
        const isWarned = /abandoned_effect/.test(String(await warningsOf(client, handle)))
        assert.deepEqual([claim.paid.length, isWarned], [1, 'id' in finding])
      }
    })

    it('loses its answer if the test says so', async () => {
      const claim = newClaim(
        () => ({ id: 'found' }),
        () => ({ id: 'answered' }),
      )
      node.loseAnswer(target, { times: 2 })
      for (const id of ['found', 'found', 'answered']) assert.deepEqual(await (await begin(claim)).result(), { id })
      assert.equal(new Set(claim.paid).size, 3)
    })
  })
}

describe('the look-up of a step', () => {
  it('gets the recorded arguments by position, and returns what a step can', async () => {
    const lose = (...args: unknown[]): Promise<unknown[]> => Promise.reject(new Error(`${args.length} are lost`))
    const list = step('list', lose, { ignore: [1], reconcile: (...args) => [new Date(5), args.map(String)] })
    const found = await run(async () => {
      const [date, args] = await list(7, new EventEmitter(), 'a')
      return [date instanceof Date, args]
    })
    assert.deepEqual(found, [true, ['7', 'undefined', 'a']])
    for (const odd of [new Date(), { args: [1] }])
      await assert.rejects(
        run(() => list(odd)),
        /as JSON, which changes/,
      )
  })

  it('gets the same arguments as each attempt, although the step changes them', async () => {
    const sent: number[] = []
    const send = (order: { tries: number }): string => assert.fail(`500 for request ${sent.push(order.tries++)}`)
    const counting = step('counting', send, {
      retry,
      reconcile: ({ tries }) => (sent.length > 1 ? `found ${tries}` : new NoEffect()),
    })
    assert.deepEqual([await run(() => counting({ tries: 0 })), sent], ['found 0', [0, 0]])
  })

  it('says true for a step without a result, and needs no schema to find nothing', async () => {
    for (const [name, output] of Object.entries({ mail: undefined, post: z.void() })) {
      const findings: Finding<void>[] = [false, [], null, undefined, false, true]
      const mail = step(name, () => {}, { reconcile: () => findings.shift(), ...(output && { output }) })
      node.loseAnswer(mail)
      const handle = await start(() => mail())
      await client.tryNow(handle, (await node.outcome(handle)).step)
      await handle.result()
    }
  })

  it('decides although a call inside the step had no effect, or the step has misused Crane', async () => {
    const inner = step('inner', fail(new NoEffect()), { retry: 1 })
    for (const pay of [() => inner(), () => void current().sleep('1h')]) {
      const { claim, paid } = newClaim(() => ({ id: 'found' }), pay)
      assert.deepEqual([await run(() => targets.step({ claim })), paid.length], [{ id: 'found' }, 1])
    }
  })

  it('is refused where another worker could not find it', async () => {
    await assert.rejects(
      run(() => step('local', transfer, { reconcile })),
      /define it at the top of a module/,
    )
    assert.throws(() => step('pay', transfer, { reconcile: () => null }), /another look-up at .*reconcile\.test/)
    assert.throws(() => step('both', transfer, { reconcile, idempotent: true }), /leave out idempotent/)
    // @ts-expect-error -- it is a function or 'ask'
    assert.throws(() => step('flag', transfer, { reconcile: true }), /invalid reconcile true/)
    // @ts-expect-error -- a step with a result needs more than a yes
    step('exists', transfer, { reconcile: () => true })
  })
})

it('records an abandoned payment that ends together with the last step', async () => {
  const bank = new EventEmitter()
  const { claim, paid } = newClaim(undefined, () => once(bank, 'answer').then(() => ({ id: 'r' })))
  const handle = await start(async (ctx) => {
    await ctx.race([unguarded({ claim }), ctx.signal('deadline')])
    await ctx.run('go_on', () => bank.emit('answer'))
  })
  await until(() => paid.length)
  await handle.signal('deadline')
  await handle.result()
  const payment = (await handle.get()).execution_log.find(({ id }) => id === 'any.unguarded.1')
  assert.deepEqual(payment?.output, { id: 'r' })
  assert.match(String(await warningsOf(client, handle)), /^abandoned_effect/)
})

describe('a client', () => {
  it('lists questions about outcomes on request, and answers them in bulk', async () => {
    const handle = await start((ctx) => ctx.run('inline', fail(new Error('500')), { reconcile: 'ask' }))
    const question = await node.outcome(handle)
    assert.deepEqual(await client.waits({ outcomes: true }), [question])
    assert.deepEqual(
      (await client.list({ waitingFor: 'outcome' })).map(({ run_id }) => run_id),
      [handle.runId],
    )
    await assert.rejects(client.settle(question, question.step, 'assume'), /null if the call has no result/)
    await client.bulk('fail', { waiting_for: 'outcome' }, { expect: 1 })
    await assert.rejects(handle.result())
  })

  it('refuses on request to repeat a call that may have had its effect', async () => {
    const { claim, paid } = newClaim()
    const handle = await start(() => unguarded({ claim }))
    await assert.rejects(handle.result())
    assert.equal((await caught(client.retry(handle, { refuseUnknownOutcomes: true }))).status, 409)
    const filter = { status: 'failed', since: (await handle.get()).created_at } as const
    await client.wait(await client.bulk('retry', filter, { expect: 1, refuseUnknownOutcomes: true }))
    assert.deepEqual([(await client.wait(handle)).status, paid.length], ['failed', 1])
    await client.wait(await client.retry(handle))
    assert.deepEqual(paid, [paid[0], paid[0]])
    assert.match(String(await warningsOf(client, handle)), /^repeated_effect/)
  })
})

describe('a reference', () => {
  it('stays with its arguments if a node has lost the run, where keys change owners', async () => {
    const order = ['ada', 'bob']
    const own = new Worker({ log() {} })
    const tell = step('tell', (name: string) => ({ name, key: current().key, reference: current().reference }))
    const both = own.workflow('both', { run: () => Promise.all(order.map((name) => tell(name))) })

    async function onNewNode() {
      const fresh = await server({ workers: [own] })
      const told = await both
        .options({ key: 'same' })
        .run()
        .finally(() => fresh.close())
      return told.sort((one, other) => one.name.localeCompare(other.name))
    }

    const [ada, bob] = await onNewNode()
    order.reverse()
    assert.deepEqual(await onNewNode(), [
      { ...ada, key: bob!.key },
      { ...bob, key: ada!.key },
    ])
    assert.notEqual(ada!.reference, bob!.reference)
  })

  it('differs between equal calls, and changes after an undo', async () => {
    const { claim, paid } = newClaim(undefined, () => ({ id: 'r' }))
    const pay = () => targets.step.options({ undo: refund })({ claim })
    const handle = await start(async (ctx) => [await pay(), await pay(), await ctx.approve('Go on?')])
    await node.reject(handle)
    await client.retry(await client.wait(handle))
    await node.approve(handle)
    assert.match([...new Set(paid)].join(''), /^[0-9a-f]{128}$/)
  })
})

describe('a stub', () => {
  it('may have a look-up of its own', async () => {
    node.stub(targets.step, fail(new Error('500')), { reconcile: () => ({ id: 'step' }) })
    node.stub(targets.tool, fail(new Error('500')), { reconcile: () => ({ id: 'tool' }) })
    for (const [id, target] of Object.entries(targets)) assert.deepEqual(await run(() => target({ claim: -1 })), { id })
  })
})
