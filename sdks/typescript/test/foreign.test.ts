// What each HTTP path makes of a server that is not Crane, and how it sends credentials.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { it, type TestContext } from 'node:test'
import { inspect } from 'node:util'
import { Client, configure, CraneError, Worker } from 'crane-runtime'
import { caught } from './flows.js'

const HTML = 'content-type: text/html\r\n\r\n<p>\x1b[2J\x9b\x7fSign in'
const RESPONSES = {
  'a login page': `HTTP/1.1 200 OK\r\n${HTML}`,
  'a refusal': `HTTP/1.1 403 Forbidden\r\n${HTML}`,
  'a redirect': 'HTTP/1.1 302 Found\r\nlocation: /elsewhere\r\n\r\n',
  'an empty body': 'HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n',
  'a cut body': 'HTTP/1.1 200 OK\r\ncontent-length: 50\r\n\r\n{"run_id":',
  'a cut body without a length': 'HTTP/1.1 200 OK\r\n\r\n{"run_id":',
  'an upgrade': 'HTTP/1.1 101 Switching\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n',
  'another protocol': 'SSH-2.0-OpenSSH\r\n',
}
const clientOf = (server: string, token?: string) => new Client({ server, token, proxy: '', retryForMs: 0 })
const PATHS: Record<string, (server: string, t: TestContext) => Promise<unknown>> = {
  'a request': (server) => clientOf(server).get('a'),
  'a stream': (server, { signal }) => clientOf(server).events('a', { signal }).next(),
  'an upload': (server) => clientOf(server).upload(Buffer.from('a')),
  'a download': (server) =>
    clientOf(server)
      .download({ $file: { id: 'a', name: 'a', type: 'a', bytes: 1 } })
      .next(),
  // A worker logs what looks like an outage, and waits for its end.
  'a worker': (server, t) =>
    new Promise((_, reject) => {
      const worker = new Worker({ server, proxy: '', graceMs: 0, log: (line) => reject(new CraneError(line)) })
      worker.workflow('any', { run() {} })
      worker.serve().catch(reject)
      t.after(() => worker.stop())
    }),
}

/** Starts a server with one response. Its address has a password. */
async function serve(t: TestContext, response: string) {
  const requests: string[] = []
  const server = createServer((socket) =>
    socket.on('error', () => {}).once('data', (data) => (requests.push(String(data)), socket.end(response))),
  )
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => void server.close())
  return { requests, url: `http://ada:my%2Dsecret@127.0.0.1:${(server.address() as AddressInfo).port}` }
}

for (const [path, send] of Object.entries(PATHS)) {
  for (const [name, response] of Object.entries(RESPONSES)) {
    it(`${path} reports ${name}`, { timeout: 60_000 }, async (t) => {
      const { url, requests } = await serve(t, response)
      const error = await caught(send(url, t))
      assert.ok(error instanceof CraneError, inspect(error))
      assert.doesNotMatch(inspect(error), /secret|(?!\n)\p{Cc}/u)
      if (name === 'a redirect') assert.match(error.message, /redirects to \/elsewhere/)
      assert.ok(requests[0]!.includes(`Basic ${btoa('ada:my-secret')}`))
      assert.doesNotMatch(requests.join(), /secret|elsewhere/)
    })
  }
}

it('shows no password of an invalid address', () => {
  const passwords = ['secret/x', '1/secret', 'secret,x', '1#secret']
  const servers = ['ada:secret@localhost', ...passwords.map((one) => `http://ada:${one}@localhost`)]
  for (const server of [...servers, new URL('http://ada:secret@localhost') as never]) {
    assert.throws(() => configure({ server }), { message: /^invalid server (?!.*secret)/s })
  }
})

it('reads a token file as Windows saves it, and prefers the token to a password', async (t) => {
  const folder = mkdtempSync(`${tmpdir()}/crane-`)
  t.after(() => (delete process.env.CRANE_TOKEN_FILE, rmSync(folder, { recursive: true })))
  const { url, requests } = await serve(t, 'HTTP/1.1 200 OK\r\n\r\n{"run_id":"a"}')
  const saved = (encoding: BufferEncoding) => Buffer.from('\ufeffword\r\n', encoding)
  for (const [index, bytes] of [saved('utf8'), saved('utf16le'), saved('utf16le').swap16()].entries()) {
    writeFileSync((process.env.CRANE_TOKEN_FILE = `${folder}/${index}`), bytes)
    await clientOf(url).get('a')
    assert.deepEqual(requests[index]!.match(/authorization: .*/gi), ['authorization: Bearer word'])
  }
})
