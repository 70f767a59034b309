// Which objects have content that their enumerable fields do not show. No getter or method of an object is called.

import { types } from 'node:util'

// A private field in the source of a class, also as compilers write it for older targets. A private method is not one.
const PRIVATE_STATE =
  /\bthis\.#[\w$]+(?![\w$(])|[{};\n]\s*#[\w$]+ *[=;}\n]|[pP]rivate(Field)?(Get|Set|Add)|\.get\(this\)/

/** What a class and its ancestors declare. */
interface Traits {
  hasGetter: boolean
  hasPrivateState: boolean
  /** Whether a getter shows private state, which makes that state a part of the object's content. */
  hasPrivateGetter: boolean
}

const known = new WeakMap<object, Traits>()

/** Whether the object is a literal, and not an instance of a class. */
export function isPlain(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value)
  return prototype === null || prototype === Object.prototype
}

/** The object's type with an article, such as 'a Map'. */
export function typeName(value: object): string {
  const { constructor } = value
  const name = (typeof constructor === 'function' && constructor !== Object && constructor.name) || tag(value)
  return `${/^[AEIO]/.test(name) ? 'an' : 'a'} ${name}`
}

/** Whether the object, which is not an array, has content that `JSON.stringify` would leave out. */
export function hidesContent(value: object): boolean {
  const isEmpty = !Object.keys(value).length
  if (isPlain(value)) return isEmpty && Reflect.ownKeys(value).length > 0
  if (types.isTypedArray(value)) return false
  if (isOpaque(value)) return true
  const { hasGetter, hasPrivateState, hasPrivateGetter } = traits(Object.getPrototypeOf(value) as object)
  if (hasPrivateGetter || (hasGetter && tag(value) !== 'Object' && Object.getOwnPropertySymbols(value).length > 0)) {
    return true
  }
  if (!isEmpty) return false
  if (hasGetter || hasPrivateState || tag(value) !== 'Object' || Symbol.iterator in value) return true
  return Reflect.ownKeys(value).length > 0 || inheritsData(value)
}

/** Whether the class of an instance has private fields, which only its constructor can make. */
export function hasPrivateState(value: object): boolean {
  return traits(Object.getPrototypeOf(value) as object).hasPrivateState
}

/** Whether the object is of a kind whose content is not in its fields, however many it has. */
function isOpaque(value: object): boolean {
  const kinds = [Error, Promise, Map, Set, WeakMap, WeakSet, RegExp, ArrayBuffer, DataView, Blob]
  return kinds.some((kind) => value instanceof kind) || types.isNativeError(value) || Symbol.asyncIterator in value
}

function tag(value: object): string {
  return Object.prototype.toString.call(value).slice('[object '.length, -1)
}

function inheritsData(value: object): boolean {
  for (const key in value) if (typeof (value as Record<string, unknown>)[key] !== 'function') return true
  return false
}

function traits(prototype: object): Traits {
  let found = known.get(prototype)
  if (found) return found
  const getters: string[] = []
  const classes: string[] = []
  // The last prototype is that of all objects, also of those from another realm.
  for (let level = prototype; Object.getPrototypeOf(level); level = Object.getPrototypeOf(level) as object) {
    for (const [name, member] of Object.entries(Object.getOwnPropertyDescriptors(level))) {
      if (member.get) getters.push(Function.prototype.toString.call(member.get))
      if (name === 'constructor' && typeof member.value === 'function') classes.push(String(member.value))
    }
  }
  found = {
    hasGetter: getters.length > 0,
    hasPrivateState: classes.some((source) => PRIVATE_STATE.test(source)),
    hasPrivateGetter: getters.some((source) => PRIVATE_STATE.test(source)),
  }
  known.set(prototype, found)
  return found
}
