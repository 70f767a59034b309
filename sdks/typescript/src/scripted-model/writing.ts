// Writes an answer in each protocol, as one body and as the events of a stream.

import { randomBytes } from 'node:crypto'
import type { Json, Wire } from './reading.js'
import type { ToolCall } from './terms.js'

const ERRORS: Record<number, [kind: string, state: string] | undefined> = {
  401: ['authentication_error', 'UNAUTHENTICATED'],
  402: ['billing_error', 'FAILED_PRECONDITION'],
  403: ['permission_error', 'PERMISSION_DENIED'],
  404: ['not_found_error', 'NOT_FOUND'],
  429: ['rate_limit_error', 'RESOURCE_EXHAUSTED'],
  529: ['overloaded_error', 'UNAVAILABLE'],
}

/** An answer, apart from its protocol. */
export interface Reply {
  text: string
  calls: ToolCall[]
  inputTokens: number
  outputTokens: number
}

interface Written {
  body: Json
  events: Json[]
}

const WRITERS: Record<Wire, typeof chat> = { chat, responses, anthropic, gemini, interactions }

/** The body of a response without a stream. */
export function whole(wire: Wire, model: string, reply: Reply): Json {
  return WRITERS[wire](model, reply).body
}

/** All events of a stream. */
export function stream(wire: Wire, model: string, reply: Reply): string {
  const frames = WRITERS[wire](model, reply).events.map((event) => {
    const name = event.type ?? event.event_type
    return `${name ? `event: ${name}\n` : ''}data: ${JSON.stringify(event)}\n\n`
  })
  return frames.join('') + (wire === 'chat' ? 'data: [DONE]\n\n' : '')
}

/** The body of a refusal. */
export function refusal(wire: Wire | undefined, status: number, message: string): Json {
  const other = status >= 500 ? ['api_error', 'UNAVAILABLE'] : ['invalid_request_error', 'INVALID_ARGUMENT']
  const [type, state] = ERRORS[status] ?? other
  if (wire === 'anthropic') return { type: 'error', error: { type, message } }
  if (wire === 'gemini' || wire === 'interactions') return { error: { code: status, message, status: state } }
  return { error: { message, type, param: null, code: null } }
}

/** The tokens of an answer in Responses. */
export function responsesUsage(input: number, output: number): Json {
  return {
    input_tokens: input,
    input_tokens_details: { cached_tokens: 0, cache_write_tokens: 0 },
    output_tokens: output,
    output_tokens_details: { reasoning_tokens: 0 },
    total_tokens: input + output,
  }
}

/** The id of an answer or a call. */
export function newId(prefix: string): string {
  return `${prefix}_${randomBytes(12).toString('hex')}`
}

/** The time, as providers write it. */
export function seconds(): number {
  return Math.floor(Date.now() / 1000)
}

/** The pieces in which a stream has a text. */
function words(text: string): string[] {
  return text.match(/\S+\s*|\s+/g) ?? []
}

function chat(model: string, { text, calls, inputTokens, outputTokens }: Reply): Written {
  const head = { id: newId('chatcmpl'), created: seconds(), model }
  const called = calls.map((call) => ({
    id: newId('call'),
    type: 'function',
    function: { name: call.name, arguments: JSON.stringify(call.arguments) },
  }))
  const end = { index: 0, finish_reason: calls.length ? 'tool_calls' : 'stop' }
  const usage = {
    prompt_tokens: inputTokens,
    completion_tokens: outputTokens,
    total_tokens: inputTokens + outputTokens,
  }
  const message = {
    role: 'assistant',
    content: text,
    ...(calls.length && { content: text || null, tool_calls: called }),
  }
  const deltas = [
    { role: 'assistant' },
    ...words(text).map((content) => ({ content })),
    ...called.map((call, index) => ({ tool_calls: [{ index, ...call }] })),
  ]
  const chunks = [
    ...deltas.map((delta) => ({ choices: [{ index: 0, delta, finish_reason: null }] })),
    { choices: [{ ...end, delta: {} }] },
    // The node asks for the usage of each stream, and hides it from a client that has not.
    { choices: [], usage },
  ]
  return {
    body: { ...head, object: 'chat.completion', choices: [{ ...end, message }], usage },
    events: chunks.map((chunk) => ({ ...head, object: 'chat.completion.chunk', ...chunk })),
  }
}

function responses(model: string, { text, calls, inputTokens, outputTokens }: Reply): Written {
  const settings = { parallel_tool_calls: true, tool_choice: 'auto', tools: [] }
  const head = { id: newId('resp'), object: 'response', created_at: seconds(), model, ...settings }
  const events: Json[] = [{ type: 'response.created', response: { ...head, status: 'in_progress', output: [] } }]
  const output: Json[] = []
  const add = (item: Json, atFirst: Json, between: Json[]) => {
    const place = { output_index: output.push({ ...item, status: 'completed' }) - 1 }
    events.push({ type: 'response.output_item.added', ...place, item: { ...item, ...atFirst, status: 'in_progress' } })
    for (const event of between) events.push({ ...event, ...place, item_id: item.id })
    events.push({ type: 'response.output_item.done', ...place, item: output.at(-1) })
  }
  if (text || !calls.length) {
    const part = { type: 'output_text', text, annotations: [], logprobs: [] }
    const between = [
      { type: 'response.content_part.added', part: { ...part, text: '' } },
      ...words(text).map((delta) => ({ type: 'response.output_text.delta', delta, logprobs: [] })),
      { type: 'response.output_text.done', text, logprobs: [] },
      { type: 'response.content_part.done', part },
    ].map((event) => ({ ...event, content_index: 0 }))
    add({ type: 'message', id: newId('msg'), role: 'assistant', content: [part] }, { content: [] }, between)
  }
  for (const call of calls) {
    const called = { name: call.name, arguments: JSON.stringify(call.arguments) }
    add({ type: 'function_call', id: newId('fc'), call_id: newId('call'), ...called }, { arguments: '' }, [
      { type: 'response.function_call_arguments.delta', delta: called.arguments },
      { type: 'response.function_call_arguments.done', ...called },
    ])
  }
  const body = { ...head, status: 'completed', output, usage: responsesUsage(inputTokens, outputTokens) }
  events.push({ type: 'response.completed', response: body })
  return { body, events: events.map((event, number) => ({ ...event, sequence_number: number })) }
}

function anthropic(model: string, { text, calls, inputTokens, outputTokens }: Reply): Written {
  const head = { id: newId('msg'), type: 'message', role: 'assistant', model, stop_sequence: null }
  const usage = { input_tokens: inputTokens, output_tokens: outputTokens }
  const message = { ...head, content: [], stop_reason: null, usage: { ...usage, output_tokens: 0 } }
  const events: Json[] = [{ type: 'message_start', message }]
  const content: Json[] = []
  const add = (block: Json, atFirst: Json, deltas: Json[]) => {
    const index = content.push(block) - 1
    events.push({ type: 'content_block_start', index, content_block: { ...block, ...atFirst } })
    for (const delta of deltas) events.push({ type: 'content_block_delta', index, delta })
    events.push({ type: 'content_block_stop', index })
  }
  const deltas = words(text).map((word) => ({ type: 'text_delta', text: word }))
  if (text || !calls.length) add({ type: 'text', text }, { text: '' }, deltas)
  for (const { name, arguments: input } of calls) {
    const delta = { type: 'input_json_delta', partial_json: JSON.stringify(input) }
    add({ type: 'tool_use', id: newId('toolu'), name, input }, { input: {} }, [delta])
  }
  const end = { stop_reason: calls.length ? 'tool_use' : 'end_turn', stop_sequence: null }
  events.push({ type: 'message_delta', delta: end, usage }, { type: 'message_stop' })
  return { body: { ...head, ...end, content, usage }, events }
}

function gemini(model: string, { text, calls, inputTokens, outputTokens }: Reply): Written {
  const head = { responseId: newId('resp'), modelVersion: model }
  const totalTokenCount = inputTokens + outputTokens
  const usageMetadata = { promptTokenCount: inputTokens, candidatesTokenCount: outputTokens, totalTokenCount }
  const called = calls.map((call) => ({ functionCall: { id: newId('call'), name: call.name, args: call.arguments } }))
  const chunk = (parts: Json[], end = {}) => ({
    ...head,
    candidates: [{ index: 0, content: { role: 'model', parts }, ...end }],
  })
  const lastChunk = (text: string) => ({
    ...chunk([...(text || !calls.length ? [{ text }] : []), ...called], { finishReason: 'STOP' }),
    usageMetadata,
  })
  const first = words(text)
  const last = first.pop() ?? ''
  return { body: lastChunk(text), events: [...first.map((word) => chunk([{ text: word }])), lastChunk(last)] }
}

function interactions(model: string, { text, calls, inputTokens, outputTokens }: Reply): Written {
  const head = { id: newId('interaction'), object: 'interaction', model }
  const events: Json[] = [{ event_type: 'interaction.created', interaction: { ...head, status: 'in_progress' } }]
  const steps: Json[] = []
  const add = (step: Json, atFirst: Json, deltas: Json[]) => {
    const index = steps.push(step) - 1
    events.push({ event_type: 'step.start', index, step: { ...step, ...atFirst } })
    for (const delta of deltas) events.push({ event_type: 'step.delta', index, delta })
    events.push({ event_type: 'step.stop', index })
  }
  const deltas = words(text).map((word) => ({ type: 'text', text: word }))
  if (text || !calls.length) add({ type: 'model_output', content: [{ type: 'text', text }] }, { content: [] }, deltas)
  for (const call of calls) {
    const step = { type: 'function_call', id: newId('call'), name: call.name, arguments: call.arguments }
    add(step, { arguments: {} }, [{ type: 'arguments_delta', arguments: JSON.stringify(call.arguments) }])
  }
  const total = inputTokens + outputTokens
  const usage = { total_input_tokens: inputTokens, total_output_tokens: outputTokens, total_tokens: total }
  const interaction = { ...head, status: calls.length ? 'requires_action' : 'completed', usage }
  events.push({ event_type: 'interaction.completed', interaction })
  return { body: { ...interaction, steps }, events }
}
