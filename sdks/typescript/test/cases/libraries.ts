// The patches fit the newest version of each library, and one that is a year old. test/libraries runs this.

import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import { Duplex } from 'node:stream'
import { it } from 'node:test'
import { instrument, modelUrl, Transient } from 'crane-runtime'
import { caught, prepare } from '../flows.js'
import { startModel } from '../model.js'
import { watching } from '../warned.js'

const require = createRequire(`${process.env.LIBRARIES}/`)
const model = await startModel()
const pg = require('pg')
const { serve, run, start } = prepare()
const watch = watching((await serve({ config: model.config })).client, start)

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

type Post = (url: string, body: string) => Promise<string>

const ON_NODE_HTTP: Record<string, Post> = {
  axios: async (url, body) => (await require('axios').post(url, body, { proxy: false })).data,
  'node-fetch': async (url, body) => (await require('node-fetch').default(url, { method: 'POST', body })).text(),
  gaxios: async (url, body) =>
    (await require('gaxios').request({ url, method: 'POST', body, responseType: 'text', noProxy: [url] })).data,
}
for (const [name, post] of Object.entries(ON_NODE_HTTP)) {
  it(`records the requests of ${name}`, async () => {
    instrument()
    model.requests.length = 0
    const body = JSON.stringify({ model: 'm', stream: true, messages: [{ role: 'user', content: name }] })
    assert.match(String(await replayed(() => post(`${model.url}/chat/completions`, body))), /said .*DONE/s)
    assert.equal(model.requests.length, 1)
  })
}

const OWN_STACKS: Record<string, Post> = {
  async 'a dispatcher of its own'(url, body) {
    const { Agent, fetch } = require('undici')
    return (await fetch(url, { method: 'POST', body, dispatcher: new Agent() })).text()
  },
}
for (const [name, post] of Object.entries(OWN_STACKS)) {
  it(`gives a client with ${name} advice that works`, async () => {
    instrument()
    const body = JSON.stringify({ model: 'm', stream: true, messages: [{ role: 'user', content: 'hi' }] })
    const [, warning] = await watch(() => post(`${model.url}/chat/completions`, body))
    assert.match(String(warning), /^unrecorded_io: .*modelUrl\('openai'\)/)
    model.requests.length = 0
    const [text, ...warnings] = await watch(async (ctx) => {
      const text = await post(`${modelUrl('openai')}/chat/completions`, body)
      if (ctx.attempt === 1) throw new Transient('once more', { retryAfter: 1 })
      return text
    })
    assert.match(String(text), /said .*hi.*DONE/s)
    assert.deepEqual([warnings, model.requests.length], [[], 1])
  })
}

/** A connection whose server answers each message with "ready for a query". */
function stream(): Duplex {
  const socket: Duplex = new Duplex({
    read() {},
    write: (_, __, done) => void setImmediate(() => (socket.push('Z\0\0\0\x05I'), done())),
  })
  return Object.assign(socket, { setNoDelay() {}, ref() {}, connect: () => setImmediate(() => socket.emit('connect')) })
}

it('warns of the queries of pg between steps', async () => {
  const [pool, client] = [new pg.Pool({ stream, max: 1, idleTimeoutMillis: 0 }), new pg.Client({ stream })]
  await client.connect()
  for (const db of [pool, client]) {
    const query = async () => (await db.query('select cents from account')).rows
    const [rows, ...warnings] = await watch(query)
    assert.deepEqual(rows, [])
    assert.match(warnings.join('\n'), /^unrecorded_read: .* database at \S+libraries\.js:\d+, .* into a step$/)
    assert.deepEqual(await watch((ctx) => ctx.run('queries', () => Promise.all([query(), query()]))), [[[], []]])
  }
})
