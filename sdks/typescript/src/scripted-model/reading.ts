// Reads the request of each protocol into a `ModelRequest`.

import { type ModelMessage, type ModelRequest, ToolCall } from './terms.js'

export type Json = Record<string, unknown>
export type Wire = 'chat' | 'responses' | 'anthropic' | 'gemini' | 'interactions'

/** A request, and what an answer needs to know of its tools. */
export interface Asked {
  request: ModelRequest
  /** The schema of each tool's arguments. */
  parameters: Map<string, Json>
  /** The tools of which the answer has to call one; none if it may be a text. */
  demanded: string[]
}

class Reader {
  readonly instructions: string[] = []
  readonly messages: ModelMessage[] = []
  readonly parameters = new Map<string, Json>()
  demanded: string[] = []

  say(role: unknown, content: unknown): void {
    const text = textOf(content)
    if (role === 'system' || role === 'developer') this.instructions.push(text)
    else this.messages.push({ role: role === 'assistant' || role === 'model' ? 'assistant' : 'user', text, calls: [] })
  }

  /** Some protocols have each call as an item of its own, after the text of the same answer. */
  call(name: unknown, input: unknown): void {
    if (this.messages.at(-1)?.role !== 'assistant') this.say('assistant', '')
    this.messages.at(-1)!.calls.push(new ToolCall(String(name), objectOf(parsed(input))))
  }

  result(content: unknown): void {
    this.messages.push({ role: 'tool', text: isObject(content) ? JSON.stringify(content) : textOf(content), calls: [] })
  }

  /** A provider's own tools have no name in some protocols. */
  offer(tools: unknown, ...schemas: string[]): void {
    for (const tool of objectsOf(tools)) {
      const schema = objectOf(schemas.map((name) => member(tool, name)).find(Boolean))
      if (typeof tool.name === 'string') this.parameters.set(tool.name, schema)
    }
  }

  demand(isDemanded: boolean, names: unknown): void {
    const named = [names].flat().filter((name) => typeof name === 'string')
    this.demanded = !isDemanded ? [] : named.length ? named : [...this.parameters.keys()]
  }
}

const READERS: Record<Wire, (reader: Reader, body: Json) => void> = { chat, responses, anthropic, gemini, interactions }

/** Leaves out what it does not know. */
export function read(wire: Wire, model: string, body: Json): Asked {
  const reader = new Reader()
  READERS[wire](reader, body)
  const { messages, parameters, demanded } = reader
  const instructions = reader.instructions.filter(Boolean).join('\n\n')
  const prompt = messages.findLast(({ role }) => role === 'user')?.text ?? ''
  const tools = [...parameters.keys()]
  return { request: { model, instructions, messages, prompt, tools, body, runId: '', step: '' }, parameters, demanded }
}

function chat(reader: Reader, body: Json): void {
  const functions = (list: unknown) => objectsOf(objectsOf(list).map((one) => one.function))
  for (const message of objectsOf(body.messages)) {
    if (message.role === 'tool') reader.result(message.content)
    else reader.say(message.role, message.content)
    for (const call of functions(message.tool_calls)) reader.call(call.name, call.arguments)
  }
  reader.offer(functions(body.tools), 'parameters')
  const named = functions(body.tool_choice)[0]?.name
  reader.demand(body.tool_choice === 'required' || !!named, named)
}

function responses(reader: Reader, body: Json): void {
  reader.say('system', body.instructions)
  if (typeof body.input === 'string') reader.say('user', body.input)
  for (const item of objectsOf(body.input)) {
    if (item.type === 'function_call') reader.call(item.name, item.arguments)
    else if (item.type === 'function_call_output') reader.result(item.output)
    else if (item.role) reader.say(item.role, item.content)
  }
  for (const tool of objectsOf(body.tools)) reader.offer(tool.type === 'namespace' ? tool.tools : tool, 'parameters')
  const named = objectOf(body.tool_choice).name
  reader.demand(body.tool_choice === 'required' || !!named, named)
}

function anthropic(reader: Reader, body: Json): void {
  reader.say('system', body.system)
  for (const { role, content } of objectsOf(body.messages)) {
    const blocks = objectsOf(content)
    const results = blocks.filter(({ type }) => type === 'tool_result')
    for (const block of results) reader.result(block.content)
    if (!results.length || results.length < blocks.length) reader.say(role, content)
    for (const block of blocks) if (block.type === 'tool_use') reader.call(block.name, block.input)
  }
  reader.offer(body.tools, 'input_schema')
  const { type, name } = objectOf(body.tool_choice)
  reader.demand(type === 'any' || type === 'tool', name)
}

function gemini(reader: Reader, body: Json): void {
  reader.say('system', objectOf(member(body, 'systemInstruction')).parts)
  for (const content of objectsOf(body.contents)) {
    const parts = objectsOf(content.parts)
    const results = objectsOf(parts.map((part) => member(part, 'functionResponse')))
    for (const result of results) reader.result(result.response)
    if (!results.length || results.length < parts.length) reader.say(content.role, parts)
    for (const call of objectsOf(parts.map((part) => member(part, 'functionCall')))) reader.call(call.name, call.args)
  }
  for (const tool of objectsOf(body.tools)) {
    reader.offer(member(tool, 'functionDeclarations'), 'parameters', 'parametersJsonSchema')
  }
  const choice = objectOf(member(objectOf(member(body, 'toolConfig')), 'functionCallingConfig'))
  reader.demand(String(choice.mode).toUpperCase() === 'ANY', member(choice, 'allowedFunctionNames'))
}

function interactions(reader: Reader, body: Json): void {
  reader.say('system', body.system_instruction)
  const roles: Json = { user_input: 'user', model_output: 'assistant', system_input: 'system' }
  // The input is either what the user says, or the steps of a conversation.
  if (textOf(body.input)) reader.say('user', body.input)
  for (const step of objectsOf(body.input)) {
    const role = roles[String(step.type)] ?? step.role
    if (step.type === 'function_call') reader.call(step.name, step.arguments)
    else if (step.type === 'function_result') reader.result(step.result)
    else if (role) reader.say(role, step.content)
  }
  reader.offer(body.tools, 'parameters')
  const choice = objectOf(body.generation_config).tool_choice
  const allowed = objectOf(objectOf(choice).allowed_tools)
  reader.demand(choice === 'any' || allowed.mode === 'any', allowed.tools)
}

/** The text of a string, a part, or an array of parts. */
function textOf(content: unknown): string {
  if (typeof content === 'string') return content
  const parts = objectsOf(content).filter((part) => 'text' in part && !part.thought)
  return parts.map((part) => part.text).join('\n')
}

function parsed(input: unknown): unknown {
  try {
    return typeof input === 'string' ? JSON.parse(input) : input
  } catch {
    return input
  }
}

/** Whether it is an object of JSON. */
export function isObject(value: unknown): value is Json {
  return typeof value === 'object' && !!value && !Array.isArray(value)
}

/** An object of JSON, or else an empty one. */
export function objectOf(value: unknown): Json {
  return isObject(value) ? value : {}
}

function objectsOf(value: unknown): Json[] {
  return [value].flat().filter(isObject)
}

/** Gemini takes each name in camel case and with underscores. */
function member(members: Json, name: string): unknown {
  return members[name] ?? members[name.replace(/[A-Z]/g, '_$&').toLowerCase()]
}
