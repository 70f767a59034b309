// The packed forms are literal here, because records, nodes and other SDKs have them in these words.

import assert from 'node:assert/strict'
import { it } from 'node:test'
import * as compat from '../dist/compat.js'

const failed = (message: string): compat.WireError => ({ kind: 'transient', message })

it('reads the cause at the start of a message', () => {
  for (const [message, cause] of [
    ['outcome unknown: no reply', 'outcome_unknown'],
    ['outcome unknown: the tool has returned an invalid output: NaN', 'outcome_unknown'],
    ['no effect: declined', 'no_effect'],
    ['nobody answered within 3d, so the call was not made', 'expired'],
    ['the bank says: no effect: declined', undefined],
    ['no effect', undefined],
  ] as const) {
    assert.equal(compat.causeOf(failed(message)), cause, message)
  }
})

it('writes causes as phrases', () => {
  assert.equal(compat.messageWithCause('outcome_unknown', 'lost'), 'outcome unknown: lost')
  assert.equal(compat.messageWithCause('no_effect', 'busy'), 'no effect: busy')
  assert.equal(compat.messageWithCause(undefined, 'busy'), 'busy')
  assert.equal(compat.invalidOutputMessage('NaN'), 'outcome unknown: the tool has returned an invalid output: NaN')
  assert.equal(compat.escapedMessage('no effect: busy', 'Transient'), 'Transient: no effect: busy')
  assert.equal(compat.escapedMessage('busy', 'Transient'), 'busy')
})

it('recognizes refusals', () => {
  const detail = 'this Idempotency-Key belongs to another request'
  assert.ok(compat.isReusedKey({ status: 409, detail }))
  assert.ok(!compat.isReusedKey({ status: 400, detail }))
  assert.ok(compat.lacksOutage('unknown field `outage`, expected one of `strict`'))
  assert.equal(compat.unknownMember(new Error('unknown field `sources`'), ['reasoning', 'sources']), 'sources')
  assert.equal(compat.unknownDeclaredOption(new Error('unknown field `thread`')), 'thread')
  assert.equal(compat.unknownDeclaredOption(new Error('unknown field `approvers`')), undefined)
  assert.equal(compat.unknownCallOption(failed('options: unknown field `transaction`')), 'transaction')
  assert.ok(compat.expectsFlag(failed('options: invalid type: map, expected a boolean')))
})

it('knows a look-up as a task of a prefixed tool', () => {
  assert.equal(compat.lookUpTool('charge'), 'reconcile:charge')
  assert.ok(compat.isLookUp({ tool: 'reconcile:charge' }))
  assert.ok(!compat.isLookUp({ tool: 'reconcile' }))
  assert.equal(compat.lookedUpName({ tool: 'reconcile:charge' }), 'charge')
})

it('carries facts in values with reserved ids', () => {
  const facts = { repeats: 1 }
  assert.deepEqual(compat.startFacts({ id: ':start.a.1', value: facts }), { call: 'a.1', facts })
  assert.equal(compat.startFacts({ id: 'a.1' }), undefined)
  assert.equal(compat.passedWaits(['a.1']), '{"id":":passed","value":["a.1"]}')
  assert.deepEqual(compat.clockNote('b'), [':clock.b', true])
  assert.deepEqual(compat.cutOffNote(false), [':interrupted', false])
})
