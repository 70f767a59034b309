// JSON that names classes, for values that no schema describes.
//
// Plain JSON stands for itself, a built-in value is `{ $class, value }`, and any other instance `{ $class, fields }`.
// One of LangChain's values is `{ $class, langchain }`.

import { EventEmitter } from 'node:events'
import { hasPrivateState, hidesContent, isPlain, typeName } from './content.js'
import { decode } from './decode.js'
import { files, withFiles } from './file-values.js'
import { buildValue, describeValue } from './langchain.js'

const DEEPEST = 100
// From here on, a number is written with an exponent.
const EXPONENTIAL = 1e21

/** The keys that lead to a part of a value. */
export type Path = unknown[]

/** How a value is packed. */
export interface Packing {
  /** Whether a member is written. */
  keeps?(holder: object, path: Path, value: unknown): boolean
  /** Whether `unpack` will know the class of an instance. If not, it comes back as a plain object. */
  knows?(instance: object, path: Path): boolean
}

/** A part of a value would not come back. The message names it. */
export class Unpackable extends Error {}

const BUILDERS: Record<string, ((value: never) => unknown) | undefined> = {
  undefined: () => undefined,
  number: Number,
  bigint: BigInt,
  Date: (time: string | null) => new Date(time ?? NaN),
  URL: (href: string) => new URL(href),
  Buffer: (text: string) => Buffer.from(text, 'base64'),
  Uint8Array: (text: string) => new Uint8Array(Buffer.from(text, 'base64')),
  Set: (items: unknown[]) => new Set(items),
  Map: (pairs: [unknown, unknown][]) => new Map(pairs),
  Object: (pairs: [string, unknown][]) => Object.fromEntries(pairs),
}

/** The JSON data for a value. Throws `Unpackable`. */
export function pack(value: unknown, path: Path, packing: Packing = {}): unknown {
  if (value === null || typeof value === 'string' || typeof value === 'boolean') return value
  if (Number.isFinite(value) && !isLong(value)) return value
  if (value === undefined) return { $class: 'undefined' }
  if (typeof value === 'number' || typeof value === 'bigint') return { $class: typeof value, value: String(value) }
  if (typeof value !== 'object') throw new Unpackable(`${dotted(path, true)} is a ${typeof value}`)
  if (path.length > DEEPEST)
    throw new Unpackable(`${dotted(path.slice(0, 4))} contains itself, or is nested too deeply`)
  const items = (all: Iterable<unknown>) => Array.from(all, (item, at) => pack(item, [...path, at], packing))
  const members = (all: Map<unknown, unknown>) =>
    [...all].flatMap(([key, item]): [unknown, unknown][] => {
      const at = [...path, key]
      return packing.keeps?.(value, at, item) === false ? [] : [[pack(key, path), pack(item, at, packing)]]
    })
  if (Array.isArray(value)) return items(value)
  switch (value.constructor) {
    case Date:
    case URL:
      return { $class: value.constructor.name, value: (value as Date).toJSON() }
    case Buffer:
    case Uint8Array:
      return { $class: value.constructor.name, value: Buffer.from(value as Uint8Array).toString('base64') }
    case Set:
      return { $class: 'Set', value: items(value as Set<unknown>) }
    case Map:
      return { $class: 'Map', value: members(value as Map<unknown, unknown>) }
  }
  const theirs = describeValue(value)
  if (theirs) return { $class: theirs[0], langchain: pack(theirs[1], path, packing) }
  const isInstance = !isPlain(value) && value.constructor !== files.File
  if (isInstance && (!isRecord(value) || hasPrivateState(value))) {
    throw new Unpackable(`${dotted(path, true)} is ${typeName(value)}`)
  }
  const fields = members(fieldsOf(value))
  if (isInstance && packing.knows?.(value, path)) {
    return { $class: value.constructor.name, fields: Object.fromEntries(fields) }
  }
  return '$class' in value ? { $class: 'Object', value: fields } : Object.fromEntries(fields)
}

/** Builds a value again, without constructors. Throws if `classes`, which has prototypes by name, lacks one. */
export function unpack(data: unknown, classes?: Map<string, object>): unknown {
  if (typeof data !== 'object' || data === null) return data
  if (Array.isArray(data)) return data.map((item) => unpack(item, classes))
  const { $class: name, value, fields } = data as { $class?: string; value?: unknown; fields?: object }
  if (name === undefined) {
    const built = Object.fromEntries(Object.entries(data).map(([key, item]) => [key, unpack(item, classes)]))
    return '$file' in built ? withFiles(built) : built
  }
  if ('langchain' in data) return buildValue(name, unpack(data.langchain, classes) as Record<string, unknown>)
  if (!fields) return BUILDERS[name]!(unpack(value, classes) as never)
  const prototype = classes?.get(name)
  if (!prototype) throw new TypeError(`no argument has an instance of ${name}`)
  return Object.setPrototypeOf(unpack(fields, classes), prototype)
}

/** Whether it is a whole number whose digits would come back as another type. The node keeps at most 64 bits. */
export function isLong(value: unknown): boolean {
  if (typeof value !== 'number' && typeof value !== 'bigint') return false
  if (Math.abs(Number(value)) <= Number.MAX_SAFE_INTEGER || Math.abs(Number(value)) >= EXPONENTIAL) return false
  return value >= 2 ** 64 || value < -(2 ** 63) || decode(String(value)) !== value
}

/** Whether an instance consists of its fields. A client or a pool does not: it has events, or functions of its own. */
export function isRecord(value: object): boolean {
  if (value instanceof EventEmitter || value instanceof EventTarget || ArrayBuffer.isView(value)) return false
  return ![...fieldsOf(value).values()].some((field) => typeof field === 'function') && !hidesContent(value)
}

/** The enumerable fields that an object holds itself. No getter is called. */
export function fieldsOf(value: object): Map<unknown, unknown> {
  const fields = new Map<unknown, unknown>()
  for (const key of Object.keys(value)) {
    const field = Object.getOwnPropertyDescriptor(value, key)
    if (field && 'value' in field) fields.set(key, field.value)
  }
  return fields
}

/** A path as in code. If it `isGeneral`, it is the same for all items, so that a loop gives one warning. */
export function dotted([first, ...keys]: Path, isGeneral = false): string {
  const parts = keys.map((key) => (typeof key === 'number' ? `[${isGeneral ? '' : key}]` : `.${String(key)}`))
  return String(first) + parts.join('')
}
