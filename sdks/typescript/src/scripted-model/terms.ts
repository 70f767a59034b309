// What a test writes into a script, and what it reads of a request.

/** An answer that calls a tool with these arguments. An array of them, which may also have text, is one answer. */
export class ToolCall {
  readonly name: string
  readonly arguments: Record<string, unknown>

  constructor(name: string, input: object = {}) {
    if (typeof name !== 'string' || !name || typeof input !== 'object' || !input || Array.isArray(input)) {
      throw new TypeError("invalid arguments of ToolCall; use a name and an object, as in ('refund', { order: 7 })")
    }
    this.name = name
    this.arguments = { ...input }
  }
}

/** In place of an answer, the provider refuses one request with this HTTP status. A function may also throw it. */
export class ProviderError extends Error {
  override name = 'ProviderError'
  readonly status: number

  constructor(status = 500, message = 'the test has scripted this error') {
    if (!Number.isInteger(status) || status < 400 || status > 599) {
      throw new TypeError(`invalid status ${String(status)} of ProviderError; use a number from 400 to 599`)
    }
    super(message)
    this.status = status
  }
}

/** An answer for which the provider reports these tokens, instead of one for every four characters. */
export class Billed {
  readonly answer: unknown
  readonly inputTokens: number | undefined
  readonly outputTokens: number | undefined

  constructor(answer: unknown, tokens: { inputTokens?: number; outputTokens?: number }) {
    const { inputTokens, outputTokens, ...unknown } = tokens ?? {}
    // The node takes a count of zero for a missing report.
    const isCount = (count = 1) => Number.isSafeInteger(count) && count >= 1
    if (typeof tokens !== 'object' || Object.keys(unknown).length || ![inputTokens, outputTokens].every(isCount)) {
      throw new TypeError(
        'invalid tokens of Billed; use whole numbers from 1, as in { inputTokens: 9, outputTokens: 3 }',
      )
    }
    this.answer = answer
    this.inputTokens = inputTokens
    this.outputTokens = outputTokens
  }
}

/** A message of a request. Files and reasoning are left out. */
export interface ModelMessage {
  role: 'user' | 'assistant' | 'tool'
  /** What the user or the model has said, or what a tool has returned. */
  text: string
  /** The tools that the model has called. */
  calls: ToolCall[]
}

/** A request to a model, in the same form for all protocols. */
export interface ModelRequest {
  /** The name by which the program has asked for it. */
  model: string
  /** The system prompt. */
  instructions: string
  messages: ModelMessage[]
  /** The text of the user's last message. */
  prompt: string
  /** The names of the tools that the model may call. */
  tools: string[]
  /** The JSON that the provider has received. */
  body: Record<string, unknown>
  runId: string
  /** The address of the step that has made the request. */
  step: string
}

/** A text, a `ToolCall`, an array of calls, a `ProviderError`, or another value as structured output. */
export type ModelAnswer = string | number | boolean | object

/** What `model` of a server returns. */
export interface ScriptedModel {
  /** The requests that the script has received, the oldest first. A replay adds none. */
  readonly requests: ModelRequest[]
}
