// `instrument` with `node:http` and `node:https`. cases/libraries.ts has the clients that are built on them.

import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { once } from 'node:events'
import http, { type ClientRequest, type IncomingMessage, request, type RequestOptions } from 'node:http'
import https from 'node:https'
import { type AddressInfo, Socket } from 'node:net'
import { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { after, beforeEach, it } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { gzipSync } from 'node:zlib'
import { current, type Flow, instrument, step, Transient } from 'crane-runtime'
import { caught, prepare } from './flows.js'
import { startModel } from './model.js'
import { watching } from './warned.js'

const INTERACTION = { id: 'i1', status: 'completed', steps: [], usage: { total_input_tokens: 7, total_tokens: 10 } }

instrument()
const model = await startModel()
/** What the server has got that stands for Gemini and for other services. */
const received: { path?: string; key?: unknown; body: string }[] = []
const service = http.createServer(async (asked, response) => {
  received.push({ path: asked.url, key: asked.headers['x-goog-api-key'], body: await text(asked) })
  response.end(JSON.stringify(INTERACTION))
})
await once(service.listen(0, '127.0.0.1'), 'listening')
after(() => service.close().closeAllConnections())
const other = `http://127.0.0.1:${(service.address() as AddressInfo).port}`
const secure = `${other.replace('http', 'https')}/v1`
const config = `${model.config}
  [models.secure]
  wire = "openai"
  url = "${secure}"
  model = "secure"
  [models.gemini]
  wire = "gemini"
  url = "${other}/v1beta"
  model = "*"
  [models.vertex]
  wire = "gemini"
  url = "${other}/v1/projects/p/locations/l/publishers/google"
  model = "*"`
const { serve, run, start } = prepare()
const { client } = await serve({ config })
const watch = watching(client, start)
const CHAT = `${model.url}/chat/completions`

beforeEach(() => {
  model.requests.length = received.length = 0
  model.midway = () => {}
})

function question(prompt: string): string {
  return JSON.stringify({ model: 'm', stream: true, messages: [{ role: 'user', content: prompt }] })
}

async function responseOf(sent: ClientRequest): Promise<IncomingMessage> {
  return ((await once(sent, 'response')) as [IncomingMessage])[0]
}

async function post(url: string, body: string, options: RequestOptions = {}): Promise<string> {
  const send = url.startsWith('https') ? https.request : request
  return text(await responseOf(send(url, { method: 'POST', ...options }).end(body)))
}

function said(stream: string): string {
  return [...stream.matchAll(/"content":"(.*?)"/g)].map(([, content]) => content).join('')
}

/** Makes a function fail once after its work, so that it is replayed. */
function twice<T>(fn: () => Promise<T>): (ctx: Flow) => Promise<T> {
  return async (ctx) => {
    const result = await fn()
    if (ctx.attempt === 1) throw new Transient('once more', { retryAfter: 1 })
    return result
  }
}

it('answers a request from the record, however it is written', async () => {
  const long = 'é'.repeat(40_000)
  const written = async (write: (sent: ClientRequest) => unknown, options: RequestOptions = {}) => {
    const sent = request(CHAT, { method: 'POST', ...options })
    write(sent)
    return text(await responseOf(sent))
  }
  const nested = step('nested', async () => {
    const answer = await post(CHAT, question('nested'))
    return current().attempt > 1 ? answer : assert.fail(answer)
  })
  const [answers, ...warnings] = await watch(
    twice(async () => {
      const streams = [
        await post(CHAT, question('whole'), { headers: { authorization: 'own' }, agent: false }),
        await post(`${secure}/chat/completions`, question('secure')),
        await post(other, question('forwarded'), { path: CHAT }),
        await written((sent) => Readable.from(question(long).match(/.{1,9000}/g)!).pipe(sent)),
        await written((sent) => sent.setTimeout(60_000).once('socket', () => sent.end(question('late')))),
        await written((sent) => sent.once('continue', () => sent.end(question('asked'))), {
          headers: { expect: '100-continue' },
        }),
        await nested.options({ retry: { initial: 1 } })(),
      ]
      return streams.map((stream) => said(stream).replace(long, 'long'))
    }),
  )
  const prompts = ['whole', 'secure', 'forwarded', 'long', 'late', 'asked', 'nested']
  assert.deepEqual([answers, warnings], [prompts.map((prompt) => `said ${prompt}`), []])
  assert.deepEqual(
    model.requests.map(({ authorization }) => authorization),
    prompts.map(() => undefined),
  )
})

it('passes a stream on as it comes, in the context of its request', async () => {
  const storage = new AsyncLocalStorage<string>()
  const seen = await run(() =>
    storage.run('own', async () => {
      let goOn: (value: unknown) => void
      const begun = new Promise((resolve) => (goOn = resolve))
      model.midway = () => begun
      const contexts = new Set<unknown>()
      const response = await responseOf(request(CHAT, { method: 'POST' }).end(question('hi')))
      response.on('data', () => goOn(contexts.add(`${storage.getStore()} ${current().attempt}`)))
      await once(response, 'end')
      return [response.statusCode, response.headers['content-type'], ...contexts]
    }),
  )
  assert.deepEqual(seen, [200, 'text/event-stream', 'own 1'])
})

it('keeps nothing of the context of a request', async () => {
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc') as () => void
  const storage = new AsyncLocalStorage<object>()
  const values: WeakRef<object>[] = []
  await run(() => {
    const value = {}
    values.push(new WeakRef(value))
    return storage.run(value, () => post(CHAT, question('hi')))
  })
  // Idle connections would let go of it after some seconds, so there are only a few rounds.
  for (let round = 0; round < 20 && values[0]!.deref(); round++) {
    await nextTurn()
    collect()
    await nextTurn()
  }
  assert.equal(values[0]!.deref(), undefined)
})

it('fails at a broken stream and at an abort as it does without Crane', async () => {
  const failures = async () => {
    const broken = await caught(post(CHAT, question('break')))
    const [early, late] = [new AbortController(), new AbortController()]
    const unsent = caught(post(CHAT, question('early'), { signal: early.signal }))
    early.abort()
    const codes = [broken.code, (await unsent).code]
    model.midway = () => once(late.signal, 'abort')
    const response = await responseOf(
      request(CHAT, { method: 'POST', signal: late.signal })
        .on('error', () => {})
        .end(question('late')),
    )
    const cut = caught(text(response))
    late.abort()
    model.midway = () => {}
    return [...codes, (await cut).code]
  }
  assert.deepEqual(await run(failures), await failures())
})

it('leaves other requests to their agent', async () => {
  const agent = new http.Agent({ keepAlive: true })
  const survey = async () => {
    const sent = request(`${other}/survey/responses`, { method: 'POST', agent })
    const [socket] = (await once(sent, 'socket')) as [Socket]
    const answer = await text(await responseOf(sent.end('{"model": "estate"}')))
    return [socket instanceof Socket, answer === JSON.stringify(INTERACTION), current().attempt]
  }
  assert.deepEqual(await watch(() => step('survey', survey)()), [[true, true, 1]])
  assert.deepEqual(received, [{ path: '/survey/responses', key: undefined, body: '{"model": "estate"}' }])
  agent.destroy()
  const [, ...warnings] = await watch(() => post(`${other}/unlisted/chat/completions`, question('hi')))
  assert.match(warnings.join('\n'), /^unrecorded_io: .*node-http\.test\.js.* add its provider to \[models\][^\n]*$/)
})

for (const [name, send] of Object.entries({
  'node:http': (url: string, body: string) => post(url, body, { headers: { 'x-goog-api-key': 'own' } }),
  fetch: async (url: string, body: string) =>
    (await fetch(url, { method: 'POST', body, headers: { 'x-goog-api-key': 'own' } })).text(),
})) {
  it(`records the interactions of ${name} with a model, and leaves those with an agent alone`, async () => {
    const paths = ['/v1beta/interactions', '/v1beta1/projects/p/locations/l/interactions']
    const handle = await start(
      twice(async () => {
        for (const path of paths) await send(other + path, '{"model":"g","input":"hi"}')
        return step('research', () => send(other + paths[0], '{"agent":"research","input":"hi"}'))()
      }),
    )
    const { result, spent, warnings } = await client.wait(handle)
    assert.deepEqual([result, spent?.tokens, warnings ?? []], [JSON.stringify(INTERACTION), 20, []])
    assert.deepEqual(
      received.map(({ path, key }) => `${path} ${key}`),
      [`${paths[0]} undefined`, `${paths[1]} undefined`, `${paths[0]} own`],
    )
  })

  it(`advises a step for the protocols that the proxy does not speak, with ${name}`, async () => {
    for (const path of ['/model/claude/converse', '/publishers/anthropic/models/claude:rawPredict']) {
      const ask = () => send(other + path, question('hi'))
      const [, ...warnings] = await watch(ask)
      assert.match(warnings.join('\n'), /^[^\n]*make (the|each) call in a step[^\n]*$/)
      assert.doesNotMatch(warnings.join(), /modelUrl/)
      received.length = 0
      assert.deepEqual([await watch(twice(step('ask', ask))), received.length], [[JSON.stringify(INTERACTION)], 1])
    }
  })
}

it('lets a compressed request pass, with a warning', async () => {
  const url = `${other}/v1beta/models/g:generateContent`
  const options = { method: 'POST', headers: { 'Content-Encoding': 'gzip' } }
  const body = gzipSync('{"contents": []}')
  const senders = [
    async () => (await responseOf(request(url, options).end(body))).resume().statusCode,
    async () => (await fetch(url, { ...options, body })).status,
  ]
  for (const send of senders) {
    const [status, ...warnings] = await watch(send)
    assert.equal(status, 200)
    assert.match(warnings.join('\n'), /^unrecorded_tools: .*g:generateContent[^\n]*$/)
  }
})

it('advises HTTP for a WebSocket to a model', async () => {
  const headers = { connection: 'upgrade', upgrade: 'websocket' }
  const [, warning] = await watch(async () => text(await responseOf(http.get(`${other}/v1/responses`, { headers }))))
  assert.match(String(warning), /cannot record WebSockets, so use the client's HTTP transport/)
})
