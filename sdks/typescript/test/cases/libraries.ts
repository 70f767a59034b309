// The patches fit the newest version of each library, and one that is a year old. test/libraries runs this.

import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import { it } from 'node:test'
import { instrument, Transient } from 'crane-runtime'
import { caught, prepare } from '../flows.js'
import { startModel } from '../model.js'

const require = createRequire(`${process.env.LIBRARIES}/`)
const model = await startModel()
const { serve, run } = prepare()
await serve({ config: model.config })

/** Returns what a function gets in the replay of its workflow. */
function replayed(fn: () => Promise<unknown>): Promise<unknown> {
  return run(async (ctx) => {
    const result = await fn()
    if (ctx.attempt === 1) throw new Transient('once more', { retryAfter: 1 })
    return result
  })
}

for (const name of ['undici-old', 'undici', 'undici-old composed', 'undici composed']) {
  it(`records the requests of ${name}`, async () => {
    const undici = require(name.split(' ')[0]!)
    const agent = new undici.Agent()
    undici.setGlobalDispatcher(name.endsWith('composed') ? agent.compose(undici.interceptors.retry()) : agent)
    instrument()
    const url = `${model.url}/chat/completions`
    const body = JSON.stringify({ model: 'm', stream: true, messages: [{ role: 'user', content: name }] })
    const init = { method: 'POST', body }
    for (const ask of [
      async () => (await undici.fetch(url, init)).text(),
      async () => (await undici.request(url, init)).body.text(),
    ]) {
      model.requests.length = 0
      for (const text of [await replayed(ask), await ask()]) assert.match(text, /said .*undici.*DONE/s)
      assert.equal(model.requests.length, 2)
    }
    const stop = new AbortController()
    model.midway = () => stop.abort()
    const aborted = async () => (await undici.fetch(url, { ...init, signal: stop.signal })).text()
    assert.equal(await run(async () => (await caught(aborted())).name), 'AbortError')
  })
}

for (const name of ['mcp-old/client/index.js', '@modelcontextprotocol/client']) {
  it(`records the calls of ${name}`, async () => {
    const { Client } = require(name)
    const { McpServer } = require('mcp-old/server/mcp.js')
    const [near, far] = require('mcp-old/inMemory.js').InMemoryTransport.createLinkedPair()
    const [server, client] = [McpServer, Client].map((Peer) => new Peer({ name: 'shop', version: '1' }))
    let calls = 0
    server.registerTool('pay', {}, () => ({ content: [{ type: 'text', text: `call ${++calls}` }] }))
    await Promise.all([server.connect(far), client.connect(near)])
    instrument({ mcp: Client })
    const pay = async () => (await client.callTool({ name: 'pay', arguments: {} })).content[0].text
    assert.deepEqual([await replayed(pay), await pay()], ['call 1', 'call 2'])
  })
}
