// A function as a tool: its declaration, its input, and steps that call it. Nothing here uses the network.

import { randomUUID } from 'node:crypto'
import { z } from 'zod'
import { lookUpTool } from '../compat.js'
import { type ApproveRule, isApprove, ruleOf } from '../engine/approvals.js'
import { make } from '../engine/calls.js'
import { rebuiltBy, warnIfChanged } from '../engine/changed-values.js'
import { checkInterruptible, notInterruptible } from '../engine/drops.js'
import { type CallOptions, register, type Target } from '../engine/options.js'
import { currentScope, currentTool, serving } from '../engine/scope.js'
import { allowingNoOutput } from '../engine/undos.js'
import { requireDefaults } from '../engine/unseen-defaults.js'
import { CraneError } from '../errors.js'
import { refuseUnrecorded } from '../protocol/replay-worker.js'
import type { Context, ToolContext } from '../protocol/tool-context.js'
import { checkInput } from '../serialization/inputs.js'
import { checkOutput, encodeOutput } from '../serialization/outputs.js'
import { type Duration, duration, type Step } from '../serialization/values.js'
import { type Finding, type LookUp, reconcileOf } from './look-ups.js'
import { remote } from './remote.js'
import { stubbed } from './stubs.js'
import { refuseInServedStep } from './tool-flow.js'

/** The function and the settings of a tool. */
export interface ToolOptions<S extends z.ZodType, O> {
  /** What people and planners read. */
  description?: string
  input: S
  /** Describes and checks what `run` returns. */
  output?: z.ZodType<O>
  /** How long an attempt may take. Default: 30 s. */
  timeout?: Duration
  /** Whether a repeat with the same key has no further effect (the default). If not, steps run at most once. */
  idempotent?: boolean
  /** Whether a repeat changes nothing and costs nothing. Default: false. */
  pure?: boolean
  /** How long the worker may be silent before its tasks are lost. Default: 15 s; at least 3 s. */
  lease?: Duration
  /** Most calls at the same time. */
  maxParallel?: number
  /** Most calls a second. */
  rateLimit?: number
  /** Settings of the circuit breaker, as in the API. */
  breaker?: Record<string, unknown>
  run: (input: z.output<S>, context: Context) => O | Promise<O>
}

/** What `worker.tool` takes: `ToolOptions` whose function may use all of a `ToolContext`. */
export interface ToolDefinition<S extends z.ZodType, O> extends Omit<ToolOptions<S, O>, 'run'> {
  run: (input: z.output<S>, context: ToolContext) => O | Promise<O>
  /**
   * Settles a call that may have had its effect: by this function, which must only look, and else by asking a person.
   * It implies `idempotent: false`. The node keeps this option and `approve` until they are declared as `false`.
   */
  reconcile?: 'ask' | false | NoInfer<(input: z.output<S>, context: ToolContext) => Finding<O> | Promise<Finding<O>>>
  /** Which calls first wait for a person. The node enforces that for every caller. */
  approve?: boolean | ApproveRule
  /** The default of the option `interruptible`, for the calls that workflows make through this definition. */
  interruptible?: boolean
}

/** A tool's input in which any value may be an expression such as '${input.email}'. */
export type StepInput<T> = { [K in keyof T]: StepInput<T[K]> | `${string}\${${string}` }

/** More fields of a step, such as `timeout`, `retry`, `depends_on` or `for_each`. */
export type StepOptions = Omit<Step, 'id' | 'tool' | 'input'>

/** A function that plans and workflows can call. */
export interface Tool<I, O> {
  /** In a workflow, a recorded call that any worker may serve. Elsewhere it checks the input and calls the function. */
  (input: I, context?: Context): Promise<O>
  /** Returns a step that calls this tool. */
  step(id: string, input: StepInput<I>, options?: StepOptions): Step
  /** Returns a call of this tool for the `undo` of a step; '${output}' is the output of that step. */
  asUndo(input: StepInput<I>): NonNullable<Step['undo']>
  /** The body of `PUT /tools/{name}`. */
  readonly declaration: Record<string, unknown>
}

/** A tool as `worker.tool` returns it. */
export interface WorkerTool<I, O> extends Tool<I, O> {
  /** Returns the tool with options for a call in a workflow. */
  options(options: CallOptions<I>): (input: I) => Promise<O>
}

type Clear = (validated: unknown) => Promise<void> | undefined

/** What a worker runs of a tool, once the node has let a call pass. */
interface Served {
  /** `clear` gets the validated input, and may keep the function from running. */
  run(input: never, context: ToolContext, clear?: Clear): Promise<unknown>
  lookUp(context: ToolContext): LookUp | undefined
}

/** The code of each tool. */
export const servedTools = new WeakMap<object, Served>()

/** Returns a context for a call outside of a run. */
export function testContext(): ToolContext {
  const { signal } = new AbortController()
  return {
    runId: 'test',
    step: 'test',
    attempt: 1,
    key: 'test/test/1',
    reference: randomUUID().replaceAll('-', ''),
    deadline: Date.now() + 30_000,
    signal,
    progress() {},
    labels: {},
    text() {},
    logger: console,
  }
}

/** Makes a tool of a function and its settings. */
export function defineTool<S extends z.ZodType, O>(
  name: string,
  options: ToolDefinition<S, O>,
): WorkerTool<z.input<S>, O> {
  const { input, output, run, interruptible, ...declared } = options
  const { description = name, timeout, lease, maxParallel, rateLimit, ...rest } = declared
  if (!(input instanceof z.core.$ZodType)) {
    throw new CraneError(`invalid input schema of tool "${name}"; use z.object({ ... }) of zod 4, which may be empty`)
  }
  const place = `tool "${name}"`
  const reconcile = reconcileOf(options, place)
  const isAtMostOnce = options.idempotent === false || !!reconcile
  checkInterruptible(interruptible, place)
  if (interruptible && isAtMostOnce) throw notInterruptible(place, 'runs at most once')
  const approve = options.approve && ruleOf(options.approve === true ? {} : options.approve, place)
  const [schema, leaveOut] = allowingNoOutput(z.toJSONSchema(input, { io: 'input', unrepresentable: 'any' }))
  const parse = (value: unknown) => checkInput(input, leaveOut(value))
  const plain = async (value: z.input<S>, given?: Context, clear?: Clear) => {
    refuseUnrecorded(place)
    if (options.idempotent === false) refuseInServedStep(place)
    const context = given && 'text' in given ? (given as ToolContext) : { ...testContext(), ...given }
    const validated = await parse(value)
    const clearing = clear?.(validated)
    if (clearing) await clearing
    const result = await stubbed('tool', name, run)(validated, context)
    return output ? checkOutput(output, result) : result
  }
  const needsRecord = () => !!reconcile && !!(serving.count || currentScope() || currentTool())
  const recorded = (value: z.input<S>, options?: CallOptions<z.input<S>>): Promise<O> => {
    const scope = currentScope()
    if (scope) return make(scope, () => remote(target, value, options))
    const asks = approve || isApprove(options?.approve) || (currentTool() && (options?.approve || options?.approvers))
    if (asks) return Promise.reject(unprotected(`${place} needs an approval`))
    return needsRecord() ? Promise.reject(unprotected(`${place} has reconcile`)) : plain(value)
  }
  // A framework passes a context of its own, which must not take a call past its protection.
  const call = (value: z.input<S>, context?: Context) =>
    typeof context === 'object' && !approve && !needsRecord() ? plain(value, context) : recorded(value)
  const target = register(call, {
    kind: 'tool',
    name,
    output,
    isPure: options.pure,
    isInterruptible: interruptible,
    isAtMostOnce,
    reconciles: !!reconcile,
    needsApproval: !!approve,
    receiver: { schema: input, read: parse },
    schema: schema as Target['schema'],
  })
  const tool: WorkerTool<z.input<S>, O> = Object.assign(call, {
    options: (options: CallOptions<z.input<S>>) => {
      checkInterruptible(options?.interruptible, place)
      return (value: z.input<S>) => recorded(value, options)
    },
    asUndo: (input: unknown) => ({ tool: name, input }) as NonNullable<Step['undo']>,
    step: (id: string, input: unknown, more?: StepOptions) => ({ id, tool: name, input, ...more }) as Step,
    declaration: {
      ...rest,
      ...(reconcile && { reconcile, idempotent: false }),
      ...('approve' in rest && { approve }),
      description,
      input_schema: approve ? requireDefaults(schema) : schema,
      output_schema: output && z.toJSONSchema(output, { unrepresentable: 'any' }),
      timeout: duration(timeout),
      lease: duration(lease),
      max_parallel: maxParallel,
      rate_limit: rateLimit,
    },
  })
  servedTools.set(tool, {
    run: (value, context, clear) => plain(value, context, clear).then((result) => checked(result, name, output)),
    lookUp: (context) => lookUpOf(name, options, parse, context),
  })
  return tool
}

/** Returns a result, with a warning if a workflow would get it changed. A plan, a model and an undo expect JSON. */
async function checked(result: unknown, name: string, output: z.ZodType | undefined): Promise<unknown> {
  const border = { name: 'output', what: `tool "${name}"`, receiver: rebuiltBy(output) } as const
  if (currentTool()?.calling.called_by) await warnIfChanged(result, border)
  return result
}

function lookUpOf<S extends z.ZodType, O>(
  name: string,
  { output, reconcile }: ToolDefinition<S, O>,
  parse: (input: unknown) => Promise<z.output<S>>,
  context: ToolContext,
): LookUp | undefined {
  if (typeof reconcile !== 'function') return undefined
  return {
    find: async (value) => stubbed('tool', lookUpTool(name), reconcile)(await parse(value), context),
    write: async (value) =>
      encodeOutput(await checked(output ? await checkOutput(output, value) : value, name, output)),
  }
}

function unprotected(problem: string): Error {
  const advice =
    "call it from a workflow or a step, not from a tool, or in a test with `call` of 'crane-runtime/testing'"
  return new CraneError(`${problem}, and is called outside of a workflow; ${advice}`)
}
