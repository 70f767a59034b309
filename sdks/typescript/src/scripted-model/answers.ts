// Turns what a test has written into the reply to one request.

import { inspect } from 'node:util'
import { CraneError } from '../errors.js'
import { encode } from '../serialization/encode.js'
import { type Asked, isObject, type Json, objectOf } from './reading.js'
import { Billed, type ModelRequest, ProviderError, ToolCall } from './terms.js'
import type { Reply } from './writing.js'

const CHARACTERS_PER_TOKEN = 4
const SHOWN_CHARACTERS = 200
// Pydantic AI asks for structured output with such a tool, also where the model is free not to call it.
const OUTPUT_TOOL = 'final_result'
const FORMS = 'use a text, a ToolCall, an array of those, a ProviderError, or a value that has a JSON form'

/** An answer whose form is checked. It shares no mutable value with the test. */
export interface Answer extends Partial<Reply> {
  text: string
  calls: ToolCall[]
  isJson?: boolean
}

/** Throws `TypeError` for what cannot be an answer. `place` says where the test has written it. */
export function checked(written: unknown, place: string): Answer | ProviderError {
  if (written instanceof ProviderError) return written
  const invalid = (reason = '') =>
    new TypeError(`invalid answer ${inspect(written).slice(0, SHOWN_CHARACTERS)} ${place}${reason}; ${FORMS}`)
  if (written instanceof Billed) {
    const answer = checked(written.answer, place)
    if (answer instanceof ProviderError) throw invalid()
    return { ...answer, inputTokens: written.inputTokens, outputTokens: written.outputTokens }
  }
  const json = (value: unknown) => {
    try {
      return encode(value, 'answer')
    } catch (error) {
      throw invalid(`: ${(error as Error).message}`)
    }
  }
  const parts = [written].flat()
  const calls = parts.filter((part) => part instanceof ToolCall)
  const texts = parts.filter((part) => typeof part === 'string')
  if (calls.length || typeof written === 'string') {
    if (calls.length + texts.length < parts.length) throw invalid()
    const copies = calls.map((call) => new ToolCall(call.name, JSON.parse(json(call.arguments)!) as Json))
    return { text: texts.join(''), calls: copies }
  }
  const text = written === null || written instanceof Error ? undefined : json(written)
  if (text === undefined) throw invalid()
  return { text, calls: [], isJson: true }
}

/** Throws `CraneError` if the answer calls a tool that the request does not offer. */
export function replyTo(asked: Asked, answer: Answer): Reply {
  const output = answer.isJson && asOutput(JSON.parse(answer.text), asked)
  const text = output ? '' : answer.text
  const calls = output ? [output] : answer.calls.map((call) => offered(call, asked.request))
  const { inputTokens = tokensOf(asked.request) || 1, outputTokens = tokens(text, calls) || 1 } = answer
  return { text, calls, inputTokens, outputTokens }
}

/** Counts only text, so that a file costs no more than the node has reserved for it. */
export function tokensOf({ instructions, messages }: ModelRequest): number {
  return messages.reduce((sum, { text, calls }) => sum + tokens(text, calls), tokens(instructions, []))
}

/** Names a request in a message. */
export function described({ step, runId, model, messages }: ModelRequest): string {
  const last = messages.at(-1)
  const ending = last ? `, which ends with the ${last.role} message "${last.text.slice(0, SHOWN_CHARACTERS)}"` : ''
  return `the request${step && ` of step ${step} in run ${runId}`} to the model "${model}"${ending}`
}

function tokens(text: string, calls: ToolCall[]): number {
  const written = calls.map((call) => call.name + JSON.stringify(call.arguments)).join('')
  return Math.ceil((text + written).length / CHARACTERS_PER_TOKEN)
}

function offered(call: ToolCall, request: ModelRequest): ToolCall {
  // The node writes `orders.find` as `orders__find`, since providers allow no dot.
  const name = [call.name, call.name.replaceAll('.', '__')].find((one) => request.tools.includes(one))
  if (name) return new ToolCall(name, call.arguments)
  const offers = request.tools.join(', ') || 'no tools'
  throw new CraneError(`server.model cannot call "${call.name}" in ${described(request)}; it offers ${offers}`)
}

/** Many frameworks ask for structured output as the arguments of a tool. They list it after the real ones. */
function asOutput(value: unknown, { request, parameters, demanded }: Asked): ToolCall | undefined {
  const known = request.tools.filter((name) => name.startsWith(OUTPUT_TOOL))
  const names = known.length ? known : demanded
  const members = (name: string) => Object.keys(objectOf(parameters.get(name)?.properties))
  if (!isObject(value)) {
    const wrapper = names.findLast((name) => members(name).length === 1)
    return wrapper ? new ToolCall(wrapper, { [members(wrapper)[0]!]: value }) : undefined
  }
  const name = names.findLast((one) => Object.keys(value).every((key) => members(one).includes(key))) ?? names.at(-1)
  return name ? new ToolCall(name, value) : undefined
}
