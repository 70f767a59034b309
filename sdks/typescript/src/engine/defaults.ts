// Copies of the defaults that a workflow passes to `ctx.state`. A default may be a constant, which all runs share.

import { inspect, types } from 'node:util'
import type { z } from 'zod'
import { Permanent } from '../errors.js'
import { hasPrivateState, isPlain, typeName } from '../serialization/content.js'
import { decode } from '../serialization/decode.js'
import { encode } from '../serialization/encode.js'
import { files, withFiles } from '../serialization/file-values.js'
import { fieldsOf, isRecord } from '../serialization/packing.js'
import { changedPlace } from './lenient-outputs.js'
import { rebuildNow } from './recorded-outputs.js'
import type { Scope } from './scope.js'
import { misused, warn } from './warnings.js'

const ADVICE = 'remove it from the default value, and create it inside the workflow'
const WHOLE = { depth: null, maxArrayLength: null, maxStringLength: null }

/** Each object that was handed out without a copy: its content at first, and how many attempts have got it. */
const uncopied = new WeakMap<object, { content: string | undefined; attempts: number }>()
const byAttempt = new WeakMap<Scope['attempt'], Set<object>>()

/**
 * Returns a deep copy with the same classes.
 *
 * Only a constructor can make private fields, and functions that are bound to an instance. Unless the schema rebuilds
 * such an object, the attempt gets the original, and `refuseSharedChanges` watches it.
 */
export function copyOf(scope: Scope, value: unknown, schema?: z.ZodType): unknown {
  const shared = new Set<object>()
  const copy = clone(value, shared)
  if (!shared.size) return copy
  const built = schema && rebuilt(value, schema)
  if (built) return built
  const own = byAttempt.get(scope.attempt) ?? new Set()
  byAttempt.set(scope.attempt, own)
  for (const part of shared) {
    if (own.has(part)) continue
    const known = uncopied.get(part) ?? { content: contentOf(part), attempts: 0 }
    uncopied.set(part, known)
    own.add(part)
    if (++known.attempts > 1 && known.content === undefined) {
      warn(
        scope,
        'misuse',
        `the default of ctx.state has ${typeName(part)}, which cannot be copied, so runs share it; ${ADVICE}`,
      )
    }
  }
  refuseSharedChanges(scope)
  return copy
}

/** Throws if the attempt shares a part of a default with another attempt, and one of them has changed it. */
export function refuseSharedChanges(scope: Scope): void {
  for (const part of byAttempt.get(scope.attempt) ?? []) {
    const { content, attempts } = uncopied.get(part)!
    if (attempts === 1 || contentOf(part) === content) continue
    const problem = `the default of ctx.state has ${typeName(part)}, which cannot be copied, and a run changed it`
    throw misused(new Permanent(`${problem}; ${ADVICE}`), scope)
  }
}

/** Replaces the members that a schema has added to `json` by copies. Zod copies only the top level of a default. */
export function copyAdded(value: unknown, json: unknown): unknown {
  if (!isObject(value) || !isObject(json) || value === json) return value
  for (const [key, member] of membersOf(value)) {
    const given: unknown = json instanceof Map ? json.get(key) : json[key as never]
    if (given !== undefined) copyAdded(member, given)
    else if (!(value instanceof Map)) Reflect.set(value, key as string, clone(member, new Set()))
  }
  return value
}

/** Adds the objects that it cannot copy to `shared`. */
function clone(value: unknown, shared: Set<object>, made = new Map<object, object>()): unknown {
  if (!isObject(value) || value.constructor === files.File) return value
  if (made.has(value)) return made.get(value)
  if (value.constructor === URL) return new URL(value as URL)
  if (types.isTypedArray(value)) return Uint8Array.prototype.slice.call(value)
  const copy = blank(value)
  if (!copy) {
    shared.add(value)
    return value
  }
  made.set(value, copy)
  const of = (part: unknown) => clone(part, shared, made)
  if (copy instanceof Map) for (const [key, item] of value as typeof copy) copy.set(of(key), of(item))
  if (copy instanceof Set) for (const item of value as typeof copy) copy.add(of(item))
  for (const key of Reflect.ownKeys(value)) {
    if (Object.hasOwn(copy, key)) continue
    const field = Object.getOwnPropertyDescriptor(value, key)!
    const content = 'value' in field && { value: of(field.value), writable: true }
    Object.defineProperty(copy, key, { ...field, ...content, configurable: true })
  }
  return Object.setPrototypeOf(copy, Object.getPrototypeOf(value) as object | null)
}

/** An object of the same built-in kind without members, unless the class needs its constructor. */
function blank(value: object): object | undefined {
  if (isPlain(value)) return {}
  if (hasPrivateState(value)) return undefined
  if (Array.isArray(value)) return new Array<unknown>(value.length)
  if (types.isMap(value)) return new Map()
  if (types.isSet(value)) return new Set()
  if (types.isDate(value) || types.isRegExp(value) || types.isArrayBuffer(value)) return structuredClone(value)
  return isRecord(value) ? {} : undefined
}

/** What the schema makes of a value's JSON, if that is the same value. */
function rebuilt(value: unknown, schema: z.ZodType): unknown {
  try {
    const json = encode(value, 'default')!
    if (changedPlace(value, json, schema, 'default')) return undefined
    const built = rebuildNow(schema, withFiles(decode(json)))
    return built?.constructor === value?.constructor && encode(built, 'default') === json ? built : undefined
  } catch {
    return undefined
  }
}

/** A text that changes with the object, unless private fields hide its content. */
function contentOf(value: object): string | undefined {
  if (hasPrivateState(value) && !('toJSON' in value)) return undefined
  try {
    return inspect('toJSON' in value ? (value as Date).toJSON() : value, WHOLE)
  } catch {
    return undefined
  }
}

function membersOf(value: object): Map<unknown, unknown> {
  return value instanceof Map ? value : fieldsOf(value)
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null
}
