// Definitions of transactions, and calls outside of workflows. sdks/tests/transactions has the tests on databases.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Database, transaction } from 'crane-runtime'

const database: Database<string> = {
  dialect: 'postgresql',
  transaction: (work) => work('db'),
  query: () => assert.fail('only a call in a workflow has a row'),
}

test('outside of a workflow, the function runs in a plain transaction', async () => {
  const book = transaction('book', database, (db, claim: number) => `${db} ${claim}`)
  assert.deepEqual([await book(7), book.name, book.length], ['db 7', 'book', 1])
})

test('a database that hides an error or does not await its work gives no result', async () => {
  const hides: Database<string> = { ...database, transaction: (work) => work('db').catch(() => {}) }
  await assert.rejects(transaction('hidden', hides, () => Promise.reject(new Error('no claim')))(), /no claim/)
  const hurries: Database<string> = { ...database, transaction: async () => {} }
  await assert.rejects(transaction('hurried', hurries, () => 1)(), /before its work/)
})

test('a wrong definition says what to do', () => {
  // @ts-expect-error A single client is no pool.
  assert.throws(() => transaction('book', { connect: async () => {} }, () => 1), /use a pg.Pool/)
  // @ts-expect-error A transaction may always be repeated.
  assert.throws(() => transaction('book', database, () => 1, { idempotent: false }), /idempotent/)
  assert.throws(() => transaction('book', database, () => 1, { maxConnections: 0 }), /maxConnections.*at least 1/)
})
