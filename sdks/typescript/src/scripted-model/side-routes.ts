// The requests to a provider that ask for no answer, and so take none from the script.

import { createHash } from 'node:crypto'
import { tokensOf } from './answers.js'
import { type Json, objectOf, read, type Wire } from './reading.js'
import { newId, responsesUsage, seconds } from './writing.js'

const DIMENSIONS = 1536
const COUNTERS: Record<string, [Wire, member: string] | undefined> = {
  input_tokens: ['responses', 'input_tokens'],
  count_tokens: ['anthropic', 'input_tokens'],
  countTokens: ['gemini', 'totalTokens'],
}

/** The body of the response, if the last word of the path is that of such a request. */
export function respondAside(route: string, body: Json): Json | undefined {
  const counter = COUNTERS[route]
  if (counter) {
    return { [counter[1]]: tokensOf(read(counter[0], '', objectOf(body.generateContentRequest ?? body)).request) }
  }
  return route === 'embeddings' ? embeddings(body) : route === 'compact' ? compaction(body) : undefined
}

function embeddings({ input, model, dimensions, encoding_format: format }: Json): Json {
  // An array of numbers is one text, in tokens.
  const inputs: unknown[] = Array.isArray(input) && typeof input[0] !== 'number' ? input : [input]
  const data = inputs.map((one, index) => {
    const numbers = vector(String(one), Number(dimensions) || DIMENSIONS)
    const packed = Buffer.from(Float32Array.from(numbers).buffer).toString('base64')
    return { object: 'embedding', index, embedding: format === 'base64' ? packed : numbers }
  })
  return { object: 'list', model, data, usage: { prompt_tokens: data.length, total_tokens: data.length } }
}

/** Has the length 1, and is the same for equal texts. */
function vector(text: string, outputLength: number): number[] {
  const numbers = [...createHash('shake128', { outputLength }).update(text).digest()].map((byte) => byte - 127.5)
  const length = Math.hypot(...numbers)
  return numbers.map((number) => number / length)
}

/** Keeps what the user has said, and has an opaque item in place of the rest. */
function compaction(body: Json): Json {
  const { request } = read('responses', '', body)
  const kept = { type: 'message', role: 'user', status: 'completed' }
  const output: Json[] = request.messages
    .filter(({ role }) => role === 'user')
    .map(({ text }) => ({ ...kept, id: newId('msg'), content: [{ type: 'input_text', text }] }))
  output.push({ type: 'compaction', id: newId('cmp'), encrypted_content: 'scripted' })
  const usage = responsesUsage(tokensOf(request), 0)
  return { id: newId('resp'), object: 'response.compaction', created_at: seconds(), output, usage }
}
