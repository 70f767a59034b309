// A worker's settings, their checks, and what follows from them.

import { hostname } from 'node:os'
import { parse } from 'node:path'
import { inspect } from 'node:util'
import type { AroundStep } from '../engine/around.js'
import type { StayLimits } from '../engine/stays.js'
import { CraneError, type ErrorClass } from '../errors.js'
import { type Connection, endpoints } from '../http/endpoint.js'
import { LEVELS, type Logger } from '../protocol/logger.js'
import { type Duration, milliseconds } from '../serialization/values.js'
import { withoutCredentials } from '../support/redaction.js'
import { checkVersion } from './code-version.js'

// Each request names all held tasks, and must have room for a result beside them.
const MAX_SLOTS = 1_000
const MAX_WORKFLOW_SLOTS = 4_000

/** The settings of a worker. */
export interface WorkerOptions extends Connection {
  /** A label for people. Default: `SCRIPT@HOST:PID`. */
  name?: string
  /** Tasks at the same time. Default: 64. */
  slots?: number
  /** How long running tasks get when the worker stops. Default: 25 s. */
  graceMs?: number
  /** Gets the worker's messages. Default: standard error. */
  log?: (message: string) => void
  /** Called when plans can name the tools. With several processes, only in their supervisor. */
  onReady?: () => void
  /** Workflows in memory at the same time. A suspended one needs no slot. Default: 1,000. */
  workflowSlots?: number
  /** How long a waiting workflow may stay in memory if its replay is expensive. With 0, none stays. Default: '1h'. */
  maxStay?: Duration
  /** The estimated bytes that those workflows may take together. Default: 256 MiB. */
  stayMemory?: number
  /** Classes of errors that workflows catch as themselves. Subclasses of `Permanent` and `Transient` need no entry. */
  errors?: ErrorClass[]
  /** Where `ctx.logger` of workflows and tools writes. Default: `console`. */
  logger?: Logger
  /** Where the embedded node keeps its runs. It is used unless `server` or CRANE_SERVER is set. Default: ./crane-data. */
  dataDir?: string
  /**
   * Names its code. An open run stays with its version while a worker has that.
   * Default: CRANE_CODE_VERSION, or else a hash of the workflows' source files.
   */
  version?: string
  /** Whether it begins runs, besides continuing those of its version. Default: true, unless CRANE_NEW_RUNS is 0. */
  newRuns?: boolean
  /** Wraps each attempt of a step or a tool, such as in a span or a database session: `(run, step) => run()`. */
  aroundStep?: AroundStep
}

const isString = (value: unknown) => typeof value === 'string'
const isFunction = (value: unknown) => typeof value === 'function'

const TYPES: { [Name in keyof WorkerOptions]: [fits: (value: unknown) => boolean, wanted: string] } = {
  name: [isString, 'a string'],
  token: [isString, 'a string'],
  dataDir: [isString, 'a path as a string'],
  onReady: [isFunction, 'a function'],
  log: [isFunction, 'a function'],
  logger: [(value) => LEVELS.every((level) => isFunction((value as Logger)[level])), 'an object like console'],
  errors: [(value) => Array.isArray(value) && value.every(isFunction), 'an array of classes'],
}

/** Throws for a setting of the wrong type. It shows no value, which may be a secret. */
export function checkTypes(options: WorkerOptions): void {
  for (const [name, [fits, wanted]] of Object.entries(TYPES)) {
    const value = options[name as keyof WorkerOptions]
    if (value === undefined || (value !== null && fits(value))) continue
    throw new TypeError(`invalid ${name} of type ${value === null ? 'null' : typeof value}; use ${wanted}`)
  }
}

/** Throws for a setting that no worker can have. */
export function checkSettings(options: WorkerOptions): void {
  checkVersion(options)
  stayLimits(options)
  if (options.aroundStep === undefined || typeof options.aroundStep === 'function') return
  throw new TypeError(`invalid aroundStep ${inspect(options.aroundStep)}; use a function, such as (run) => run()`)
}

/** Stands for its server. */
export function placeOf({ server, token, proxy, dataDir }: WorkerOptions): string {
  return JSON.stringify([server, token, proxy, dataDir])
}

/** A worker that is made for another server, or to keep another version alive, does not take a worker's place. */
export function isSameWorker(one: WorkerOptions, other: WorkerOptions): boolean {
  return placeOf(one) === placeOf(other) && one.version === other.version
}

/** Throws for a setting with which a worker cannot serve. */
export function checkServing(options: WorkerOptions): void {
  const { server, graceMs } = options
  checkSlots(options)
  if (graceMs != null && (typeof graceMs !== 'number' || Number.isNaN(graceMs))) {
    throw new TypeError(`invalid graceMs ${inspect(graceMs)}; use a number of milliseconds, such as 25_000`)
  }
  if (!server) return
  if (typeof server !== 'string') {
    throw new TypeError(`invalid server ${withoutCredentials(String(server))}; use a URL as a string`)
  }
  for (const endpoint of endpoints(options)) endpoint.close()
}

/** Throws unless both numbers of slots are in their ranges. */
export function checkSlots({ slots = 1, workflowSlots = 1 }: WorkerOptions): void {
  checkRange('slots', slots, MAX_SLOTS)
  checkRange('workflowSlots', workflowSlots, MAX_WORKFLOW_SLOTS)
}

function checkRange(name: string, slots: number, most: number): void {
  if (Number.isInteger(slots) && slots >= 1 && slots <= most) return
  throw new CraneError(`invalid ${name} ${inspect(slots)}; use 1 to ${most}, and more processes for more`)
}

/** A worker that takes no new runs is on its way out, so nothing stays there. */
export function stayLimits({ maxStay = '1h', stayMemory = 256 * 2 ** 20 }: WorkerOptions): StayLimits {
  if (typeof stayMemory !== 'number' || !(stayMemory >= 0)) {
    throw new TypeError(`invalid stayMemory ${inspect(stayMemory)}; use a number of bytes, such as 512 * 2 ** 20`)
  }
  return { maxStayMs: milliseconds(maxStay, 'option maxStay')!, stayMemory }
}

/** The label of a worker without a `name`. */
export function defaultName(): string {
  // A label has at most 128 bytes.
  const script = Buffer.from(parse(process.argv[1] ?? 'node').name).toString('utf8', 0, 48)
  return `${script}@${hostname().slice(0, 64)}:${process.pid}`
}

/** Whether Crane has started this process with `--work`. */
export function isWorkProcess(): boolean {
  return process.env.CRANE_WORK === '1'
}
