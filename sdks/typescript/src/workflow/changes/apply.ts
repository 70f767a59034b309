// Makes a recorded change again. Each is an assignment, so making it twice is harmless.

import { isDeepStrictEqual } from 'node:util'
import { pack, type Packing, type Path, unpack } from '../packing.js'

/** One change. It has one of `set`, `remove`, `time` and `items`, and its values are packed. */
export interface Change {
  /** Its place, for people. */
  path: string
  /** The keys that lead there. */
  at: unknown
  set?: unknown
  remove?: boolean
  /** That of a date. */
  time?: unknown
  /** What the array or the set has from the index `from` on. */
  items?: unknown[]
  from?: number
  /** Whether it has lost or exchanged items, and so ends with these. */
  cut?: boolean
  /** Whether a new array takes its place. */
  copy?: boolean
  /** In the first change of a call: the calls that were running with some of the changed objects. */
  beside?: string[]
}

/** Makes a change in the values with these names. Throws if they have no such place. */
export function apply(change: Change, roots: Map<string, object>, classes: Map<string, object>): void {
  const [holder, key] = find(change, roots)
  if ('set' in change) return put(holder, key, unpack(change.set, classes))
  if (change.remove) return void (holder instanceof Map ? holder.delete(key) : delete holder[key as never])
  const target = get(holder, key)
  if ('time' in change) return void (target as Date).setTime(unpack(change.time) as number)
  const { from = 0, items = [], cut, copy } = change
  const list = Array.isArray(target) && !copy ? target : [...(target as Iterable<unknown>)]
  if (list.length < from) throw new RangeError('the list is shorter than it was')
  for (const [index, item] of items.entries()) list[from + index] = unpack(item, classes)
  // Behind what a step has only appended, the function may have appended as well.
  if (cut || copy) list.length = from + items.length
  if (copy) put(holder, key, list)
  else if (target instanceof Set) {
    target.clear()
    for (const item of list) target.add(item)
  }
}

/** Whether making a change would leave its place as it is. */
export function isMade(change: Change, roots: Map<string, object>, packing: Packing): boolean {
  try {
    const [holder, key] = find(change, roots)
    if (change.remove) return !(holder instanceof Map ? holder.has(key) : Object.hasOwn(holder, key as string))
    const [at, now] = [unpack(change.at) as Path, get(holder, key)]
    if ('set' in change) return isDeepStrictEqual(pack(now, at, packing), change.set)
    if ('time' in change) return Object.is(Number(now), unpack(change.time))
    const { from = 0, items = [], cut, copy } = change
    const tail = [...(now as Iterable<unknown>)].slice(from, cut || copy ? undefined : from + items.length)
    return isDeepStrictEqual(pack(tail, at, packing), items)
  } catch {
    return false
  }
}

function find(change: Change, roots: object): [holder: object, key: unknown] {
  const keys = unpack(change.at) as Path
  return [keys.slice(0, -1).reduce<object>(get, roots), keys.at(-1)]
}

function get(holder: object, key: unknown): object {
  if (holder instanceof Map) return holder.get(key) as object
  if (holder instanceof Set) return [...holder][key as number] as object
  return Object.getOwnPropertyDescriptor(holder, key as string)?.value as object
}

function put(holder: object, key: unknown, value: unknown): void {
  if (holder instanceof Map) holder.set(key, value)
  else if (Object.hasOwn(holder, key as string)) Object.defineProperty(holder, key as string, { value })
  else Object.defineProperty(holder, key as string, { value, writable: true, enumerable: true, configurable: true })
}
