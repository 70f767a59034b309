// Sends the text that tools and steps stream to `POST /work/text`, in its order and without loss.

import { inspect } from 'node:util'
import type { Nodes } from '../http/nodes.js'
import { detached } from '../support/detached.js'
import type { Task } from './messages.js'

// JSON needs up to six bytes for a character.
const REQUEST_CHARACTERS = 100_000
const REQUEST_PIECES = 500
const REQUEST_MS = 15_000
const ADVICE = 'only live viewers miss it, so nothing needs doing'

/** The text of one attempt of a tool, a step or a function. */
export class Text {
  unsent = ''
  /** Resolves when the node has all pieces so far. It is missing if the node has them already. */
  sent: Promise<void> | undefined
  onSent = () => {}

  constructor(
    readonly task: Task,
    readonly call?: string,
  ) {}
}

/** The texts of one session. What arrives during a request joins the next one. */
export class TextSender {
  readonly #waiting = new Set<Text>()
  #n = 0
  #isSending = false
  #isClosed = false

  constructor(
    readonly nodes: Nodes,
    readonly session: string,
    readonly log: (message: string) => void,
  ) {}

  /** Appends a piece to a text. */
  add(text: Text, piece: string): void {
    if (typeof piece !== 'string') {
      throw new TypeError(
        `invalid text ${inspect(piece).slice(0, 80)}; pass a string, or use progress for other values`,
      )
    }
    if (!piece || this.#isClosed || !text.task.accepts?.includes('text')) return
    text.unsent += piece
    text.sent ??= new Promise((resolve) => (text.onSent = resolve))
    this.#waiting.add(text)
    if (this.#isSending) return
    this.#isSending = true
    detached(() => setImmediate(() => void this.#sendAll()))
  }

  /** Takes no more text, and gives up on a node that is away. */
  close(): void {
    this.#isClosed = true
  }

  async #sendAll(): Promise<void> {
    while (this.#waiting.size) {
      const taken = this.#take()
      const body = JSON.stringify({ session: this.session, texts: [...taken.values()] })
      // The node drops the pieces that it has seen, so the request can be repeated.
      await this.nodes
        .request({ method: 'POST', path: '/work/text', body, timeoutMs: REQUEST_MS }, () => this.#isClosed)
        .catch((error: Error) => this.log(`streamed text was not sent (${error.message}); ${ADVICE}`))
      for (const text of taken.keys()) {
        if (text.unsent) continue
        text.sent = undefined
        text.onSent()
      }
    }
    this.#isSending = false
  }

  #take(): Map<Text, object> {
    const taken = new Map<Text, object>()
    let room = REQUEST_CHARACTERS
    for (const text of [...this.#waiting].slice(0, REQUEST_PIECES)) {
      if (room <= 0) break
      // A cut must not part the two halves of a character.
      const end = /[\udc00-\udfff]/.test(text.unsent[room] ?? '') ? room + 1 : room
      const piece = text.unsent.slice(0, end)
      text.unsent = text.unsent.slice(end)
      this.#waiting.delete(text)
      if (text.unsent) this.#waiting.add(text)
      taken.set(text, { task: text.task.task, call: text.call, n: ++this.#n, text: piece.toWellFormed() })
      room -= piece.length
    }
    return taken
  }
}
