// A test of agents_support.mts that needs no model.
// run: rm crane.toml
// run: node --test --test-reporter tap agents_support.test.mjs
// prints: # pass 1

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { server, ToolCall } from 'crane-runtime/testing'
import { support } from './agents_support.mjs'

test('looks the order up for its customer', async (t) => {
  const crane = await server({ replay: true })
  t.after(() => crane.close())
  const model = await crane.model(new ToolCall('find_order', { order: 7 }), 'It is coming.')
  assert.equal(await support.run({ customer: 'ada', question: 'Where is order 7?' }), 'It is coming.')
  assert.equal(model.requests[1]?.messages.at(-1)?.text, 'Order 7 of ada is on its way.')
})
