// Any function as a recorded step, which runs in the process of the workflow that calls it.

import type { z } from 'zod'
import { type Approve, checkApprovers, isApprove, judged } from '../engine/approvals.js'
import { wrapped } from '../engine/around.js'
import type { Request } from '../engine/call.js'
import { make } from '../engine/calls.js'
import { Watch } from '../engine/changes.js'
import { checkInterruptible, newOption, notInterruptible } from '../engine/drops.js'
import {
  canonical,
  type Ignored,
  inputOf,
  isLiteral,
  positional,
  refuseInstance,
  sortArguments,
} from '../engine/identity.js'
import { Interrupts } from '../engine/interrupts.js'
import { keepOutput, lenientReader } from '../engine/lenient-outputs.js'
import { checkOptions, COMMON_OPTIONS, type CommonOptions, encodeInput } from '../engine/options.js'
import { type AnyTool, members, stepNames, type Unchecked, type UndoInput, withOptions } from '../engine/options.js'
import { Origin } from '../engine/origins.js'
import { builtTwice, reader, type Recorded, writeOutput } from '../engine/recorded-outputs.js'
import { currentScope, type Scope, serving } from '../engine/scope.js'
import { undoIn, undoOf } from '../engine/undos.js'
import { Unrecorded } from '../engine/unrecorded-changes.js'
import { checkParameters } from '../engine/unseen-defaults.js'
import { CraneError } from '../errors.js'
import { isReplayWorker, refuseUnrecorded } from '../protocol/replay-worker.js'
import { decode } from '../serialization/decode.js'
import { withStored } from '../serialization/parsed.js'
import { milliseconds } from '../serialization/values.js'
import { copyMarks } from '../support/callables.js'
import { byName } from '../support/parameters.js'
import { addLookUp, checkArguments, type Finding, reconcileOf } from './look-ups.js'
import { addStep } from './step-tools.js'
import { stubbed } from './stubs.js'
import { refuseInServedStep } from './tool-flow.js'

/** The settings of a step. `A` are its arguments, and `R` is its result. */
export interface StepSettings<A extends unknown[], R = never> extends Omit<CommonOptions<A>, 'name' | 'signal'> {
  /** Whether a repeat with the same key has no further effect (the default). If not, the step runs at most once. */
  idempotent?: boolean
  /**
   * Settles a call that may have had its effect: by this function, which must only look, and else by asking a person.
   * The function runs in any worker, and gets the recorded arguments. It implies `idempotent: false`.
   */
  reconcile?: 'ask' | false | ((...args: A) => Finding<R> | Promise<Finding<R>>)
  /** Whether a repeat changes nothing and costs nothing. Default: false. */
  pure?: boolean
  /** The arguments that are not recorded, such as a client: positions from 0, or names or paths of their fields. */
  ignore?: Ignored[]
  /** Lets an evaluation run the body, which should only call models and other steps. Default: it never does. */
  replay?: 'enter'
  /** Describes the step's one argument, so that it can be a tool of `ctx.agent`. It does not check direct calls. */
  input?: z.ZodType<Unchecked>
  /** What the model of an agent reads about the step. Default: its name. */
  description?: string
}

interface StepTaking<I> {
  function: (input: I) => unknown
}

/** Has the compiler check that `input` fits the step's argument, and that an undo takes what it will get. */
interface Fitting<A extends unknown[], R> {
  input?: z.ZodType<A extends [] ? object : A[0]>
  undo?: StepTaking<UndoInput<A, R>> | AnyTool | { tool: unknown }
  cleanUp?: Fitting<A, R>['undo']
}

/** A function whose calls in a workflow are recorded. Anywhere else it just runs. */
export interface StepFunction<A extends unknown[], R, This = unknown> {
  (this: This, ...args: A): Promise<R>
  /** Returns the step with other options, such as a `name` for one call. */
  options(options: CommonOptions<A>): StepFunction<A, R, This>
  /** The function itself, which is never recorded. */
  readonly function: (this: This, ...args: A) => unknown
}

export type AnyFunction = (...args: unknown[]) => unknown

/** All that a step or a transaction may have been given, in its definition and for one call. */
export type Settings = StepSettings<unknown[], unknown> &
  CommonOptions<unknown[]> & { output?: z.ZodType; isTransaction?: boolean }

/** The names of the settings of a step. */
export const SETTINGS = [
  'idempotent',
  'reconcile',
  'pure',
  'approve',
  'approvers',
  'retry',
  'timeout',
  'undo',
  'cleanUp',
  'interruptible',
  'ifChanged',
  'ignore',
  'output',
  'replay',
  'input',
  'description',
]
const ARGUMENTS = {
  refuse: refuseInstance,
  remedy: "pass plain data, or tell Crane not to save it with the step's option `ignore`, such as [0] or ['db']",
}

/** Makes a function a step, whose result is rebuilt from the record by the schema `output`. */
export function step<A extends unknown[], S extends z.ZodType, This = unknown>(
  name: string,
  fn: (this: This, ...args: A) => z.input<S> | Promise<z.input<S>>,
  settings: NoInfer<StepSettings<A, z.input<S>> & Fitting<A, z.input<S>>> & { output: S },
): StepFunction<A, z.output<S>, This>
/**
 * Makes a function a step. Once a call has ended, every replay of the workflow gets its result from the record.
 *
 * The arguments and the result must have a JSON form. To get an instance of a class back, pass the option `output`.
 */
export function step<A extends unknown[], R, This = unknown>(
  name: string,
  fn: (this: This, ...args: A) => R,
  settings?: NoInfer<StepSettings<A, Awaited<R>> & Fitting<A, Awaited<R>>>,
): StepFunction<A, Recorded<Awaited<R>>, This>
export function step(name: string, fn: AnyFunction, settings: Settings = {}): StepFunction<unknown[], unknown> {
  if (typeof name !== 'string' || !name || typeof fn !== 'function') {
    throw new TypeError("invalid arguments of step; use a name and a function, as in step('greet', (name) => ...)")
  }
  checkOptions(settings, SETTINGS, `step "${name}"`)
  if (settings.pure && settings.idempotent === false) {
    throw new TypeError(`step "${name}" is pure but not idempotent; leave out one of the two options`)
  }
  if (settings.replay !== undefined && settings.replay !== 'enter') {
    throw new TypeError(`invalid replay "${settings.replay}" of step "${name}"; use 'enter', or leave it out`)
  }
  const defined = define(name, fn, settings, currentScope() ? undefined : new Origin(name, fn))
  const { reconcile, ignore, output } = settings
  const undo = settings.undo ?? settings.cleanUp
  if (typeof reconcile === 'function') addLookUp(name, { fn: reconcile, ignore, output, mayPack: !undo })
  addStep(defined, name, fn, settings)
  return copyMarks(defined, fn)
}

/** Returns a step whose settings have been checked. */
export function define(
  name: string,
  fn: AnyFunction,
  settings: Settings,
  origin?: Origin,
): StepFunction<unknown[], unknown> {
  const { output, ignore, approve, isTransaction, interruptible } = settings
  const place = `step "${name}"`
  const undo = undoIn(settings, place)
  checkApprovers(settings, place)
  const needsApproval = !!(approve || settings.approvers)
  const timeoutMs = milliseconds(settings.timeout, `timeout of ${place}`)
  const reconcile = reconcileOf(settings, place)
  const isIdempotent = settings.idempotent !== false && !reconcile
  checkInterruptible(interruptible, place)
  if (interruptible && isTransaction) throw notInterruptible(place, 'is a transaction')
  if (interruptible && !isIdempotent) throw notInterruptible(place, 'runs at most once')
  const source = { what: origin ? `${place} at ${origin.place}` : place, schema: output, mayPack: true }
  const read = lenientReader(source)
  // An undo gets plain JSON.
  const write = (value: unknown, checkForUndo?: (value: unknown) => void) => {
    const json = keepOutput(value, undo ? { ...source, mayPack: false } : source)
    // Without a schema, the caller gets the same JSON, and one warning is enough.
    checkForUndo?.(output || typeof json !== 'string' ? value : decode(json))
    return json
  }
  const isReplayed = isReplayWorker()
  // A node of an earlier release refuses the option `replay`.
  const replay = isReplayed ? settings.replay : undefined
  const options = { ...settings, idempotent: isIdempotent, approve: isApprove(approve) || approve, reconcile, replay }
  // Without an undo, the members differ only by the input.
  const fixed = members('step', name, undefined, options)
  let usesThis: boolean | undefined

  function request({ attempt }: Scope, self: unknown, args: unknown[]): Request {
    const sorted = sortArguments(call, args, ignore, attempt.record.usesLegacyRules)
    const input = inputOf(sorted, ignore, isStable)
    // To the person who approves a call, the id from a framework's context would look like an argument.
    const json = encodeArguments(needsApproval ? inputOf(sorted, ignore, () => false) : input, place)
    if (reconcile === 'look_up') checkArguments(positional(sorted, ignore), json, ignore, place)
    if (self !== undefined) usesThis ??= /\bthis\b/.test(String(fn))
    // A model that is asked anew gives its call another id.
    const hasCallId = isReplayed && !needsApproval && sorted.toolCallId !== undefined
    const callIdIn = hasCallId ? 'tool_call_id' : undefined
    const shown = (all: unknown[]) => {
      const own = sorted.own.map(({ index }) => ({ index, value: all[index] }))
      return canonical(inputOf({ ...sorted, own }, ignore, () => false))
    }
    const watch = Watch.of(sorted, ignore)?.hold(args, attempt.changes, needsApproval || reconcile ? shown : undefined)
    if (sorted.unfamiliar) watch?.addContext(sorted.unfamiliar, attempt.task.run_id)
    const body = () => stubbed('step', name, fn).apply(self, watch?.given.args ?? args)
    const { sent: undone, checkOutput } =
      (undo === undefined ? undo : undoOf(settings, input, args, place, positional(sorted, ignore))) ?? {}
    const judge = isApprove(approve)
      ? (isNew: boolean) => {
          if (isNew) checkParameters(fn, args, sorted, place, ignore)
          const approval = judged(approve, args, place, named(positional(sorted, ignore), fn, approve))
          return members('step', name, json, { ...options, approve: approval }, undone)
        }
      : undefined
    return {
      kind: 'step',
      target: name,
      name: settings.name,
      identity: canonical(input),
      members:
        undo || callIdIn ? members('step', name, json, { ...options, callIdIn }, undone) : `${fixed},"input":${json}`,
      judge,
      parameters: needsApproval && !judge ? () => namesOf(named(positional(sorted, ignore), fn, {})) : undefined,
      needsApproval,
      keeps: settings.ifChanged === 'keep',
      isGuarded: !settings.pure,
      signal: settings.signal,
      isInterruptible: interruptible,
      newOption: newOption(settings),
      read,
      assumedType: reconcile || isTransaction ? output : undefined,
      origin,
      body: {
        run() {
          const around = attempt.surroundings.around()
          if (!around) return body()
          const start = currentScope()!.start!
          const info = { name, runId: attempt.task.run_id, step: start.step, attempt: start.attempt }
          return wrapped(around, info, body, attempt.surroundings.log)
        },
        write: (value) => write(value, checkOutput),
        isIdempotent,
        reconciles: !!reconcile,
        isTransaction,
        hasUndo: !!undo,
        unless: typeof settings.retry === 'object' ? settings.retry?.unless : undefined,
        timeoutMs,
        fn,
        self: usesThis ? self : undefined,
        watch,
        unrecorded: Unrecorded.of(usesThis && self, args, ignore),
        interrupts: Interrupts.ofCaller(),
      },
    }
  }

  async function plain(self: unknown, args: unknown[]): Promise<unknown> {
    refuseUnrecorded(place)
    if (needsApproval || !isIdempotent || isTransaction || undo) refuseInServedStep(place)
    if (serving.count && (needsApproval || !isIdempotent || isTransaction)) {
      const why = needsApproval ? 'needs an approval' : isTransaction ? 'is a transaction' : 'is not idempotent'
      throw new CraneError(
        `${place} ${why}, and is called without the context ` +
          'of a workflow; call it from a workflow (in a callback, through AsyncResource.bind), ' +
          'or skip that protection with its .function(...)',
      )
    }
    const value = await stubbed('step', name, fn).apply(self, args)
    if (!output) return value ?? null
    const back = await reader(output, place)(decode(await writeOutput(value, output)))
    return withStored(back, value, await builtTwice(output, value, back))
  }

  function call(this: unknown, ...args: unknown[]): Promise<unknown> {
    const scope = currentScope()
    return scope ? make(scope, () => request(scope, this, args)) : plain(this, args)
  }

  Object.defineProperties(call, { name: { value: name }, length: { value: fn.length } })
  stepNames.set(call, settings.name ?? name)
  return Object.assign(call, {
    function: fn,
    options(more: CommonOptions<unknown[]>) {
      checkOptions(more, COMMON_OPTIONS, `a call of ${place}`)
      return copyMarks(define(name, fn, withOptions(settings, more), origin), call)
    },
  })
}

/** The arguments by name, unless they are the fields of one object. */
function named(args: unknown[], fn: AnyFunction, { text, when }: Approve): object | undefined {
  const given = args.filter((value) => value !== undefined)
  return given.length < 2 && given.every(isLiteral) ? undefined : byName(args, [fn, text, when])
}

function namesOf(byNames: object | undefined): string[] | undefined {
  return byNames && Object.keys(byNames)
}

function isStable(callId: string): boolean {
  return currentScope()?.attempt.traffic?.isStable(callId) ?? true
}

function encodeArguments(input: object, place: string): string {
  return encodeInput(input, place, ARGUMENTS, (problem) =>
    problem.endsWith(ARGUMENTS.remedy) || problem.endsWith('await it')
      ? ''
      : ", or leave it out with the step's option `ignore`",
  )
}
