// The answers of one call of `model`, and which request gets which.

import { CraneError } from '../errors.js'
import { type Answer, checked, described, replyTo } from './answers.js'
import type { Asked } from './reading.js'
import { type ModelRequest, ProviderError, type ScriptedModel } from './terms.js'
import type { Reply } from './writing.js'

type Answering = (request: ModelRequest) => unknown

interface Given {
  reply: Promise<Reply | ProviderError>
  hasFailed?: boolean
}

/** Gives out answers in their order. */
export class Script {
  readonly model: ScriptedModel = { requests: [] }
  readonly #entries: (Answer | ProviderError | Answering)[]
  readonly #given = new Map<string, Given>()
  readonly #maybeLost = new Map<string, Given>()
  #count = 0

  constructor(answers: unknown[]) {
    this.#entries = answers.map((one, index) =>
      typeof one === 'function' ? (one as Answering) : checked(one, `at place ${index + 1} of server.model`),
    )
  }

  /** The node may not have recorded the latest answers. If it asks for one of them again, it gets the same. */
  noteCrash(): void {
    for (const [key, given] of this.#given) this.#maybeLost.set(key, given)
    this.#given.clear()
  }

  /** Rejects with what the test's function throws, and with `CraneError` if the script does not fit the request. */
  respond(asked: Asked): Promise<Reply | ProviderError> {
    const { runId, step, model, body } = asked.request
    const key = JSON.stringify([runId, step, model, body])
    const earlier = this.#maybeLost.get(key)
    this.#maybeLost.delete(key)
    // After an error, the same request is the next attempt.
    const given = earlier && !earlier.hasFailed ? earlier : { reply: this.#next(asked) }
    this.#given.set(key, given)
    given.reply.then(
      (reply) => (given.hasFailed = reply instanceof ProviderError),
      () => (given.hasFailed = true),
    )
    return given.reply
  }

  async #next(asked: Asked): Promise<Reply | ProviderError> {
    this.model.requests.push(asked.request)
    const { length } = this.#entries
    const last = this.#entries.at(-1)
    const entry = this.#entries[this.#count++] ?? (typeof last === 'function' ? last : undefined)
    if (!entry) {
      const has = length === 1 ? '1 answer' : `${length} answers`
      throw new CraneError(`server.model has ${has}, and none is left for ${described(asked.request)}`)
    }
    const answer = typeof entry === 'function' ? await call(entry, asked.request) : entry
    return answer instanceof ProviderError ? answer : replyTo(asked, answer)
  }
}

async function call(fn: Answering, request: ModelRequest): Promise<Answer | ProviderError> {
  try {
    return checked(await fn(request), `of the function of server.model to ${described(request)}`)
  } catch (error) {
    if (error instanceof ProviderError) return error
    throw error
  }
}
