// The values and signals of LangChain and LangGraph, which work only as instances of their own classes.
//
// A replay in a new process has met none of those, so it takes them from the application's copy of the packages.

import { createRequire } from 'node:module'
import { resolve } from 'node:path'
import { detached } from '../support/detached.js'

type Fields = Record<string, unknown>
type Class = new (...args: unknown[]) => object
type Exports = Record<string, unknown>

const PACKAGES = ['@langchain/langgraph', '@langchain/core/messages']
const VALUES = /^(Command|Send|Overwrite|[A-Z]\w*Message(Chunk)?)$/
const SIGNALS = /^(GraphBubbleUp|GraphInterrupt|NodeInterrupt|GraphDrained|ParentCommand)$/
// Importing LangGraph sets it.
const MARK = Symbol.for('ls:tracing_async_local_storage')

const exported: Exports = {}
const names = new Map<unknown, string>()
let loading: Promise<void> | undefined
let isLoaded = false

/** The record names a class that is not loaded. */
export class MissingClass extends TypeError {}

/** Loads the classes. Returns nothing once that is done. */
export function loadClasses(): Promise<void> | undefined {
  if (isLoaded) return undefined
  return (loading ??= detached(() => Promise.all(PACKAGES.map(load)).then(() => void (isLoaded = true))))
}

/** Loads the classes if the process uses LangGraph. Loading at a call's end would let later ends pass that one. */
export function preloadClasses(): Promise<void> | undefined {
  return MARK in globalThis ? loadClasses() : undefined
}

/** Whether JSON looks as if one of the values has written a part of it. */
export function mayHaveValues(json: string): boolean {
  return /"(lc":1,|lg_name":|__overwrite__":)/.test(json)
}

/** The name of a value's class with the fields that rebuild it, if it is one of the values. */
export function describeValue(value: object): [name: string, fields: Fields] | undefined {
  const name = names.get(value.constructor)
  return name ? [name, ownFields(value)] : undefined
}

/** Builds a value from what `describeValue` has returned. Throws `MissingClass`. */
export function buildValue(name: string, fields: Fields): object {
  const Value = VALUES.test(name) && (exported[name] as Class | undefined)
  if (!Value) throw new MissingClass(`the record has a ${name}, whose class is missing; install ${PACKAGES[0]}`)
  return Object.assign(name === 'Send' ? new Value(fields.node, fields.args) : new Value({ ...fields }), fields)
}

/** Whether code throws this to steer its graph, as `interrupt` does, so that another attempt would be wrong. */
export function isSignal(error: unknown): error is Error & { is_bubble_up: true } {
  return error instanceof Error && 'is_bubble_up' in error && error.is_bubble_up === true
}

/** Makes an error a signal again, with the nearest of these classes. */
export function restoreSignal(error: Error, classes: string[], fields: Fields): void {
  const Signal = classes.map((name) => SIGNALS.test(name) && (exported[name] as Class | undefined)).find(Boolean)
  if (Signal) Object.setPrototypeOf(error, Signal.prototype as object)
  else Object.defineProperty(error, 'is_bubble_up', { value: true })
  Object.assign(error, fields)
}

/**
 * Does to the calling node what the step behind a recorded interrupt did: it takes the answers to earlier questions.
 * The interrupt gets its present id, since that is made from the time of a checkpoint.
 */
export function renewInterrupt(error: Error): void {
  const [question, ...others] = interruptsOf(error)
  const interrupt = exported.interrupt as ((value: unknown) => unknown) | undefined
  if (!interrupt || !question?.id || others.length) return
  try {
    for (;;) interrupt(question.value)
  } catch (thrown) {
    question.id = interruptsOf(thrown)[0]?.id ?? question.id
  }
}

/** What LangGraph keeps for a running node: the index of its latest question, and the answers that it has taken. */
export interface Questions {
  interruptCounter: number
  resume: unknown[]
}

/** The questions of the node that the calling code belongs to, if there is one. */
export function questionsOfNode(): Questions | undefined {
  type Config = { configurable?: { __pregel_scratchpad?: Questions } } | undefined
  const questions = (exported.getConfig as (() => Config) | undefined)?.()?.configurable?.__pregel_scratchpad
  return Array.isArray(questions?.resume) ? questions : undefined
}

/** Lets the calling node take its answers up to the index `last`, as far as it has any. */
export function takeAnswers(questions: Questions, last: number): void {
  for (let index = questions.interruptCounter; index < last; index++) {
    try {
      ;(exported.interrupt as (value: unknown) => unknown)(null)
    } catch {
      return void (questions.interruptCounter = index)
    }
  }
}

/** The fields of a value or a signal, without those that its class sets. */
export function ownFields(value: object): Fields {
  const kept = Object.entries(value).filter(([name, field]) => field !== undefined && !/^l[cg]_/.test(name))
  return Object.fromEntries(kept)
}

function interruptsOf(error: unknown): { id?: string; value?: unknown }[] {
  return (isSignal(error) && (error as { interrupts?: [] }).interrupts) || []
}

async function load(specifier: string): Promise<void> {
  // Without the package, its values come back as JSON with a warning.
  const found = required(specifier) ?? (await import(/* webpackIgnore: true */ specifier).catch(() => ({})))
  for (const [name, member] of Object.entries(found as Exports)) {
    exported[name] ??= member
    if (VALUES.test(name)) names.set(member, name)
  }
}

/** An application in CommonJS has another build of a package than `import` would load. */
function required(specifier: string): unknown {
  try {
    const require = createRequire(resolve(process.argv[1] ?? 'index.js'))
    return require.cache[require.resolve(specifier)]?.exports
  } catch {
    return undefined
  }
}
