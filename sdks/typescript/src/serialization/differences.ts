// Compares a value with what has arrived for it, as its user would: by content, class and time zone.

import { types } from 'node:util'
import { hasToJson, isLiteral, type Loss, zoneOf } from './losses.js'
import type { Path } from './packing.js'

const DEEPEST = 200

/** A part of a value, and what stands in its place in another. */
export interface Difference extends Loss {
  other: unknown
}

/** Returns the outermost places at which two values differ. A member that is `undefined` equals a missing one. */
export function differences(value: unknown, arrived: unknown): Difference[] {
  const [found, path]: [Difference[], Path] = [[], []]
  // A transform may link the objects that it builds to each other.
  const parents = new Set<object>()
  const visit = (part: unknown, other: unknown): void => {
    if (part === other || Object.is(part, other)) return
    const verdict = isObject(part) && isObject(other) && compareWhole(part, other)
    if (verdict === false) found.push({ path: [...path], part, other })
    if (verdict !== undefined || parents.has(part as object) || path.length > DEEPEST) return
    parents.add(part as object)
    const [ours, theirs] = [membersOf(part as object), membersOf(other as object)]
    for (const key of new Set([...ours.keys(), ...theirs.keys()])) {
      path.push(key)
      visit(ours.get(key), theirs.get(key))
      path.pop()
    }
    parents.delete(part as object)
  }
  visit(value, arrived)
  return found
}

/** Returns a copy that neither the sender nor a transform can change for the other. It shares instances of classes. */
export function snapshot(value: unknown): unknown {
  if (!isObject(value)) return value
  if (Array.isArray(value)) return Array.from(value, snapshot)
  if (value.constructor === Date) return new Date(Number(value))
  if (value.constructor === Set) return new Set(Array.from(value as Set<unknown>, snapshot))
  const copy = (entries: Iterable<[unknown, unknown]>) =>
    Array.from(entries, ([key, member]): [unknown, unknown] => [key, snapshot(member)])
  if (value.constructor === Map) return new Map(copy(value as Map<unknown, unknown>))
  return isLiteral(value) && !hasToJson(value) ? Object.fromEntries(copy(Object.entries(value))) : value
}

/** Whether two objects are equal, or nothing if that depends on their members. */
function compareWhole(one: object, other: object): boolean | undefined {
  if (classOf(one) !== classOf(other) || zoneOf(one) !== zoneOf(other)) return false
  if (hasToJson(one) !== hasToJson(other) || sizeOf(one) !== sizeOf(other)) return false
  if (types.isDate(one)) return Object.is(Number(one), Number(other))
  if (types.isTypedArray(one)) return one.every((item, at) => item === other[at as never])
  if (!hasToJson(one) || !hasToJson(other)) return undefined
  if (differences(one.toJSON(), other.toJSON()).length) return false
  // The fields of a library's value, such as a time or a decimal, also have caches.
  const { equals } = one as { equals?: unknown }
  return typeof equals === 'function' ? !!equals.call(one, other) : undefined
}

/** A class goes by its name, since a module may have been executed again. */
function classOf(value: object): string | undefined {
  return Array.isArray(value) ? 'Array' : isLiteral(value) ? 'Object' : value.constructor?.name
}

function sizeOf(value: object): number | undefined {
  if (Array.isArray(value) || types.isTypedArray(value)) return value.length
  return types.isSet(value) || types.isMap(value) ? value.size : undefined
}

/** An instance's methods, and the fields that their names mark as private, do not count. */
function membersOf(value: object): Map<unknown, unknown> {
  if (types.isMap(value)) {
    // Only a transform gives a map such keys, and it makes new ones each time.
    return [...value.keys()].some(isObject) ? new Map([...value].entries()) : value
  }
  if (Array.isArray(value) || types.isSet(value)) return new Map([...(value as Iterable<unknown>)].entries())
  const isInstance = !isLiteral(value)
  const counts = ([name, field]: [string, unknown]) => typeof field !== 'function' && !(isInstance && name[0] === '_')
  return new Map(Object.entries(value).filter(counts))
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null
}
