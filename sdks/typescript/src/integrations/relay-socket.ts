// A socket without a connection, which answers the one request of `node:http` that is written to it.

import { type ClientRequest, STATUS_CODES } from 'node:http'
import { Duplex } from 'node:stream'
import { Broken } from '../model-proxy/relay.js'

const LINE_END = '\r\n'
const FRAMING_HEADERS = ['connection', 'content-length', 'keep-alive', 'transfer-encoding']

/** A request as its client has written it. The names of its headers are in lower case. */
export interface Sent {
  headers: [string, string][]
  body: Buffer
}

/** A response whose head has arrived. */
export interface Answer {
  status: number
  headers: [string, string][]
  /** The next bytes of the body, or none at its end. */
  read(): Promise<Buffer>
}

/** Collects a request, and plays its answer as HTTP/1.1. Node's own parser then makes the client's response of that. */
export class RelaySocket extends Duplex {
  readonly connecting = false
  readonly #written: Buffer[] = []
  readonly #closed = new AbortController()
  #answer: Answer | undefined

  /** The signal that `ask` gets is aborted when the socket is closed. */
  constructor(request: ClientRequest, ask: (sent: Sent, signal: AbortSignal) => Promise<Answer>) {
    super()
    const begin = async () => {
      const answer = await ask(parse(Buffer.concat(this.#written.splice(0))), this.#closed.signal)
      this.#answer = answer
      this.push(headOf(answer))
    }
    request.once('finish', () => void (this.destroyed || begin().catch((error: Error) => this.destroy(error))))
    // A request that was aborted before it got its socket gives that back unused.
    this.once('free', () => this.destroy())
    if (request.getHeader('expect')) this.push(`HTTP/1.1 100 Continue${LINE_END}${LINE_END}`)
  }

  override _write(piece: Buffer, _: string, done: () => void): void {
    this.#written.push(piece)
    done()
  }

  override _read(): void {
    this.#answer?.read().then(
      (piece) => {
        this.push(Buffer.concat([Buffer.from(piece.length.toString(16) + LINE_END), piece, Buffer.from(LINE_END)]))
        if (!piece.length) this.push(null)
      },
      // Without its last chunk, a response fails as it does if its connection breaks.
      (error: Error) => (error instanceof Broken ? this.push(null) : this.destroy(error)),
    )
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#closed.abort(error ?? undefined)
    done(error)
  }

  // What clients set on a connection. How long a model may be silent is a setting of the node.
  setTimeout = (): this => this
  setNoDelay = (): this => this
  setKeepAlive = (): this => this
  ref = (): this => this
  unref = (): this => this
  address = (): object => ({})
}

function parse(bytes: Buffer): Sent {
  const end = bytes.indexOf(LINE_END + LINE_END)
  const lines = bytes.toString('latin1', 0, end).split(LINE_END).slice(1)
  const headers = lines.map((line): [string, string] => {
    const colon = line.indexOf(':')
    return [line.slice(0, colon).toLowerCase(), line.slice(colon + 1).trim()]
  })
  const body = bytes.subarray(end + 2 * LINE_END.length)
  const isChunked = headers.some(([name, value]) => name === 'transfer-encoding' && /chunked/i.test(value))
  return { headers, body: isChunked ? joinChunks(body) : body }
}

function joinChunks(bytes: Buffer): Buffer {
  const chunks: Buffer[] = []
  for (let at = 0; ;) {
    const start = bytes.indexOf(LINE_END, at) + LINE_END.length
    const size = parseInt(bytes.toString('latin1', at, start), 16)
    if (!size) return Buffer.concat(chunks)
    chunks.push(bytes.subarray(start, start + size))
    at = start + size + LINE_END.length
  }
}

function headOf({ status, headers }: Answer): Buffer {
  const own = headers.filter(([name]) => !FRAMING_HEADERS.includes(name)).map(([name, value]) => `${name}: ${value}`)
  const first = `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ''}`
  return Buffer.from(
    [first, ...own, 'transfer-encoding: chunked', 'connection: close', '', ''].join(LINE_END),
    'latin1',
  )
}
