// A function as a workflow: its declaration, and the code that an attempt runs.

import { z } from 'zod'
import type { Attempt } from '../engine/attempt.js'
import type { Code } from '../engine/call.js'
import { rebuiltBy } from '../engine/changed-values.js'
import { keepOutput } from '../engine/lenient-outputs.js'
import { type Budget, budgetOf, type Callee, type CallOptions, checkOptions, namesOf } from '../engine/options.js'
import { rebuild } from '../engine/recorded-outputs.js'
import { bursts, preparation } from '../engine/scope.js'
import { KINDS, ReplayWarning, type WarningKind } from '../engine/warnings.js'
import { CraneError, Permanent } from '../errors.js'
import { installAtImport, warnOfSkipped } from '../patches/install.js'
import type { Receiver } from '../serialization/borders.js'
import { markRebuilt } from '../serialization/classes.js'
import { loadClasses, preloadClasses } from '../serialization/langchain.js'
import { type Delay, type Duration, duration, milliseconds, type Priority } from '../serialization/values.js'
import { detached } from '../support/detached.js'
import { isLaterCopy } from '../support/first-copy.js'
import { adoptCaller } from '../support/frames.js'
import { Flow } from './flow.js'

if (!isLaterCopy) installAtImport()

/** When the runs of a workflow start, with the fields that stored plans have. */
export interface WorkflowSchedule {
  cron?: string
  every?: Duration
  timezone?: string
  overlap?: 'skip' | 'queue' | 'allow' | 'cancel'
  catch_up?: 'last' | 'all' | 'none'
  catch_up_window?: Duration
  jitter?: Duration
  labels?: Record<string, string>
}

/** A webhook at `POST /hooks/NAME`, with the fields that stored plans have. Its expressions see `body` and `headers`. */
export interface WorkflowHook {
  /** How requests are signed: one of the named schemes, or an HMAC in a header. */
  verify: 'standard' | 'stripe' | 'github' | 'slack' | { hmac: string }
  /** Names from `[secrets]` in crane.toml. Each must have the workflow's name in its `hooks`. */
  secrets: string[]
  /** A request for which this expression is false starts no run. */
  when?: string
  /** Requests with the same key start one run. Default: the sender's id of the event, or the hash of the body. */
  key?: string
  /** The workflow's input. Default: the body. */
  input?: Record<string, unknown> | string
  labels?: Record<string, string>
}

/** Makes the runs of a workflow the turns of threads: those with one key run in a line, and hand on a state. */
export interface WorkflowThread {
  /** An expression that chooses the thread, such as '${input.chat}'. */
  key: string
  /** Workflows with the same name share their threads. Default: the workflow's name. */
  name?: string
  /** How long a thread is kept after its last turn. Default: '30d'. */
  keep?: Duration
  /** What happens to a message while a turn is running. Default: 'queue'. */
  overflow?: 'queue' | 'cancel_running' | 'refuse'
  /** The calls whose approvals a chat page may be allowed to answer. */
  confirm?: readonly Callee[]
}

/** The function and the settings of a workflow. `R` is what the function returns. */
export interface WorkflowOptions<S extends z.ZodType, R> {
  /** What the workflow does, for people and models. */
  description?: string
  /** A z.object. Default: one without fields. */
  input?: S
  /** Whether a replay is held at any new call while a recorded one has not been made. Default: false. */
  strict?: boolean
  /**
   * When a replay's request to a model gets the recorded answer: also if a new code version has edited its prompt (the
   * default), also if the current time in it differs, or only if it is the same.
   */
  match?: 'conversation' | 'clock' | 'exact'
  /** The kinds of warnings that its runs do not get. */
  quiet?: readonly WarningKind[]
  /** Starts runs at certain times. */
  schedule?: WorkflowSchedule
  /** Lets a signed webhook start runs. */
  hook?: WorkflowHook
  /** How many runs may be active for one key, such as '${input.customer}'. */
  concurrency?: { key: string; limit?: number; overflow?: 'queue' | 'cancel_running' | 'refuse' }
  /** Makes its runs the turns of threads. It excludes `concurrency`. */
  thread?: WorkflowThread
  /** What a whole run may use, such as `{ usd: 1 }`. */
  budget?: Budget
  /** How long the whole workflow may take, with all its waits. Default: for ever. */
  timeout?: Duration
  /** How long a run waits for a provider of models that is down, such as '15m'. Default: it does not wait. */
  outage?: Duration
  /** How long the worker may be silent before another one takes over. Default: 15 s; at least 3 s. */
  lease?: Duration
  run: (input: z.output<S>, ctx: Flow<z.output<S>>) => R | Promise<R>
}

/** What `workflow` takes: `WorkflowOptions` in which the name of a field of the input may stand for a key. */
export interface WorkflowDefinition<S extends z.ZodType, R> extends Omit<
  WorkflowOptions<S, R>,
  'concurrency' | 'thread'
> {
  /** With a name such as 'customer', one run at a time is active for each value of that field. */
  concurrency?: NoInfer<keyof z.input<S> & string> | WorkflowOptions<S, R>['concurrency']
  /** With a name such as 'chat', each value of that field has its own thread. */
  thread?: NoInfer<keyof z.input<S> & string> | WorkflowThread
}

/** The options of a new run. */
export interface RunOptions extends Delay {
  /** An idempotency key. Using it again returns the first run, or throws `ApiError` (409) if the input differs. */
  key?: string
  labels?: Record<string, string>
  /** The person for whom the application acts. An approval with `notSubmitter` excludes them. */
  onBehalfOf?: string
  priority?: Priority
  budget?: Budget
  timeout?: Duration
}

/** The input may be left out if it has no required field. */
export type InputArguments<I> = Record<string, never> extends I ? [input?: I] : [input: I]

// worker/workflow adds the methods that return handles.
/** The ways to call a workflow and to start its runs. */
export interface Runnable<I, O> {
  /** Calls it from another workflow, as part of the same run. */
  (...input: InputArguments<I>): Promise<O>
  /** Starts a run and returns its result, or throws `RunFailed`. Meanwhile this process serves its workflows. */
  run(...input: InputArguments<I>): Promise<O>
  /** Returns the workflow with options for a run, or for a call from another workflow. */
  options(options: RunOptions & CallOptions<I>): this
  /** The body of `PUT /tools/{name}`. */
  readonly declaration: Record<string, unknown>
}

/** A workflow as its worker sees it. */
export interface Definition {
  name: string
  hasInput: boolean
  /** What reads its input. */
  receiver: Receiver
  /** The kinds of warnings that its runs do not get. */
  quiet: readonly WarningKind[]
  /** The name of its threads, if it has any. */
  thread: string | undefined
  output: z.ZodType | undefined
  declaration: Record<string, unknown>
  code(attempt: Attempt): Code
}

type Settings = WorkflowDefinition<z.ZodType<unknown, Record<string, unknown>>, unknown> & { output?: z.ZodType }

const SETTINGS =
  'run input output description strict match quiet schedule hook concurrency thread budget timeout outage lease'.split(
    ' ',
  )

/** Checks the settings of a workflow. */
export function defineWorkflow(name: string, settings: Settings): Definition {
  if (typeof name !== 'string' || typeof settings?.run !== 'function') {
    throw new TypeError("invalid arguments of workflow; use a name and options, as in ('hello', { input, run })")
  }
  if (!/^[A-Za-z_][\w.-]{0,63}$/.test(name)) {
    throw new TypeError(
      `invalid name of workflow "${name}"; use up to 64 letters, digits, _, - and ., and begin with a letter`,
    )
  }
  checkOptions(settings, SETTINGS, `workflow "${name}"`)
  const { input = z.object({}), output, run, description = name, strict, schedule } = settings
  const { match = 'conversation', quiet = [] } = settings
  if (!Array.isArray(quiet) || !quiet.every((kind: WarningKind) => KINDS.includes(kind))) {
    throw new TypeError(`invalid quiet "${quiet}" of workflow "${name}"; use an array of ${KINDS.join(', ')}`)
  }
  if (match !== 'conversation' && match !== 'clock' && match !== 'exact') {
    throw new TypeError(`invalid match "${match}" of workflow "${name}"; use 'conversation', 'clock' or 'exact'`)
  }
  const schema =
    input instanceof z.core.$ZodType &&
    z.toJSONSchema(input, { io: 'input', unrepresentable: 'any', override: markRebuilt })
  if (!schema || (schema.type && schema.type !== 'object')) {
    throw new CraneError(`invalid input schema of workflow "${name}"; use z.object({ ... }) of zod 4`)
  }
  const concurrency = keyed(settings.concurrency, schema.properties, `concurrency of workflow "${name}"`)
  const thread = threadOf(name, keyed(settings.thread, schema.properties, `thread of workflow "${name}"`), concurrency)
  if (!quiet.includes('constant_key')) warnOfConstantKey(name, (thread ?? concurrency)?.key, schema.properties)
  const parse = (json: unknown, problem = 'invalid input: ') =>
    rebuild(input, json ?? {}, problem).catch((error: Error) => Promise.reject(new Permanent(error.message)))
  const write = (value: unknown) => keepOutput(value, { what: `workflow "${name}"`, schema: output, isLast: true })
  const parseMessage = (json: unknown) => parse(json, 'invalid input of a message in the inbox: ')
  const forAttempts = { match, isStrict: !!strict, quiet, parseMessage }
  adoptCaller()
  const begin = async (attempt: Attempt) => {
    attempt.settings = forAttempts
    if (preparation.run) await (preparation.done ??= detached(preparation.run))
    warnOfSkipped(attempt.root)
    // A state is read and set without `await`, and may have the values of LangChain.
    const loading = thread ? loadClasses() : preloadClasses()
    if (loading) await loading
    if (thread && bursts.size) await Promise.allSettled(bursts)
    return run(await parse(attempt.input), Flow.of(attempt))
  }
  return {
    name,
    hasInput: !!settings.input,
    receiver: rebuiltBy(input),
    quiet,
    thread: thread && (thread.name ?? name),
    output,
    declaration: {
      description,
      input_schema: schema,
      output_schema: output && z.toJSONSchema(output, { io: 'input', unrepresentable: 'any' }),
      lease: duration(settings.lease),
      workflow: {
        strict,
        quiet: quiet.length ? quiet : undefined,
        schedule: schedule && {
          ...schedule,
          every: duration(schedule.every),
          catch_up_window: duration(schedule.catch_up_window),
          jitter: duration(schedule.jitter),
        },
        hook: settings.hook,
        concurrency,
        thread,
        budget: budgetOf(settings.budget),
        timeout: duration(settings.timeout),
        outage: outageOf(name, settings.outage),
      },
    },
    code: (attempt) => ({ run: () => begin(attempt), write }),
  }
}

/** Turns the name of a field of the input into an option whose key is that field. */
function keyed<T>(option: T | string, fields: object | undefined, place: string): T | { key: string } {
  if (typeof option !== 'string') return option
  const names = Object.keys(fields ?? {}).filter((name) => /^[a-z_]\w*$/i.test(name))
  if (names.includes(option)) return { key: `\${input.${option}}` }
  throw new TypeError(
    `invalid ${place}; use an object with a key, such as { key: '\${input.chat}' }, or the name of a field of its ` +
      `input (${names.join(', ') || 'it has none'}), and not "${option}"`,
  )
}

/** Warns of a key without an expression that spells a field of the input, or has any other name in braces. */
function warnOfConstantKey(name: string, key: unknown, fields: object = {}): void {
  if (typeof key !== 'string' || key.includes('${')) return
  const warn = (advice: string) => {
    const problem = `has no expression, so all runs share it; ${advice}`
    process.emitWarning(new ReplayWarning(`the key "${key}" of workflow "${name}" ${problem}`, 'constant_key'))
  }
  for (const [, bare, marked] of key.matchAll(/^(?!input\.)(\w+)(?:\.[\w.]+)?$|(?:[{$] *|\binput\.)+(\w+)/g)) {
    const field = (bare ?? marked)!
    if (Object.hasOwn(fields, field)) warn(`write \${input.${field}} in it`)
  }
  for (const [, field] of key.matchAll(/\{ *(?:input\.)?(\w+)[\w.]* *\}/g)) {
    if (Object.hasOwn(fields, field!)) continue
    const known = Object.keys(fields).join(', ') || 'it has none'
    warn(`"${field}" is not a field of its input, so write \${input.NAME} with one of them (${known})`)
  }
}

/** Checks the option `outage`, and returns it as the API takes it. */
function outageOf(name: string, outage: Duration | undefined): string | undefined {
  const place = `option outage of workflow "${name}"`
  if ((milliseconds(outage, place) ?? Infinity) < 1000) {
    throw new TypeError(
      `invalid duration ${outage} as the ${place}; use at least 1000 milliseconds, or a string such as '15m'`,
    )
  }
  return duration(outage)
}

/** Checks the option `thread`, and returns it as the API takes it. */
function threadOf(name: string, thread: WorkflowThread | undefined, concurrency: unknown): WorkflowThread | undefined {
  if (thread === undefined) return undefined
  const place = `workflow "${name}"`
  if (typeof thread?.key !== 'string') {
    throw new TypeError(`invalid thread of ${place}; use an object with a key, such as { key: '\${input.chat}' }`)
  }
  checkOptions(thread, ['key', 'name', 'keep', 'overflow', 'confirm'], `the thread of ${place}`)
  if (concurrency) {
    throw new TypeError(`${place} has both thread and concurrency; leave out concurrency, since turns never overlap`)
  }
  if (!['queue', 'cancel_running', 'refuse'].includes(thread.overflow ?? 'queue')) {
    const advice = "use 'queue', 'cancel_running' or 'refuse'"
    throw new TypeError(`invalid overflow "${thread.overflow}" of the thread of ${place}; ${advice}`)
  }
  milliseconds(thread.keep, `option keep of the thread of ${place}`)
  return { ...thread, keep: duration(thread.keep), confirm: namesOf(thread.confirm, `confirm of ${place}`) }
}
