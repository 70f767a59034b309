// `model` of the testing kit. sdks/tests/frameworks/test_scripted_models.py has the providers' clients and the AI SDK.

import assert from 'node:assert/strict'
import { after, it } from 'node:test'
import { type Flow, instrument, type LlmOptions, llmStep, step } from 'crane-runtime'
import { Billed, type ModelAnswer, ProviderError, server, ToolCall } from 'crane-runtime/testing'
import { z } from 'zod'
import { caught, prepare } from './flows.js'
import { startModel } from './model.js'

const { worker, log, run, start, serve } = prepare()
const input = z.object({ order: z.string() })
const find = step('find', ({ order }: { order: string }) => `found ${order}`, { input })
const refund = step('refund', ({ order }: { order: string }) => `refunded ${order}`, { input, idempotent: false })
const count = worker.tool('orders.count', { input: z.object({}), run: () => 3 })
/** The official clients keep the `fetch` that they find when they are made. */
const keptFetch = fetch
const post = step('post', (url: string, isKept: boolean) => chat(url, isKept ? keptFetch : fetch))

/** Stands for the provider that the developer pays. */
const real = await startModel()
const KEY = (process.env.OPENAI_API_KEY = 'sk-of-the-developer')
process.env.OPENAI_BASE_URL = real.url
delete process.env.ANTHROPIC_API_KEY
const { node, client } = await serve({ replay: true })
after(() => assert.deepEqual(real.requests, []))

const ask = (options: LlmOptions = {}) => run((ctx) => ctx.llm('ask', { prompt: 'Hello?', ...options }))

async function chat(url: string, send = fetch): Promise<string> {
  const body = JSON.stringify({ model: 'any', messages: [{ role: 'user', content: 'Hello?' }] })
  const answer = await (await send(url, { method: 'POST', body })).json()
  return (answer as { choices: [{ message: { content: string } }] }).choices[0].message.content
}

it("uses the developer's settings and keys only until the first script", async () => {
  const paid = await startModel()
  const other = await server({ workers: [], config: `${paid.config}price = { input = 2, output = 0 }` })
  const submit = () => other.client().submit({ steps: [llmStep('a', { prompt: 'Hello?' })], wait: '60s' })
  try {
    assert.deepEqual((await submit()).result, { text: 'said Hello?' })
    const model = await other.model(new Billed('scripted', { inputTokens: 1_000 }))
    assert.deepEqual([process.env.OPENAI_API_KEY, process.env.ANTHROPIC_API_KEY], Array(2).fill('crane-adds-the-key'))
    const { result, spent } = await submit()
    assert.deepEqual([result, spent?.usd, model.requests[0]?.model], [{ text: 'scripted' }, 0.002, 'm'])
    // Nobody waits for this run in a way that throws, so `close` does.
    assert.equal((await submit()).status, 'failed')
  } finally {
    await assert.rejects(other.close(), /has 1 answer, and none is left/)
  }
  assert.deepEqual([process.env.OPENAI_API_KEY, process.env.ANTHROPIC_API_KEY], [KEY, undefined])
  assert.equal(paid.requests.length, 1)
  await assert.rejects(other.model('late'), /this server is closed/)
})

it('gives an agent each answer once, and shows the requests', async () => {
  const calls = [new ToolCall('find', { order: 'A-17' }), new ToolCall('refund', { order: 'A-17' })]
  const model = await node.model(['Let me see.', ...calls, new ToolCall('orders.count')], 'Done.', 'Bye.')
  assert.doesNotMatch(log.join(), /cannot reach/)
  const handle = await start(async (ctx) => [
    await ctx.agent('reply', { instructions: 'Be kind.', prompt: 'Refund A-17.', tools: [find, refund, count] }),
    await ctx.llm('close', { prompt: 'Say bye.', model: 'größer' }),
  ])
  await node.approve(handle)
  assert.deepEqual(await handle.result(), ['Done.', 'Bye.'])
  assert.deepEqual(
    model.requests.map((request) => request.model),
    ['scripted', 'scripted', 'größer'],
  )
  const { instructions, prompt, runId, step, tools, body, messages } = model.requests[1]!
  assert.deepEqual([instructions, prompt, runId, step], ['Be kind.', 'Refund A-17.', handle.runId, 'any.reply.1.2'])
  assert.deepEqual([tools.sort(), body.stream], [['find', 'orders__count', 'refund'], true])
  assert.deepEqual(messages.slice(1), [
    { role: 'assistant', text: 'Let me see.', calls: [...calls, new ToolCall('orders__count')] },
    ...['found A-17', 'refunded A-17', '3'].map((text) => ({ role: 'tool', text, calls: [] })),
  ])
})

it('takes values as structured output', async () => {
  await node.model({ team: 'a' }, [1, 2], { wrong: 1 }, '{"team": "b"}')
  const team = z.object({ team: z.string() })
  const typed = (output: z.ZodType) => run((ctx) => ctx.llm('ask', { prompt: 'Hello?', output }))
  const answers = [await typed(team), await typed(z.array(z.int())), await typed(team)]
  assert.deepEqual(answers, [{ team: 'a' }, [1, 2], { team: 'b' }])
})

it('lets only the last function answer several requests', async () => {
  await node.model(
    async ({ prompt }) => prompt.toUpperCase(),
    'fixed',
    ({ prompt }) => prompt.repeat(2),
  )
  const answers: string[] = []
  for (const prompt of 'abcd') answers.push(await ask({ prompt }))
  assert.deepEqual(answers, ['A', 'fixed', 'cc', 'dd'])
})

it('asks the next model after an error that is listed or thrown', async () => {
  const overloaded = () => Promise.reject(new ProviderError(529))
  const model = await node.model(new ProviderError(402), overloaded, 'from the third')
  assert.equal(await ask({ model: ['a', 'b', 'c'] }), 'from the third')
  assert.equal(model.requests.map((request) => request.model).join(''), 'abc')
})

it('keeps a budget in dollars', async () => {
  await node.model(new Billed('Done.', { inputTokens: 1_000, outputTokens: 500 }))
  const plan = { budget: { usd: 1 }, steps: [llmStep('a', { model: 'smart', prompt: 'Hello?' })] }
  const { spent } = await client.submit({ plan, wait: '60s' })
  assert.deepEqual([spent?.tokens, spent?.usd], [1_500, 0.0015])
})

it('fails the test at the end of the script, even if the program goes on', async () => {
  await node.model()
  const handle = await start((ctx) => ctx.llm('more', { prompt: 'A rate limit?', model: 'smart' }).catch(() => 'fine'))
  assert.equal(
    (await caught(handle.result())).message,
    `server.model has 0 answers, and none is left for the request of step any.more.1 in run ${handle.runId} ` +
      'to the model "smart", which ends with the user message "A rate limit?"',
  )
})

it('throws a failure of the script from the wait for a question', async () => {
  const mistake = new RangeError('not this prompt')
  const cases: [ModelAnswer, assert.AssertPredicate][] = [
    [() => Promise.reject(mistake), (error: unknown) => error === mistake],
    [() => undefined, /invalid answer undefined of the function of server.model to the request of step/],
    [new ToolCall('refnud'), /cannot call "refnud" in the request of step .*; it offers refund/],
  ]
  for (const [answer, expected] of cases) {
    await node.model(answer)
    const handle = await start((ctx) => ctx.agent('reply', { prompt: 'Refund.', tools: [refund] }))
    await assert.rejects(node.approve(handle), expected)
  }
})

it('refuses an invalid answer at once', async () => {
  const answers = [undefined, null, [new ToolCall('a'), 1], new Error('x'), Promise.resolve('x')]
  for (const answer of [...answers, new Billed(new ProviderError(), {})]) {
    await assert.rejects(node.model('fine', answer as never), /TypeError: invalid answer .* at place 2/s)
  }
  assert.throws(() => new ToolCall(refund as never), /invalid arguments of ToolCall/)
  assert.throws(() => new ProviderError(200), /invalid status 200/)
  assert.throws(() => new Billed('a', { input: 1 } as never), /invalid tokens of Billed/)
})

it('stops a request to a model if the program has not called instrument', async () => {
  await node.model('unused')
  for (const isKept of [false, true]) {
    const asking = run(() => post(`${real.url}/chat/completions`, isKept))
    await assert.rejects(asking, /has not let it pass; call instrument\(\)/)
  }
})

it('stops a request that the proxy does not serve', async () => {
  instrument()
  await node.model('unused')
  for (const path of ['/api/chat', '/interactions']) {
    const message = new RegExp(`request to 127.0.0.1:\\d+/v1${path}.*does not serve such a request`)
    await assert.rejects(() => run(() => chat(real.url + path)), message)
  }
})

it('gives a request that a crash has cut off its answer again', async () => {
  instrument()
  let restarted: Promise<void> | undefined
  const crash = async () => {
    await node.kill()
    restarted = node.start()
    return 'first'
  }
  const own = (ctx: Flow) => ctx.llm('ask', { prompt: 'Hello?' })
  for (const request of [own, () => chat(`${real.url}/elsewhere/chat/completions`)]) {
    const model = await node.model(crash, 'second')
    assert.deepEqual(await run(async (ctx) => [await request(ctx), await request(ctx)]), ['first', 'second'])
    assert.equal(model.requests.length, 2)
    await restarted
  }
})
