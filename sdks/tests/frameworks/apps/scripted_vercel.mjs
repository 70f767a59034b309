// A user's tests of the AI SDK with `model`. The argument is the address of the provider, which must get no request.

import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { createOpenAI } from '@ai-sdk/openai'
import { embed, generateText, Output, stepCountIs, streamText, tool } from 'ai'
import { instrument, step, workflow } from 'crane-runtime'
import { ProviderError, server, ToolCall } from 'crane-runtime/testing'
import { z } from 'zod'

instrument()
const openai = createOpenAI({ baseURL: process.argv[2] })
const find = tool({
  inputSchema: z.object({ order: z.string() }),
  execute: step('find', ({ order }) => `found ${order}`),
})
let program
const flow = workflow('flow', { input: z.object({}), run: () => program() })
const run = (given) => ((program = given), flow.run({}))
const crane = await server({ replay: true })
after(() => crane.close())

for (const wire of ['chat', 'responses']) {
  const model = openai[wire]('any-model')

  for (const ask of [generateText, streamText]) {
    test(`${ask.name} on ${wire} tries again, calls two tools, and answers`, async () => {
      const calls = ['A', 'B'].map((order) => new ToolCall('find', { order }))
      const script = await crane.model(new ProviderError(500), calls, 'Both are found.')
      const options = { model, system: 'Be kind.', prompt: 'Find them.', tools: { find }, stopWhen: stepCountIs(5) }
      assert.equal(await run(async () => (await ask(options)).text), 'Both are found.')
      assert.equal(script.requests.length, 3)
      const { instructions, prompt, tools, messages } = script.requests[2]
      assert.deepEqual([instructions, prompt, tools, messages[1].calls], ['Be kind.', 'Find them.', ['find'], calls])
      assert.deepEqual(
        messages.slice(2).map(({ text }) => text),
        ['found A', 'found B'],
      )
    })
  }

  test(`structured output on ${wire}`, async () => {
    await crane.model({ team: 'billing' })
    const output = Output.object({ schema: z.object({ team: z.string() }) })
    const sorted = await run(async () => (await generateText({ model, prompt: 'Sort it.', output })).output)
    assert.deepEqual(sorted, { team: 'billing' })
  })
}

test('an embedding takes no answer', async () => {
  const script = await crane.model()
  const vector = await run(async () => (await embed({ model: openai.embedding('any'), value: 'teapot' })).embedding)
  assert.deepEqual([vector.length, script.requests], [1536, []])
})
