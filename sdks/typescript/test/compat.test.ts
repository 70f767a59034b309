// The packed forms are literal here, because records, nodes and other SDKs have them in these words.

import assert from 'node:assert/strict'
import { it } from 'node:test'
import * as compat from '../dist/compat.js'
import { Ledger } from '../dist/protocol/ledger.js'
import { caused, type Failure, type Task } from '../dist/protocol/messages.js'

const INVALID = 'outcome unknown: the tool has returned an invalid output: NaN'
const failed = (message: string): compat.WireError => ({ kind: 'transient', message })

it('reads a phrase only with its kind', () => {
  for (const [kind, message, cause] of [
    ['outcome_unknown', 'outcome unknown: no reply', 'outcome_unknown'],
    ['disconnected', 'outcome unknown: no reply', 'outcome_unknown'],
    ['outcome_unknown', INVALID, 'invalid_output'],
    ['transient', 'no effect: declined', 'no_effect'],
    ['timeout', 'nobody answered within 3d, so the call was not made', 'expired'],
    ['transient', 'the bank says: no effect: declined', undefined],
    ['transient', 'no effect', undefined],
    ['transient', 'outcome unknown: no reply', undefined],
    ['permanent', INVALID, undefined],
    ['permanent', 'no effect: declined', undefined],
    ['permanent', 'nobody answered within 3d', undefined],
  ] as const) {
    assert.equal(compat.causeOf({ kind, message }), cause, `${kind} ${message}`)
  }
})

it('lets the member go before the message', () => {
  for (const [member, cause] of [
    ['no_effect', 'no_effect'],
    ['outcome_unknown', 'outcome_unknown'],
    ['invalid_output', 'invalid_output'],
    ['wait_expired', 'expired'],
    ['approval_expired', 'expired'],
    ['of_a_later_release', undefined],
  ] as const) {
    assert.equal(compat.causeOf({ ...failed('no effect: x'), cause: member }), cause, member)
  }
})

it('lets only the text of a recorded error pass its cause on', () => {
  const lost = 'outcome unknown: no reply'
  for (const message of [lost, `${lost} (order 5)`, lost.slice(0, 20)]) {
    assert.equal(compat.quotedCause(message, 'outcome_unknown', lost), 'outcome_unknown', message)
  }
  for (const message of [`order 5: ${lost}`, 'outcome unknown: my own words', 'outcome']) {
    assert.equal(compat.quotedCause(message, 'outcome_unknown', lost), undefined, message)
  }
  assert.equal(compat.quotedCause('timed out', 'outcome_unknown', 'timed out'), undefined)
  assert.equal(compat.quotedCause(INVALID, 'invalid_output', INVALID), 'invalid_output')
  assert.equal(compat.quotedCause(INVALID.slice(0, 20), 'invalid_output', INVALID), 'outcome_unknown')
})

it('keeps the cause of a refused result', () => {
  const cases: [Failure | undefined, kind: string, cause?: string, causeAtOlderNode?: string][] = [
    [undefined, 'permanent', 'invalid_output', 'invalid_output'],
    [caused('transient', 'no_effect', 'x'), 'transient', 'no_effect', 'no_effect'],
    [caused('permanent', 'invalid_output', 'x'), 'permanent', 'outcome_unknown', 'outcome_unknown'],
    [{ kind: 'permanent', message: 'outcome unknown: x' }, 'permanent', undefined, 'outcome_unknown'],
    [failed('x') as Failure, 'transient'],
  ]
  for (const isNew of [false, true]) {
    for (const [failure, kind, cause, causeAtOlderNode] of cases) {
      const ledger = new Ledger({}, 1)
      ledger.acknowledge(ledger.batch({}), { tasks: [{ task: 't', accepts: isNew ? ['cause'] : [] } as Task] })
      ledger.results.set('t', failure ? ledger.failed('t', failure) : '{"task":"t","output":1}')
      for (const reason of ['refused with others', 'refused alone']) ledger.isolate(ledger.batch({}), reason)
      const { error } = JSON.parse(ledger.results.get('t')!) as { error: compat.WireError }
      assert.deepEqual([error.kind, error.cause], [kind, isNew ? (cause ?? 'none') : undefined])
      assert.equal(compat.sentCause(failed(error.message)), isNew ? cause : causeAtOlderNode)
    }
  }
})

it('writes causes as phrases', () => {
  assert.equal(compat.messageWithCause('outcome_unknown', 'lost'), 'outcome unknown: lost')
  assert.equal(compat.messageWithCause('no_effect', 'busy'), 'no effect: busy')
  assert.equal(compat.messageWithCause(undefined, 'busy'), 'busy')
  assert.equal(compat.messageWithCause('invalid_output', 'NaN'), INVALID)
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
