// The requests for the built-in tools `llm` and `agent`.

import type { z } from 'zod'
import { type Duration, duration } from '../values.js'
import type { Request } from './call.js'
import { reader } from './outputs.js'
import { type AnyTool, CALL_OPTIONS, type CallOptions, checkOptions, remote, targetOf } from './requests.js'
import { jsonSchema } from './waits.js'

/** What a model is asked. */
export interface LlmOptions extends Omit<CallOptions, 'name'> {
  /** The question. A value that is not a string is sent as JSON. */
  prompt?: unknown
  /** Messages before the prompt, or instead of it. */
  messages?: (string | { role: 'system' | 'user' | 'assistant'; content: unknown })[]
  /** The system prompt. */
  instructions?: string
  /** A name from `[models]` in crane.toml, or several in failover order. */
  model?: string | string[]
  /** The longest answer, in tokens. */
  maxOutput?: number
}

/** A tool of an agent, with settings. It has one of `tool` and `plan`. */
export interface AgentTool {
  /** A tool, its name, or a pattern such as 'orders.*'. */
  tool?: AnyTool | string
  /** The name of a stored plan. */
  plan?: string
  /** Which calls wait for a person. Default: 'destructive'. */
  approve?: 'destructive' | 'always' | 'never'
  description?: string
  delivery?: 'at_least_once' | 'at_most_once'
  timeout?: Duration
}

/** What an agent is asked, and what it may use. */
export interface AgentOptions extends LlmOptions {
  tools?: (AnyTool | string | AgentTool)[]
  /** Default: 50. */
  maxTurns?: number
  /** The step whose conversation the model gets first. */
  continue?: { run: string; step: string } | null
}

const LLM_OPTIONS = ['prompt', 'messages', 'instructions', 'model', 'maxOutput', 'output', ...CALL_OPTIONS.slice(1)]
const OPTIONS = { llm: LLM_OPTIONS, agent: ['tools', 'maxTurns', 'continue', ...LLM_OPTIONS] }

/** The request for a model's answer: its text, or a value that fits `output`. */
export function ask(tool: 'llm' | 'agent', name: string, all: AgentOptions & { output?: z.ZodType }): Request {
  if (typeof name !== 'string' || typeof all !== 'object') {
    throw new TypeError(
      `invalid arguments of ctx.${tool}; use a name and options, as in ctx.${tool}('summary', { prompt })`,
    )
  }
  checkOptions(all, OPTIONS[tool], `ctx.${tool}`)
  const { prompt, messages, instructions, model, maxOutput, output, tools, maxTurns, continue: last, ...options } = all
  const input = {
    prompt,
    messages,
    instructions,
    model,
    schema: output && jsonSchema(output),
    max_output: maxOutput,
    tools: tools?.map(agentTool),
    max_turns: maxTurns,
    continue: last ?? undefined,
  }
  return {
    ...remote({ kind: 'tool', name: tool }, input, { ...options, name }),
    read: output ? reader(output, `ctx.${tool}('${name}')`) : (answer) => (answer as { text: string }).text,
  }
}

function agentTool(entry: AnyTool | string | AgentTool): unknown {
  if (typeof entry !== 'object') return toolName(entry)
  const { tool, timeout, ...rest } = entry
  return { name: tool && toolName(tool), ...rest, timeout: duration(timeout) }
}

function toolName(tool: AnyTool | string): string {
  if (typeof tool === 'string') return tool
  const target = targetOf(tool)
  if (target?.kind === 'tool') return target.name
  throw new TypeError(`"${tool.name}" cannot be a tool of ctx.agent; declare it with worker.tool`)
}
