// The client with an agent, whose model is a script.

import assert from 'node:assert/strict'
import { EventEmitter, once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { after, describe, it } from 'node:test'
import type { Delta } from 'crane-runtime'
import { server } from 'crane-runtime/testing'

const reader = new EventEmitter()
const model = createServer(async (request, response) => {
  const send = (delta: object, finish_reason?: string) =>
    response.write(`data: ${JSON.stringify({ choices: [{ index: 0, delta, finish_reason }] })}\n\n`)
  response.setHeader('content-type', 'text/event-stream')
  if ((await text(request)).includes('tool_call_id')) {
    send({ content: '😀 ' })
    await once(reader, 'text')
    send({ content: 'done' }, 'stop')
  } else send({ tool_calls: [{ index: 0, id: 'c', function: { name: 'echo', arguments: '{"n":1}' } }] }, 'tool_calls')
  response.end('data: [DONE]\n\n')
})
await once(model.listen(0, '127.0.0.1'), 'listening')
const url = `http://127.0.0.1:${(model.address() as AddressInfo).port}/v1`
const node = await server({ config: `[models.m]\nwire = "openai"\nurl = "${url}"\nmodel = "m"` })
const client = node.client()

describe('a client', () => {
  after(() => node.close().then(() => model.close()))

  it('follows an agent that is approved and given more budget', async () => {
    const input = { model: 'm', prompt: 'Echo.', tools: [{ name: 'echo', approve: 'always' }] }
    const run = await client.submit({
      plan: { budget: { model_calls: 1 }, steps: [{ id: 'a', tool: 'agent', input }] },
    })
    for await (const { type, step } of client.events(run)) {
      if (type === 'step_waiting' && step) await client.approve(run, step, { input: { n: 2 } })
    }
    await client.retry(run, { budget: { model_calls: 1 } })
    const pieces: string[] = []
    const onText = (delta: Delta) => reader.emit('text', pieces.push(`${delta.from}:${delta.text}`))
    for await (const event of client.events(run, { onText })) assert.notEqual(event.type, 'step_delta')
    assert.deepEqual(pieces, ['0:😀 ', '2:done'])
    const [, , result, answer] = await client.messages(run, 'a')
    assert.match(result?.text ?? '', /"n":2/)
    assert.equal(answer?.text, '😀 done')
  })

  it('gets a plan that can be submitted', async () => {
    assert.equal((await client.submit({ plan: await client.plan('calculate 2 + 3'), wait: '60s' })).result, 5)
  })
})
