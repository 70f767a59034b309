// What a schema has done to a stored value besides rebuilding it: which fields it has dropped, and which it has changed.

import { isPlain } from './content.js'
import type { Path } from './paths.js'

/** The places of the fields of `stored` that `parsed` lacks. */
export function droppedFields(stored: unknown, parsed: unknown): Path[] {
  return places(stored, parsed, (before, after) => before !== undefined && after === undefined)
}

/** The places at which `parsed` has another value of the same type, or a list of another length. */
export function transformedParts(stored: unknown, parsed: unknown): Path[] {
  return places(stored, parsed, (before, after) => {
    if (Array.isArray(before) && Array.isArray(after)) return before.length !== after.length
    return typeof before === typeof after && typeof before !== 'object'
  })
}

/** Returns `parsed` with the stored values at these places, as far as its fields can take them. */
export function withStored(parsed: unknown, stored: unknown, paths: Path[]): unknown {
  return paths.reduce((value, path) => put(value, stored, path), parsed)
}

/** Whether a value has something at a place. Any item of a list will do, since items move. */
export function hasPart(value: unknown, [key, ...rest]: Path): boolean {
  if (key === undefined) return value !== undefined
  const form = shown(value)
  return (Array.isArray(form) && typeof key === 'number' ? form : [memberOf(form, key)]).some((part) =>
    hasPart(part, rest),
  )
}

/** The part at a place of a value's JSON form. */
function partAt(value: unknown, path: Path): unknown {
  return path.reduce((part, key) => memberOf(shown(part), key), value)
}

/** Whether a place is inside an instance of the same class of the user's in both values. */
export function isInSameClass(one: unknown, other: unknown, path: Path): boolean {
  if (!isObject(one) || !isObject(other)) return false
  const isBuiltIn = isPlain(one) || [Array, Map, Set, Date].some((kind) => one instanceof kind)
  if (!isBuiltIn && one.constructor === other.constructor) return true
  const head = path.slice(0, 1)
  return path.length > 0 && isInSameClass(partAt(one, head), partAt(other, head), path.slice(1))
}

function places(stored: unknown, parsed: unknown, isWanted: (before: unknown, after: unknown) => boolean): Path[] {
  const [found, path]: [Path[], Path] = [[], []]
  const visit = (one: unknown, other: unknown): void => {
    // A date has several spellings.
    if (Object.is(one, other) || (other instanceof Date && typeof one === 'string' && Date.parse(one) === +other))
      return
    const [before, after] = [shown(one), shown(other)]
    if (before !== after && isWanted(before, after)) return void found.push([...path])
    if (!isObject(before) || !isObject(after) || Array.isArray(before) !== Array.isArray(after)) return
    if (Array.isArray(before) && before.length !== (after as unknown[]).length) return
    for (const key of Array.isArray(before) || before instanceof Map ? before.keys() : Object.keys(before)) {
      path.push(key as PropertyKey)
      visit(memberOf(before, key), memberOf(after, key))
      path.pop()
    }
  }
  visit(stored, parsed)
  return found
}

function put(parsed: unknown, stored: unknown, path: Path): unknown {
  const [key, ...rest] = path
  if (parsed instanceof Date) return new Date(stored as string)
  if (parsed instanceof Set) return new Set(put([...parsed], shown(stored), path) as unknown[])
  if (key === undefined) return isObject(parsed) && !Array.isArray(parsed) ? parsed : stored
  if (!isObject(parsed) || memberOf(parsed, key) === undefined) return parsed
  const part = put(memberOf(parsed, key), partAt(stored, [key]), rest)
  if (parsed instanceof Map) return parsed.set(key, part)
  if (Reflect.set(parsed, key, part)) return parsed
  // `readonly` freezes what it has parsed.
  if (Array.isArray(parsed)) return parsed.with(key as number, part)
  return isPlain(parsed) ? { ...parsed, [key]: part } : parsed
}

function shown(value: unknown): unknown {
  if (value instanceof Set) return [...value]
  return isObject(value) && typeof (value as Date).toJSON === 'function' ? (value as Date).toJSON() : value
}

function memberOf(holder: unknown, key: unknown): unknown {
  return holder instanceof Map ? holder.get(key) : isObject(holder) ? holder[key as never] : undefined
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null
}
