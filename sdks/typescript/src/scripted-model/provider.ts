// The HTTP server that a test's node asks in place of all providers, and the failures that it keeps for the test.

import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { CraneError } from '../errors.js'
import { type Json, read, type Wire } from './reading.js'
import type { Script } from './script.js'
import { respondAside } from './side-routes.js'
import { ProviderError } from './terms.js'
import { refusal, stream, whole } from './writing.js'

/** By the last word of the path. */
const WIRES: Record<string, Wire | undefined> = {
  completions: 'chat',
  responses: 'responses',
  messages: 'anthropic',
  generateContent: 'gemini',
  streamGenerateContent: 'gemini',
  interactions: 'interactions',
}

/** A status, and JSON or a stream. */
type Response = [status: number, content: object | string]

/** Answers from its `script` on loopback until it is closed. */
export class Provider {
  /** Where it listens. */
  readonly url: Promise<string>
  readonly #server = createServer((request, response) => void this.#serve(request, response))
  readonly #failures: unknown[] = []

  constructor(public script: Script) {
    const listening = once(this.#server.listen(0, '127.0.0.1').unref(), 'listening')
    this.url = listening.then(() => `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}/v1`)
  }

  /** Keeps an error for the test, since the program may catch what it gets in its place. */
  fail(error: unknown): void {
    this.#failures.push(error)
  }

  /** Throws the first error since the last call. The others are mostly its consequences. */
  throwFailure(): void {
    const failures = this.#failures.splice(0)
    if (failures.length) throw failures[0]
  }

  close(): void {
    this.#server.close()
    this.#server.closeAllConnections()
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    // The node may have been killed while it was sending.
    const data = await text(request).catch(() => undefined)
    if (data === undefined) return
    const [status, content] = await this.#respond(request, data)
    const isStream = typeof content === 'string'
    response.writeHead(status, {
      'content-type': isStream ? 'text/event-stream' : 'application/json',
      connection: 'close',
      // The clients of providers then try again at once, and not after seconds.
      ...(status >= 400 && { 'retry-after-ms': '1' }),
    })
    response.end(isStream ? content : JSON.stringify(content))
  }

  async #respond({ url = '', headers }: IncomingMessage, data: string): Promise<Response> {
    const [path = '', query = ''] = url.split('?')
    const [before = '', route = ''] = path.split(/[/:]/).slice(-2)
    const header = (name: string) => decodeURIComponent(String(headers[name] ?? ''))
    const wire = WIRES[route]
    try {
      const body = JSON.parse(data) as Json
      if (!wire) return [200, respondAside(route, body) ?? unknownRoute(path)]
      const model = header('x-crane-model') || (wire === 'gemini' ? before : String(body.model ?? ''))
      const asked = read(wire, model, body)
      Object.assign(asked.request, { runId: header('x-crane-run'), step: header('x-crane-step') })
      const reply = await this.script.respond(asked)
      if (reply instanceof ProviderError) return [reply.status, refusal(wire, reply.status, reply.message)]
      if (body.stream || query.includes('alt=sse')) return [200, stream(wire, model, reply)]
      return [200, route === 'streamGenerateContent' ? [whole(wire, model, reply)] : whole(wire, model, reply)]
    } catch (error) {
      this.fail(error)
      // The node reads words such as "rate limit" in an error, so the details go only to the test.
      return [400, refusal(wire, 400, 'server.model has no answer; the test throws the reason')]
    }
  }
}

function unknownRoute(path: string): never {
  throw new CraneError(`server.model cannot answer a request to ${path}; stub the step that makes it`)
}
