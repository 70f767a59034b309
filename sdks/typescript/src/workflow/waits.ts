// The requests for timers, approvals, questions, signals and the messages of a thread.

import { z } from 'zod'
import { approversOf, type Deciders } from '../engine/approvals.js'
import { Call, type Request } from '../engine/call.js'
import { make } from '../engine/calls.js'
import { canonical } from '../engine/identity.js'
import { checkOptions, members } from '../engine/options.js'
import { reader } from '../engine/recorded-outputs.js'
import { currentScope, type Scope } from '../engine/scope.js'
import { SIGNAL } from '../engine/signals.js'
import { warn } from '../engine/warnings.js'
import { ambiguity } from '../serialization/ambiguities.js'
import { markRebuilt } from '../serialization/classes.js'
import { encode } from '../serialization/encode.js'
import type { FileValue } from '../serialization/file-values.js'
import { type Approvers, type Duration, duration, milliseconds } from '../serialization/values.js'

/** The options of `ctx.sleep`. */
export interface SleepOptions {
  /** A label, which becomes part of the wait's address. */
  name?: string
  /** Ends the wait. The function gets the signal's reason. */
  signal?: AbortSignal
  /** Lets the function make other calls before it awaits this one. Without it, that counts as a forgotten `await`. */
  background?: boolean
}

/** The options of a wait for a person or a signal. */
export interface WaitOptions<D = never> extends SleepOptions {
  /** How long to wait. With zero or less, it takes only what is there already. Default: for ever. */
  timeout?: Duration
  /** The result when the timeout has passed. Without it, the wait throws `Expired`. */
  default?: D
  /** Files that the person is shown with the question. */
  files?: FileValue[]
}

/** The options of `ctx.approve`. */
export interface ApprovalOptions<D = never> extends WaitOptions<D>, Deciders {
  /** Who may decide, such as `{ groups: ['finance'] }`. */
  approvers?: Approvers
}

/** The options of `ctx.inbox`. Without `within`, it returns at once. */
export interface InboxOptions extends Omit<SleepOptions, 'background'> {
  /** How long to gather messages. */
  within?: Duration
  /** Ends the gathering earlier, when no message has come for this long. It needs `within`. */
  quiet?: Duration
  /** The most messages. It returns as soon as it has so many. */
  limit?: number
}

const SLEEP_OPTIONS = ['name', 'signal', 'background']
const WAIT_OPTIONS = [...SLEEP_OPTIONS, 'timeout', 'default']
const MORE_OPTIONS = { approval: ['files', 'groups', 'notSubmitter', 'approvers'], ask: ['files'], signal: [] }
/** What the node has for a signal without data, and for `null`. */
const NO_DATA = { anyOf: [{ type: 'null' }, { type: 'object', additionalProperties: false }] }
const METHODS = { approval: 'ctx.approve', ask: 'ctx.ask', signal: 'ctx.signal' }

/** The request for a timer. It keeps its recorded end when its time is edited. */
export function sleep(time: Duration | Date, options: SleepOptions): Request {
  checkOptions(options, SLEEP_OPTIONS, 'ctx.sleep')
  if (typeof time !== 'string' && !Number.isFinite(Number(time ?? NaN))) {
    throw new TypeError(`invalid time ${String(time)} of ctx.sleep; use milliseconds, a string such as '3d', or a Date`)
  }
  if (typeof time === 'string') milliseconds(time, 'time of ctx.sleep')
  const wait = time instanceof Date ? { until: time.toISOString() } : { for: duration(time) }
  return { ...request('sleep', wait, wait, options), keeps: true, read: () => undefined }
}

/** The request for an approval, a question or a signal. */
export function question(
  kind: keyof typeof METHODS,
  text: string,
  schema: z.ZodType | undefined,
  options: ApprovalOptions<unknown>,
): Request {
  const method = METHODS[kind]
  checkOptions(options, [...WAIT_OPTIONS, ...MORE_OPTIONS[kind]], method)
  const approvers = approversOf(options, method)
  if (typeof text !== 'string') throw new TypeError(`invalid first argument of ${method}; use a string`)
  // The console and the page of a link show the files whose values stand in a question.
  for (const file of options.files ?? []) text += ` ${encode(file, 'files')}`
  if (typeof options.timeout === 'string') {
    // A deadline may have passed.
    const isOver =
      !milliseconds(options.timeout.replace(/^-/, ''), `timeout of ${method}`) || options.timeout[0] === '-'
    if (isOver) options = { ...options, timeout: 0 }
  }
  const fallback = 'default' in options ? canonical(options.default) : undefined
  if (fallback && options.timeout === undefined) {
    throw new TypeError(`${method} has a default but no timeout, so it would never be used; add timeout`)
  }
  const wait = {
    [kind]: text,
    schema:
      schema && (kind === 'signal' && schema._zod.def.type === 'null' ? NO_DATA : jsonSchema(schema, markRebuilt)),
    default: fallback && (options.default ?? null),
    approvers,
  }
  const read = schema ? checkingReader(schema, method, `${kind} "${text}"`) : reader(schema, method)
  return {
    ...request(kind === 'signal' ? SIGNAL + text : kind, wait, text, options),
    takesSignal: kind === 'signal',
    // The default need not fit the schema.
    read: (output) => (fallback && canonical(output) === fallback ? options.default : read(output)),
  }
}

/** Reads the data of a wait, and warns if it may have been sent as another class. */
function checkingReader(schema: z.ZodType, method: string, what: string): (json: unknown) => unknown {
  const [read, scope] = [reader(schema, method), currentScope()]
  return (json) => {
    const value = read(json) as Promise<unknown>
    const check = (parsed: unknown) => {
      const problem = ambiguity(schema, json, parsed, what)
      if (problem && scope) warn(scope, 'changed_value', problem)
    }
    // Beside the value, so that the function does not get it later than in the attempts of earlier releases.
    value.then(check).catch(() => {})
    return value
  }
}

/** The request for the inputs of the waiting messages. It keeps its recorded ones when its options are edited. */
export function inbox(options: InboxOptions, parse: (input: unknown) => Promise<unknown>): Request {
  checkOptions(options, ['within', 'quiet', 'limit', 'name', 'signal'], 'ctx.inbox')
  const { within, quiet, limit } = options
  for (const [name, time] of Object.entries({ within, quiet })) {
    // A negative number counts as zero, since a deadline may have passed.
    if (typeof time !== 'number') milliseconds(time, `option ${name} of ctx.inbox`)
  }
  if (quiet !== undefined && within === undefined) {
    throw new TypeError('ctx.inbox has quiet but no within, so steady messages would hold it for ever; add within')
  }
  if (limit !== undefined && !(Number.isInteger(limit) && limit > 0)) {
    throw new TypeError(`invalid limit ${limit} of ctx.inbox; use a whole number from 1`)
  }
  const wait = { inbox: { quiet: duration(quiet), within: duration(within), limit } }
  const read = (messages: unknown) => Promise.all((messages as { input: unknown }[]).map(({ input }) => parse(input)))
  return { ...request('inbox', wait, null, options), takesMessages: true, read }
}

/** Waits for a signal, and again after one that fails a check which only zod knows, such as `refine`. */
export function untilFit(scope: Scope, schema: z.ZodType, build: () => Request): Promise<unknown> {
  // Earlier releases have dropped a signal without data, and a replay must do so again. The note tells their waits apart.
  const note = () => `no_data:${Call.of(promise)!.id}`
  const wantsNoData = ['null', 'void', 'undefined'].includes(schema._zod.def.type)
  const promise: Promise<unknown> = make(scope, () => {
    const request = build()
    const passOver = (error: Error) => {
      const call = Call.of(promise)!
      if (call.isCancelled || scope.attempt.record.usesLegacyRules) throw error
      const problem =
        `discarded a signal that fails a check of its schema (${error?.message}), and is still waiting; ` +
        'send one that fits'
      warn(scope, 'unfit_signal', `the wait for ${request.target.slice(SIGNAL.length)} ${problem}`, call.step)
      const next = untilFit(scope, schema, build)
      call.successor = Call.of(next)
      return next
    }
    const read = (output: unknown) => {
      const isNoData = wantsNoData && canonical(output) === '{}' && scope.attempt.record.get(note())
      const value = request.read(isNoData ? null : output)
      return value instanceof Promise ? whenChecked(Call.of(promise)!, value, passOver) : value
    }
    return { ...request, read }
  })
  if (wantsNoData && Call.of(promise)?.isNew && !scope.isOver) scope.attempt.remember(note(), true, scope.id)
  return promise
}

/** Ends as the check of a signal does, unless the wait is withdrawn meanwhile, which gives the signal back. */
function whenChecked(call: Call, check: Promise<unknown>, onUnfit: (error: Error) => unknown): Promise<unknown> {
  const { record, signals, wake } = call.scope.attempt
  if (record.beganWithDrops) signals.checking.add(call)
  const unlessUnread =
    <T>(next: (end: T) => unknown) =>
    (end: T) => {
      signals.endCheck(call)
      wake()
      if (!call.unread) return next(end)
      // The open calls of a scope that has ended are never settled.
      if (!call.isCancelled) return new Promise(() => {})
      void Promise.prototype.then.call(call.promise, undefined, () => {})
      throw call.unread.reason
    }
  return check.then(
    unlessUnread((value) => value),
    unlessUnread(onUnfit),
  )
}

/** What a person, a service or a model must send for a schema. */
export function jsonSchema(schema: z.ZodType, mark?: typeof markRebuilt): object {
  if (!(schema instanceof z.core.$ZodType)) throw new TypeError('invalid schema; use one of zod 4, such as z.string()')
  const json = z.toJSONSchema(schema, {
    io: 'input',
    unrepresentable: 'any',
    override({ zodSchema, jsonSchema }) {
      if (zodSchema._zod.def.type === 'date') Object.assign(jsonSchema, { type: 'string', format: 'date-time' })
      mark?.({ zodSchema, jsonSchema })
    },
  })
  return { ...json, $schema: undefined }
}

function request(target: string, wait: object, content: unknown, options: WaitOptions<unknown>): Request {
  const { name, timeout, signal, background } = options
  return {
    kind: 'wait',
    target,
    name,
    identity: canonical(content),
    members: members('wait', wait, undefined, { name, timeout }),
    keeps: false,
    isGuarded: false,
    mustBeAwaited: !background,
    signal,
    read: (output) => output,
  }
}
