// The checks of a worker's settings, and what follows from them.

import { hostname } from 'node:os'
import { parse } from 'node:path'
import { inspect } from 'node:util'
import type { StayLimits } from '../engine/stays.js'
import { CraneError } from '../errors.js'
import { endpoints } from '../http/endpoint.js'
import { LEVELS, type Logger } from '../protocol/logger.js'
import { milliseconds } from '../serialization/values.js'
import { checkVersion } from './code-version.js'
import type { WorkerOptions } from './worker.js'

// Each request names all held tasks, and must have room for a result beside them.
const MAX_SLOTS = 1_000
const MAX_WORKFLOW_SLOTS = 4_000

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
  if (typeof server !== 'string') throw new TypeError(`invalid server ${inspect(server)}; use a URL as a string`)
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
