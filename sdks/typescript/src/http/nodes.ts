// The nodes that a worker knows, and the one that it uses now.

import { setTimeout as sleep } from 'node:timers/promises'
import { isRetryable, Unreachable } from '../errors.js'
import { detached } from '../support/detached.js'
import { backoff, Endpoint, type Request } from './endpoint.js'
import { askCrane, isOutage } from './outages.js'

// In an outage of its store, a node answers some requests and fails others.
const WARNING_MS = 30_000
const PROBE_MS = 3_000
const PROBE_WAIT_MS = 1_000
const PROBE_VALID_MS = 2_000

/** The URLs of the nodes that a testing kit restarts for its own reasons. Their absence is worth no warning. */
export const restartedByKit = new Set<string>()

/** Finds out whether an advertised address takes this worker. It may be behind a firewall, or lack its token. */
class Probe {
  hasSucceeded = false
  validUntil = Infinity
  /** Resolves at its end, or when it is no longer worth waiting for. */
  readonly awaited: Promise<unknown>

  constructor(node: Endpoint) {
    const ended = node.request({ method: 'POST', path: '/work', body: '{}', timeoutMs: PROBE_MS }).then(
      () => ([this.hasSucceeded, this.validUntil] = [true, performance.now() + PROBE_VALID_MS]),
      () => (this.validUntil = 0),
    )
    this.awaited = Promise.race([ended, sleep(PROBE_WAIT_MS, undefined, { ref: false })])
  }
}

/** The configured servers, followed by the nodes that responses name. */
export class Nodes {
  current: Endpoint
  #known: Endpoint[]
  readonly #probes = new WeakMap<Endpoint, Probe>()
  #failures = 0
  #warnedAt = -Infinity
  #isLoggedAway = false

  constructor(
    readonly configured: Endpoint[],
    readonly log: (message: string) => void,
    /** Until then, a foreign refusal more likely means a wrong address than an outage. */
    public hasServed = false,
  ) {
    this.current = configured[0]!
    this.#known = configured
  }

  /** Whether this is one of the configured servers. */
  isFor(url: string): boolean {
    return this.configured.some((node) => node.url === url)
  }

  /** Closes all connections. */
  close(): void {
    for (const node of [this.current, ...this.#known]) node.close()
  }

  /** Records a response. */
  succeeded(node: Endpoint): void {
    if (node !== this.current) return
    if (this.#isLoggedAway) this.log(`connected to ${node.url}`)
    this.#failures = 0
    this.#isLoggedAway = false
  }

  /** Records the nodes that a response names. */
  learn(named: string[]): void {
    if (!named.length) return
    // A token that was configured for TLS never travels without it.
    const scheme = this.configured.some(({ isTls }) => isTls) ? /^https:\/\// : /^https?:\/\//
    const usable = named.filter((url) => scheme.test(url) && URL.canParse(url)).map((url) => url.replace(/\/+$/, ''))
    const [{ token, proxy }, earlier] = [this.current, [this.current, ...this.#known]]
    this.#known = [...new Set([...this.configured.map(({ url }) => url), ...usable])].map(
      (url) => earlier.find((node) => node.url === url) ?? new Endpoint(url, token, proxy),
    )
  }

  /** Records a failure, moves to the next node if needed, and returns the milliseconds to pause. */
  async failed(node: Endpoint, error: Error): Promise<number> {
    if (node !== this.current) return 0
    const isTimeout = error instanceof Unreachable && error.code === 'ETIMEDOUT'
    // One closed connection is normal behind a proxy, where the other nodes may be out of reach.
    if (++this.#failures === 1 && !isTimeout) return 0
    if (this.#failures > 1 && performance.now() > this.#warnedAt + WARNING_MS) {
      this.#warnedAt = performance.now()
      this.#isLoggedAway = true
      this.log(`${error.message} (trying again)`)
    }
    const following = await this.following(node)
    if (node === this.current && node !== following) {
      this.current = following
      // This ends the open question, so that it moves as well.
      node.close()
    }
    return backoff(Math.floor(this.#failures / this.#known.length))
  }

  /** The next node in turn that is configured or answers. That may take a second. */
  async following(node: Endpoint): Promise<Endpoint> {
    const turns = [...this.#known.slice(this.#known.indexOf(node) + 1), ...this.#known]
    const configured = turns.findIndex(({ url }) => this.isFor(url))
    for (const [index, probe] of turns.slice(0, configured).map(this.#probe).entries()) {
      await probe.awaited
      if (probe.hasSucceeded) return turns[index]!
    }
    return turns[configured]!
  }

  /**
   * Pauses after so many failures of one request, and returns the node for its next try. The request goes to each in
   * turn, since a node that answers polls may still be cut off from its run.
   */
  async again(node: Endpoint, error: Error, failures: number): Promise<Endpoint> {
    const began = performance.now()
    let pauseMs = await this.failed(node, error)
    if (failures > 1) [node, pauseMs] = [await this.following(node), backoff(failures - 1)]
    await sleep(Math.max(0, began + pauseMs - performance.now()))
    return failures > 1 ? node : this.current
  }

  /** Repeats a request until it succeeds, is refused or is abandoned, and returns the response's body. */
  async request(request: Request, isAbandoned = () => false): Promise<string> {
    for (let [node, failures] = [this.current, 1]; ; failures++) {
      try {
        return (await askCrane(node, request)).body
      } catch (error) {
        if (!(this.hasServed ? isOutage(error, request) : isRetryable(error)) || isAbandoned()) throw error
        node = await this.again(node, error as Error, failures)
      }
    }
  }

  readonly #probe = (node: Endpoint): Probe => {
    const probe = () => new Probe(node)
    if (performance.now() > (this.#probes.get(node)?.validUntil ?? 0)) this.#probes.set(node, detached(probe))
    return this.#probes.get(node)!
  }
}
