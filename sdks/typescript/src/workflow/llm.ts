// The built-in tools `llm` and `agent`: as calls of a workflow, and as steps of a plan.

import type { z } from 'zod'
import { type ApproveRule, isApprove, ruleOf } from '../engine/approvals.js'
import type { Request } from '../engine/call.js'
import { canonical } from '../engine/identity.js'
import { type AnyStep, type AnyTool, CALL_OPTIONS, type CallOptions, checkOptions } from '../engine/options.js'
import { stepTargetOf, targetOf } from '../engine/options.js'
import { reader } from '../engine/recorded-outputs.js'
import type { ThreadId } from '../protocol/messages.js'
import type { FileValue } from '../serialization/file-values.js'
import { type Approvers, type Duration, duration, type Step } from '../serialization/values.js'
import { onlyStart, remote } from './remote.js'
import type { StepOptions } from './tool.js'
import { jsonSchema } from './waits.js'

/** What a model is asked. */
export interface LlmInput {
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
  /** Images and PDFs that go with the prompt: files, or binary outputs of `http`. */
  files?: (FileValue | object | string)[]
  /** From 0 to 2. By default none is sent. */
  temperature?: number
  /** How much the model thinks before it answers. */
  reasoning?: 'off' | 'low' | 'medium' | 'high'
}

/** The input and the options of `ctx.llm`. */
export interface LlmOptions extends LlmInput, Omit<CallOptions, 'name'> {}

/** A tool of an agent, with settings. It has one of `tool` and `plan`. */
export interface AgentTool {
  /** A step with the option `input`, a tool, its name, or a pattern such as 'orders.*'. */
  tool?: AnyStep | AnyTool | string
  /** The name of a stored plan. */
  plan?: string
  /** Which calls wait for a person. Default: 'destructive'. */
  approve?: 'destructive' | 'always' | 'never' | ApproveRule
  /** After this time, the model reads that nobody has approved the call. */
  approveTimeout?: Duration
  /** Who may decide. With them, every call waits for an approval. */
  approvers?: Approvers
  /** Fixed arguments, which the model neither sees nor sets. */
  input?: Record<string, unknown>
  description?: string
  delivery?: 'at_least_once' | 'at_most_once'
  timeout?: Duration
}

/** What an agent is asked, and what it may use. */
export interface AgentInput extends LlmInput {
  tools?: (AnyStep | AnyTool | string | AgentTool)[]
  /** Default: 50. */
  maxTurns?: number
  /** The step whose conversation the model gets first. */
  continue?: { run: string; step: string } | string | null
}

/** The input and the options of `ctx.agent`. */
export interface AgentOptions extends Omit<AgentInput, 'continue'>, LlmOptions {
  /** The step whose conversation the model gets first, or `ctx.thread`, whose state then is the conversation. */
  continue?: AgentInput['continue'] | ThreadId
  /** Whether the model also gets the messages that reach the thread while the agent works. */
  steer?: boolean
}

type Typed<T> = T & { output?: z.ZodType }

const LLM_INPUT = 'prompt messages instructions model maxOutput output files temperature reasoning'.split(' ')
const AGENT_INPUT = ['tools', 'maxTurns', 'continue', ...LLM_INPUT]
const INPUTS = { llm: LLM_INPUT, agent: [...AGENT_INPUT, 'steer'] }

/** Returns a step of a plan that asks a model once. Strings may have expressions. */
export function llmStep(id: string, input: Typed<LlmInput>, options?: StepOptions): Step {
  checkOptions(input, INPUTS.llm, 'llmStep')
  return { id, tool: 'llm', input: inputOf(input), ...options } as Step
}

/** Returns a step of a plan in which a model calls tools. Strings may have expressions. */
export function agentStep(id: string, input: Typed<AgentInput>, options?: StepOptions): Step {
  checkOptions(input, AGENT_INPUT, 'agentStep')
  return { id, tool: 'agent', input: inputOf(input, escapedRule), ...options } as Step
}

/** The request for a model's answer: its text, or a value that fits `output`. */
export function ask(tool: 'llm' | 'agent', name: string, all: Typed<AgentOptions>): Request {
  if (typeof name !== 'string' || typeof all !== 'object') {
    throw new TypeError(
      `invalid arguments of ctx.${tool}; use a name and options, as in ctx.${tool}('summary', { prompt })`,
    )
  }
  checkOptions(all, [...INPUTS[tool], ...CALL_OPTIONS.slice(1)], `ctx.${tool}`)
  const options = Object.fromEntries(Object.entries(all).filter(([option]) => !INPUTS[tool].includes(option)))
  const { output } = all
  return {
    ...remote({ kind: 'tool', name: tool }, inputOf(all), { ...options, name }),
    // An edit of a step's `retry` does not make this another call.
    ...(all.tools && { identity: canonical(inputOf(all, ruleOf, false)) }),
    read: output ? reader(output, `ctx.${tool}('${name}')`) : (answer) => (answer as { text: string }).text,
  }
}

function inputOf(given: Typed<AgentOptions>, writeRule = ruleOf, withRetry = true): object {
  const { prompt, messages, instructions, model, files, temperature, reasoning } = given
  return {
    prompt,
    messages,
    instructions,
    model,
    schema: given.output && jsonSchema(given.output),
    max_output: given.maxOutput,
    tools: given.tools?.map((entry) => agentTool(entry, writeRule, withRetry)),
    max_turns: given.maxTurns,
    continue: given.continue ?? undefined,
    steer: given.steer || undefined,
    files,
    temperature,
    reasoning,
  }
}

/** The expressions of a rule are about the input of a call, so a plan must not fill them in from its own. */
function escapedRule(rule: ApproveRule, place: string): object {
  return JSON.parse(JSON.stringify(ruleOf(rule, place)).replaceAll('${', () => '$${')) as object
}

function agentTool(
  entry: AnyStep | AnyTool | string | AgentTool,
  writeRule: typeof ruleOf,
  withRetry: boolean,
): unknown {
  const { tool, timeout, approveTimeout, input, ...rest }: AgentTool =
    typeof entry === 'object' ? entry : { tool: entry }
  const step = stepTargetOf(tool, rest)
  if (step?.untyped) {
    throw new TypeError(`step "${step.name}" has no schema for the model; give it the option input: z.object({ ... })`)
  }
  const name = step?.name ?? (tool && toolName(tool))
  const retry = withRetry ? step?.retry : undefined
  if (typeof entry !== 'object' && !retry) return name
  // JSON would drop a missing value, and so leave it to the model. As null it fails the step.
  const fixed = input && Object.fromEntries(Object.entries(input).map(([name, value]) => [name, value ?? null]))
  const times = { timeout: duration(timeout), approve_timeout: duration(approveTimeout) }
  const rule = isApprove(rest.approve) && {
    approve: writeRule(rest.approve, `the agent's tool "${name ?? rest.plan}"`),
  }
  return { name, retry, ...rest, ...rule, input: fixed, ...times }
}

function toolName(tool: AnyStep | AnyTool | string): string {
  if (typeof tool === 'string') return tool
  const target = targetOf(tool)
  if (target?.kind === 'tool') return target.name
  if (target?.hasThread) throw onlyStart(target.name)
  throw new TypeError(`"${tool.name}" cannot be a tool of ctx.agent; use a step with the option input, or a tool`)
}
