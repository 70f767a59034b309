// Keys of threads and of concurrency that lack their expression.

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { Worker } from 'crane-runtime'
import { z } from 'zod'

for (const line of ['thread', 'concurrency']) {
  it(`warns if the key of ${line} spells a field, or misspells one in braces`, (test) => {
    const { mock } = test.mock.method(process, 'emitWarning', () => {})
    const slips = ['user', 'a/{user}', '{input.user}', 'input.user', '{usr}', 'claim-{usr}']
    for (const key of [...slips, '${input.user}', 'users', 'a/user', 'a{}']) {
      new Worker().workflow('chat', { input: z.object({ user: z.string() }), [line]: { key }, run() {} })
    }
    const named = mock.calls.map((call) => String(call.arguments[0]).split('"')[1])
    assert.deepEqual(named, slips)
  })
}
