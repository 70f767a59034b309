// Reads one response of HTTP/1.1 from the bytes of its connection.

const HEAD_BYTES = 64 * 1024

/** What comes next: a head, content, the size of a chunk, the line end behind a chunk, or a line of the trailer. */
type Part = 'head' | 'content' | 'size' | 'gap' | 'trailer'

/** A response on its way in. */
export class Reader {
  status = 0
  readonly headers: Record<string, string> = {}
  /** Whether the connection can take another request afterwards. */
  isReusable = false
  #next: Part | undefined = 'head'
  #isChunked = false
  /** The bytes that the content or the chunk still lacks. */
  #left = 0
  /** The beginning of a head or a line. */
  #begun: Buffer | undefined
  readonly #pieces: Buffer[] = []

  get body(): string {
    return (this.#pieces.length === 1 ? this.#pieces[0]! : Buffer.concat(this.#pieces)).toString()
  }

  /** Whether the body ends with the connection, since it has no length. */
  get endsAtClose(): boolean {
    return this.#left === Infinity
  }

  /** Takes the next bytes, and returns whether the response is complete. Throws if they are not HTTP. */
  read(bytes: Buffer): boolean {
    if (this.#begun) bytes = Buffer.concat([this.#begun, bytes])
    this.#begun = undefined
    let at = 0
    while (this.#next && at < bytes.length) {
      if (this.#next === 'content') {
        const piece = bytes.subarray(at, at + this.#left)
        this.#pieces.push(piece)
        at += piece.length
        if (!(this.#left -= piece.length)) this.#next = this.#isChunked ? 'gap' : undefined
        continue
      }
      const mark = this.#next === 'head' ? '\r\n\r\n' : '\r\n'
      const end = bytes.indexOf(mark, at, 'latin1')
      if (end < 0) return this.#keep(bytes.subarray(at))
      const text = bytes.toString('latin1', at, end)
      this.#next = this.#next === 'head' ? this.#readHead(text) : this.#readLine(text)
      at = end + mark.length
    }
    if (at < bytes.length) this.isReusable = false
    return !this.#next
  }

  #keep(begun: Buffer): false {
    if (begun.length > HEAD_BYTES) throw invalid('a head or a line is too long')
    if (this.#next === 'head' && !'HTTP/'.startsWith(begun.toString('latin1', 0, 5))) throw invalid('it is not HTTP')
    this.#begun = begun
    return false
  }

  #readHead(head: string): Part | undefined {
    const lines = head.split('\r\n')
    if (!/^HTTP\/1\.[01] \d{3}( |$)/.test(lines[0]!)) throw invalid('it is not HTTP')
    this.status = Number(head.slice(9, 12))
    if (this.status < 200) return 'head'
    const { headers } = this
    for (let index = 1; index < lines.length; index++) {
      const line = lines[index]!
      const colon = line.indexOf(':')
      if (colon < 1) throw invalid('a header has no name')
      const name = line.slice(0, colon).toLowerCase()
      const value = line.slice(colon + 1).trim()
      headers[name] = Object.hasOwn(headers, name) ? `${headers[name]}, ${value}` : value
    }
    this.isReusable = head[7] === '1' && !/close/i.test(headers.connection ?? '')
    if (this.status === 204 || this.status === 304) return undefined
    this.#isChunked = /chunked$/i.test(headers['transfer-encoding'] ?? '')
    if (this.#isChunked) return 'size'
    const length = headers['content-length']
    if (length !== undefined && !/^\d{1,15}$/.test(length)) throw invalid('its length is not a number')
    this.#left = Number(length ?? Infinity)
    return this.#left ? 'content' : undefined
  }

  #readLine(line: string): Part | undefined {
    if (this.#next === 'trailer') return line ? 'trailer' : undefined
    if (this.#next === 'gap' && !line) return 'size'
    if (this.#next === 'gap' || !/^[\da-f]{1,12}[ \t]*(;|$)/i.test(line)) throw invalid('a chunk has a wrong size')
    this.#left = parseInt(line, 16)
    return this.#left ? 'content' : 'trailer'
  }
}

// Its code begins like those of Node's own parser, by which an unknown outcome is recognized.
function invalid(reason: string): Error {
  return Object.assign(new Error(`invalid response: ${reason}`), { code: 'HPE_INVALID' })
}
