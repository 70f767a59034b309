// Scores, and lists by score, plan and content.

import assert from 'node:assert/strict'
import { after, it } from 'node:test'
import type { RunFilter } from 'crane-runtime'
import { server } from 'crane-runtime/testing'

const node = await server()
const client = node.client()
after(() => node.close())

const plan = { name: 'reply', steps: [{ id: 'a', tool: 'echo' }] }
const ask = (question: string) => client.submit({ plan, input: { question }, wait: '30s' })
const found = async (filter: RunFilter) => (await client.list(filter)).map((run) => run.run_id)

it('scores a run and finds it', async () => {
  const [good, bad] = [await ask('prices'), await ask('refunds')]
  assert.equal((await client.score(good, 'helpful', true)).value, 1)
  const score = await client.score(bad, 'helpful', 0.25, { comment: 'too short' })
  assert.deepEqual([score.value, score.comment], [0.25, 'too short'])
  assert.deepEqual((await client.get(bad)).scores, { helpful: score })
  assert.deepEqual(await found({ score: 'helpful<0.5' }), [bad.run_id])
  assert.deepEqual(await found({ plan: 'reply', content: 'PRICES' }), [good.run_id])
})

it('refuses what is no score', async () => {
  const run = await ask('delays')
  await assert.rejects(client.score(run, 'a/b', 1), /invalid name/)
  await assert.rejects(client.score(run, 'a', NaN), /is NaN/)
  await assert.rejects(client.score(run, 'a', 1e300), /must be a number/)
})
