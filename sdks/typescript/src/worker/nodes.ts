// The nodes that a worker knows, and the one that it uses now.

import { setTimeout as sleep } from 'node:timers/promises'
import { isRetryable, Unreachable } from '../errors.js'
import { backoff, Endpoint, type Request } from '../http.js'

/** The configured servers, followed by the nodes that responses name. */
export class Nodes {
  current: Endpoint
  #named: string[] = []
  #failures = 0

  constructor(
    readonly configured: Endpoint[],
    readonly log: (message: string) => void,
  ) {
    this.current = configured[0]!
  }

  /** Records a response, and the nodes that it names. */
  succeeded(named?: string[]): void {
    if (this.#failures > 1) this.log(`connected to ${this.current.url}`)
    this.#failures = 0
    if (named?.length) this.#named = named
  }

  /** Records a failure, moves to the next node if needed, and returns the milliseconds to pause. */
  failed(node: Endpoint, error: Error): number {
    if (node !== this.current) return 0
    const isTimeout = error instanceof Unreachable && error.code === 'ETIMEDOUT'
    // One closed connection is normal behind a proxy, where the other nodes may be out of reach.
    if (++this.#failures === 1 && !isTimeout) return 0
    if (this.#failures % 100 === 2) this.log(`${error.message} (trying again)`)
    // A token that was configured for TLS never travels without it.
    const scheme = this.configured.some(({ isTls }) => isTls) ? /^https:\/\// : /^https?:\/\//
    const named = this.#named.filter((url) => scheme.test(url) && URL.canParse(url))
    const configured = this.configured.map(({ url }) => url)
    const urls = [...new Set([...configured, ...named.map((url) => url.replace(/\/+$/, ''))])]
    const server = urls[(urls.indexOf(node.url) + 1) % urls.length]!
    if (server !== node.url) {
      this.current = new Endpoint(server, node.token, node.proxy)
      // This ends the open question, so that it moves as well.
      node.close()
    }
    return backoff(Math.floor(this.#failures / urls.length))
  }

  /** Repeats a request until it succeeds, is refused or is abandoned, and returns the response's body. */
  async request(request: Request, isAbandoned = () => false): Promise<string> {
    for (let failures = 1; ; failures++) {
      const node = this.current
      try {
        return (await node.request(request)).body
      } catch (error) {
        if (!isRetryable(error) || isAbandoned()) throw error
        await sleep(Math.max(this.failed(node, error), backoff(failures)))
      }
    }
  }
}
