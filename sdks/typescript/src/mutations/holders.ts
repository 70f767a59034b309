// The plain data in objects that have no JSON form as a whole, such as a framework's context or the `this` of a step.

import { EventEmitter } from 'node:events'
import { isPlain } from '../serialization/content.js'
import { fieldsOf } from '../serialization/packing.js'
import { isCredential } from './snapshots.js'

// A context leads to all of its framework, but the user's data is near, as in `ctx.agent.state`.
const DEEPEST = 2
// A getter that only returns a private field, also as compilers write that. No other one is called.
const SIMPLE_GETTER = /^[^{]*\{\s*return (this\.#[\w$]+|\w*[pP]rivate\w*Get\w*\(this,[^()]*\));?\s*\}$/

const getters = new WeakMap<object, string[]>()
/** The run that uses each object, or `null` once there were two. */
const users = new WeakMap<object, string | null>()

/** Notes that a run uses an object. */
export function noteUse(value: object, runId: string): void {
  users.set(value, !users.has(value) || users.get(value) === runId ? runId : null)
}

/** Whether several runs have used an object, so that a change in it may be that of any of them. */
export function isShared(value: object): boolean {
  return users.get(value) === null
}

/** Whether an instance in a context's containers counts as the data of this run, and not as its framework's. */
export function isOwnData(instance: object, depth: number, runId: string): boolean {
  noteUse(instance, runId)
  return depth <= DEEPEST && !isShared(instance)
}

/** Whether it is a literal, an array, a map, a set or a date. */
export function isContainer(value: object): boolean {
  return isPlain(value) || [Array, Map, Set, Date].some((kind) => value instanceof kind)
}

/** Whether an object is a connection, a signal or the like, which changes by itself, or else a buffer. */
export function isOpaque(value: object): boolean {
  try {
    return [EventEmitter, EventTarget, Promise].some((kind) => value instanceof kind) || ArrayBuffer.isView(value)
  } catch {
    // A revoked proxy refuses every look.
    return true
  }
}

/** The members that an object shows. A field such as `_state` counts if `state`, or `get` and `set`, give access. */
export function publicMembers(holder: object): Map<unknown, unknown> {
  const members = fieldsOf(holder)
  if (isPlain(holder)) return members
  for (const name of 'get' in holder && 'set' in holder ? [] : (members.keys() as Iterable<string>)) {
    if (name.startsWith('_') && !(name.slice(1) in Object.getPrototypeOf(holder))) members.delete(name)
  }
  for (const name of simpleGetters(Object.getPrototypeOf(holder) as object)) {
    try {
      members.set(name, Reflect.get(holder, name))
    } catch {
      // A proxy for an instance lacks its private fields.
    }
  }
  return members
}

/** An object in a context: the names that lead to it, and a literal that stands for its plain members. */
export interface Holder {
  path: string[]
  object: object
  data: object
}

/** A context and the instances near it. `skips` leaves members out by their paths. */
export function holdersIn(context: object, skips: (path: string[]) => boolean): Holder[] {
  if (isOpaque(context) && !(context instanceof EventEmitter)) return []
  if (isContainer(context) && !isPlain(context)) return [{ path: [], object: context, data: context }]
  const holders: Holder[] = []
  // The loop also visits what is added meanwhile.
  const paths = new Map<object, string[]>([[context, []]])
  for (const [object, path] of paths) {
    const hidden = new Map<unknown, unknown>()
    for (const [name, member] of publicMembers(object) as Map<string, object>) {
      const isSkipped = skips([...path, name])
      if (!isSkipped && (Object(member) !== member || (!isOpaque(member) && isContainer(member)))) continue
      hidden.set(name, member)
      if (isSkipped || typeof member !== 'object' || isOpaque(member) || isCredential(name)) continue
      if (path.length < DEEPEST && !paths.has(member)) paths.set(member, [...path, name])
    }
    holders.push({ path, object, data: viewOf(object, hidden) })
  }
  return holders
}

/** A literal that reads and writes the members of an object, except the `hidden` ones while they keep their values. */
function viewOf(object: object, hidden: Map<unknown, unknown>): object {
  const isShown = ([name, value]: [unknown, unknown]) => !hidden.has(name) || hidden.get(name) !== value
  const handler: ProxyHandler<object> = {
    ownKeys: () => [...publicMembers(object)].filter(isShown).map(([name]) => name as string),
    getOwnPropertyDescriptor: (_, name) =>
      name in object
        ? { value: object[name as never], writable: true, enumerable: true, configurable: true }
        : undefined,
    defineProperty: (_, name, { value }) => Reflect.set(object, name, value),
    deleteProperty: (_, name) => Reflect.deleteProperty(object, name),
  }
  return new Proxy({}, handler)
}

function simpleGetters(prototype: object | null): string[] {
  if (!prototype) return []
  if (!getters.has(prototype)) {
    const own = Object.entries(Object.getOwnPropertyDescriptors(prototype))
      .filter(([, member]) => SIMPLE_GETTER.test(String(Reflect.get(member, 'get'))))
      .map(([name]) => name)
    getters.set(prototype, [...own, ...simpleGetters(Object.getPrototypeOf(prototype) as object | null)])
  }
  return getters.get(prototype)!
}
