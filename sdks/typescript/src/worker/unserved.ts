// Warns of a run that `start` has left on the embedded node, where nothing would ever begin it.

import { type Connection, endpoints, path } from '../http/endpoint.js'
import { Transport } from '../http/transport.js'
import { detached } from '../support/detached.js'

// A script that goes on to await the result, or to serve, has done so by then.
const PATIENCE_MS = 2_000

/** The warnings of one worker: at most one for each workflow. */
export class Unserved {
  readonly #checked = new Set<string>()
  readonly #pending = new Set<string>()
  #timer: NodeJS.Timeout | undefined

  constructor(readonly log: (message: string) => void) {}

  /** Warns soon if no process serves the workflow, unless `isServed` or `cancel` says that this one does. */
  async check(connection: Connection, name: string, isServed: () => boolean): Promise<void> {
    if (this.#checked.has(name) || isServed()) return
    this.#checked.add(name)
    // The run has begun, and must not be left for the sake of a hint.
    const workers = await new Transport(endpoints(connection), 0).request('GET', path('tools', name)).then(
      ({ json = {} }) => (json as { workers?: number }).workers,
      () => undefined,
    )
    if (workers !== 0 || isServed()) return
    this.#pending.add(name)
    if (this.#timer) return
    this.#timer = detached(() => setTimeout(this.#warn, PATIENCE_MS).unref())
    process.on('exit', this.#warn)
  }

  cancel(): void {
    clearTimeout(this.#timer)
    process.off('exit', this.#warn)
    this.#timer = undefined
    this.#pending.clear()
  }

  readonly #warn = (): void => {
    for (const name of this.#pending) {
      this.log(
        `warning: no process serves the workflow "${name}", so its runs wait; call running() when this program starts, ` +
          'or serve() in another one',
      )
    }
    this.cancel()
  }
}
