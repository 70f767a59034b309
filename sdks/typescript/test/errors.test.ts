// What a failed call reports about its cause and about its effect.

import assert from 'node:assert/strict'
import { execFile, execFileSync } from 'node:child_process'
import { once } from 'node:events'
import http from 'node:http'
import { type AddressInfo, connect, createServer } from 'node:net'
import { text } from 'node:stream/consumers'
import { after, describe, it } from 'node:test'
import { promisify } from 'node:util'
import { Permanent, Transient } from 'crane-runtime'
import { z } from 'zod'
import { start } from './calls.js'

const { client, perform, failure } = await start((worker) => {
  const typed = { input: z.object({ text: z.string().refine((text) => text !== 'refused') }), idempotent: false }
  const output = z.string().refine((text) => (text === 'throws' ? assert.fail('broken check') : false))
  worker.tool('typed', { ...typed, output, run: ({ text }) => text })
}, '[limits]\npayload_bytes = "2MiB"\nrequest_bytes = "128KiB"')

// What the service sends before it closes the connection, by path. For any other path it stays silent.
const RESPONSES: Record<string, string> = {
  '/nothing': '',
  '/head': 'HTTP/1.1 200 OK\r\ncontent-',
  '/chunk': 'HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n5\r\nab',
  '/short': 'HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 9\r\n\r\nab',
  '/garbled': 'HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n2\r\nab\r\nxyz\r\n',
}
const service = createServer((socket) => {
  socket.unref().on('error', () => {})
  socket.once('data', (request) => {
    const response = RESPONSES[String(request).split(' ')[1]!]
    if (response !== undefined) socket.end(response)
  })
})
await once(service.listen(0, '127.0.0.1'), 'listening')
after(() => void service.close())
const url = `http://127.0.0.1:${(service.address() as AddressInfo).port}`
// Nothing listens on the port from which a connection starts, and no other test gets it.
const holder = connect((service.address() as AddressInfo).port, '127.0.0.1').unref()
await once(holder, 'connect')
const closed = `http://127.0.0.1:${holder.localPort}`

function get(url: string, signal?: AbortSignal): Promise<string> {
  return new Promise((resolve, reject) => {
    http.get(url, { signal }, (response) => text(response).then(resolve, reject)).on('error', reject)
  })
}

function raise(error: unknown): never {
  throw error
}

describe('a call that has returned', () => {
  const results: Record<string, unknown> = {
    'cannot be written': 1n,
    'throws when it is written': { toJSON: () => raise(new Transient('later')) },
    'is too large for a request': 'x'.repeat(200_000),
    'is too large for the node': 'x'.repeat(3_000_000),
  }
  for (const [flaw, result] of Object.entries(results)) {
    it(`is undone, and repeated only on request, when its result ${flaw}`, async () => {
      const keys: string[] = []
      const charge = ({ key }: { key: string }) => (keys.push(key) > 1 ? 'paid' : result)
      const undone = await perform(() => result, { undo: { tool: 'echo', input: { refunded: true } } })
      assert.deepEqual(await client.output(undone, 'a:undo'), { refunded: true })
      const run = await perform(charge)
      assert.match(run.error ?? '', /the tool has returned an invalid output/)
      await assert.rejects(client.retry(run), { status: 409 })
      assert.equal((await client.wait(await client.retry(run, { repeat: ['a'] }))).result, 'paid')
      assert.deepEqual(keys, [keys[0], keys[0]])
    })
  }

  it('differs from one whose input is refused', async () => {
    for (const [text, kind] of Object.entries({
      a: 'outcome_unknown',
      throws: 'outcome_unknown',
      refused: 'permanent',
    })) {
      const run = await client.submit({ steps: [{ id: 'a', tool: 'typed', input: { text } }] })
      assert.equal((await failure(run)).kind, kind)
    }
  })
})

describe('the outcome', () => {
  const unknown: Record<string, () => unknown> = {
    'fetch times out': () => fetch(url, { signal: AbortSignal.timeout(20) }),
    'node:http times out': () => get(url, AbortSignal.timeout(20)),
    'execFile times out': () => promisify(execFile)('sleep', ['60'], { timeout: 20 }),
    'execFileSync times out': () => execFileSync('sleep', ['60'], { timeout: 20 }),
    'a child process is killed': () => promisify(execFile)('sh', ['-c', 'kill -9 $$']),
    'a child process writes too much': () => promisify(execFile)('yes', { maxBuffer: 10 }),
    'a library has its own class for timeouts': () => raise(new (class APIConnectionTimeoutError extends Error {})()),
  }
  for (const path of Object.keys(RESPONSES)) {
    unknown[`fetch gets ${path}`] = async () => (await fetch(url + path)).text()
    unknown[`node:http gets ${path}`] = () => get(url + path)
  }
  for (const [what, run] of Object.entries(unknown)) {
    it(`is unknown when ${what}`, async () => {
      const { kind, message } = await failure(await perform(run))
      assert.equal(kind, 'outcome_unknown', message)
    })
  }

  const known: Record<string, () => unknown> = {
    'fetch cannot connect': () => fetch(closed),
    'node:http cannot connect': () => get(closed),
    'a child process fails': () => promisify(execFile)('false'),
    'a program is missing': () => execFileSync('/missing'),
  }
  for (const [what, run] of Object.entries(known)) {
    it(`is known when ${what}`, async () => assert.equal((await failure(await perform(run))).kind, 'transient'))
  }
})

describe('the message', () => {
  it('has the chain of causes', async () => {
    assert.match(
      (await perform(() => fetch(closed))).error ?? '',
      /fetch failed; caused by Error: connect ECONNREFUSED/,
    )
    const cause = new RangeError('no funds', { cause: { code: 51 } })
    assert.deepEqual(await failure(await perform(() => raise(new Permanent('declined', { cause })))), {
      kind: 'permanent',
      message: 'declined; caused by RangeError: no funds; caused by { code: 51 }',
    })
  })

  it('has the last cause when the chain is long-winded and circular', async () => {
    const error = new Error('x'.repeat(10_000))
    error.cause = new Error('the reason', { cause: error })
    assert.match((await failure(await perform(() => raise(error)))).message, /x; caused by Error: the reason$/)
  })

  it('has the members of a group, which is permanent if they all are', async () => {
    for (const [kind, other] of Object.entries({ permanent: new Permanent('b'), transient: new Error('b') })) {
      const run = await perform(() => Promise.any([Promise.reject(new Permanent('a')), Promise.reject(other)]))
      const message = `AggregateError: All promises were rejected [Permanent: a; ${other.name}: b]`
      assert.deepEqual(await failure(run), { kind, message })
    }
  })
})
