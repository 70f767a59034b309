// Makes a recorded change again. Each is an assignment, so making it twice is harmless.

import { pack, type Packing, type Path, unpack } from '../serialization/packing.js'
import type { Comparison, ObjectSnapshot } from './snapshots.js'

/**
 * How a replay finds an object, which keeps its identity since other code may refer to it: its place before the step,
 * and the mark of its content then. One that the step has made has only the place where it was assigned first.
 */
export type Origin = [at: unknown, mark?: string]

/** One change. It has one of `set`, `remove`, `time`, `last` and `items`, and its values are packed. */
export interface Change {
  /** Its place, for people. */
  path: string
  /** The keys that lead there. */
  at: unknown
  set?: unknown
  remove?: boolean
  /** The new time of a date. */
  time?: unknown
  /** What the array or the set has from the index `from` on. */
  items?: unknown[]
  from?: number
  /** Whether it has lost or exchanged items, and so ends with these. */
  cut?: boolean
  /** Whether a new array takes its place. */
  copy?: boolean
  /** The keys of the object or the map that move to its end. */
  last?: unknown
  /** For parts of the new value: the keys from `at` on, and the object that belongs there. */
  same?: [keys: unknown, ...origin: Origin][]
  /** The object that has left this place. Without it, the change is already made. */
  if?: Origin
  /** In the first change of a call: the calls that were running with some of the changed objects. */
  beside?: string[]
}

/** Makes the changes of one call in the values with these names. `before` has their snapshot from before the first. */
export class Assignments {
  #snapshots: Map<string, [ObjectSnapshot, Path]> | undefined

  constructor(
    readonly roots: Map<string, object>,
    readonly before: Comparison,
  ) {}

  /** Makes the next change. Throws if the values have no such place. */
  make(change: Change): void {
    if (change.if && !this.#original(...change.if)) return
    let same = change.same ?? []
    // The function may have made it itself, and may know the objects there. An equal object may still be another one.
    if (!isMade(change, this.roots, this.before)) apply(change, this.roots, this.before.snapshot.classes)
    else same = same.filter(([keys]) => !(keys as Path).length && !Array.isArray(find(change, this.roots)[0]))
    for (const [keys, ...origin] of same) {
      const original = this.#original(...origin)
      if (original) put(...find({ at: [...(change.at as Path), ...(keys as Path)] }, this.roots), original)
    }
  }

  #original(at: unknown, mark?: string): object | undefined {
    if (mark === undefined) return get(...find({ at }, this.roots))
    this.#snapshots ??= new Map([...this.before.origins].map((one) => [JSON.stringify(pack(one[1], one[1])), one]))
    const found = this.#snapshots.get(JSON.stringify(at))
    return found && this.before.mark(...found) === mark ? found[0].value : undefined
  }
}

function apply(change: Change, roots: Map<string, object>, classes: Map<string, object>): void {
  const [holder, key] = find(change, roots)
  if ('set' in change) return put(holder, key, unpack(change.set, classes))
  if (change.remove) return remove(holder, key)
  const target = get(holder, key)
  if ('time' in change) return void (target as Date).setTime(unpack(change.time) as number)
  if ('last' in change) return moveToEnd(target, unpack(change.last) as unknown[])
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
    if (change.remove) return !has(holder, key)
    if ('last' in change) return false
    const [at, now] = [unpack(change.at) as Path, get(holder, key)]
    if ('set' in change) return isSame(pack(now, at, packing), change.set)
    if ('time' in change) return Object.is(Number(now), unpack(change.time))
    const { from = 0, items = [], cut, copy } = change
    const tail = [...(now as Iterable<unknown>)].slice(from, cut || copy ? undefined : from + items.length)
    return isSame(pack(tail, at, packing), items)
  } catch {
    return false
  }
}

/** The order of members counts. */
function isSame(one: unknown, other: unknown): boolean {
  return JSON.stringify(one) === JSON.stringify(other)
}

function moveToEnd(holder: object, keys: unknown[]): void {
  for (const key of keys.filter((key) => has(holder, key))) {
    const value = get(holder, key)
    remove(holder, key)
    put(holder, key, value)
  }
}

function has(holder: object, key: unknown): boolean {
  return holder instanceof Map ? holder.has(key) : Object.hasOwn(holder, key as string)
}

function remove(holder: object, key: unknown): void {
  if (holder instanceof Map) holder.delete(key)
  else delete holder[key as never]
}

function find(change: Pick<Change, 'at'>, roots: object): [holder: object, key: unknown] {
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
