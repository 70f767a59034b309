// Arguments as they were at one moment, for a step that starts after other code has changed them.

import { hasPrivateState, isPlain } from '../serialization/content.js'
import { dotted, fieldsOf, isRecord, type Path } from '../serialization/packing.js'
import { type Content, FlatSnapshot } from './flat-snapshot.js'

/** What each container in some arguments holds now. `originals` is for arguments that are copies themselves. */
export class Held {
  /** Set if the arguments are plain data. */
  readonly flat: FlatSnapshot | undefined
  #containers: Map<object, { content: Content; path: Path }> | undefined
  /** The instances that cannot be built again, such as a buffer, with their JSON. */
  readonly #others = new Map<object, { json: string; path: Path }>()

  constructor(
    readonly roots: Map<string, unknown>,
    readonly isIgnored: (path: Path) => boolean,
    readonly originals = new Map<unknown, unknown>(),
  ) {
    this.flat = FlatSnapshot.of(roots.values())
    if (!this.flat) void this.containers
  }

  /** Plain data gets these only when they are needed. */
  get containers(): Map<object, { content: Content; path: Path }> {
    if (this.#containers) return this.#containers
    this.#containers = new Map()
    for (const [name, value] of this.roots) this.#hold(value, [name])
    return this.#containers
  }

  /** Whether any part is no longer as it was. */
  get hasChanged(): boolean {
    if (this.flat?.isIntact) return false
    for (const [value, { content, path }] of this.containers)
      if (!isSame(content, this.recorded(value, path))) return true
    return this.lost !== undefined
  }

  /** The path of a changed part that cannot be restored. */
  get lost(): string | undefined {
    for (const [value, { json, path }] of this.#others) if (json !== JSON.stringify(value)) return dotted(path, true)
    return undefined
  }

  /** The part of a container's content that is recorded. */
  recorded(value: object, path: Path, content = contentOf(value)): Content {
    if (content instanceof Map)
      for (const key of content.keys()) if (this.isIgnored([...path, key])) content.delete(key)
    return content
  }

  #hold(value: unknown, path: Path): void {
    if (typeof value !== 'object' || !value || this.containers.has(value)) return
    if (!this.flat && !isContainer(value)) {
      if ('toJSON' in value) this.#others.set(value, { json: JSON.stringify(value), path })
      return
    }
    const content = this.recorded(value, path, this.flat?.contentOf(value))
    this.containers.set(value, { content, path })
    for (const [key, one] of content.entries()) if (typeof one === 'object') this.#hold(one, [...path, key])
  }
}

/** Held arguments, built again. Whatever is not a container is shared with the originals. */
export class Copies {
  /** By their copies. */
  readonly originals = new Map<unknown, unknown>()
  readonly #made = new Map<unknown, object>()
  readonly #before: [made: object, content: Content, path: Path][] = []

  constructor(readonly held: Held) {}

  /** The copy of a value, or the value itself if it is not held. */
  readonly of = (value: unknown): unknown => {
    const held = this.held.containers.get(value as object)
    if (!held || this.#made.has(value)) return this.#made.get(value) ?? value
    const { content, path } = held
    const made = shallow(value as object)
    this.#made.set(value, made)
    if (content instanceof Map) {
      for (const key of (this.held.recorded(made, path) as typeof content).keys()) remove(made, key)
      for (const [key, one] of content) put(made, key, this.of(one))
    } else fill(made, content.map(this.of))
    this.originals.set(made, this.held.originals.get(value) ?? value)
    this.#before.push([made, contentOf(made), path])
    return made
  }

  /** Does to the originals what was done to the copies. Returns the paths at which that replaces other changes. */
  handBack(): string[] {
    const replaced: Path[] = []
    for (const [made, before, path] of this.#before) {
      const [now, original] = [contentOf(made), this.originals.get(made) as object]
      if (isSame(before, now)) continue
      if (before instanceof Map) {
        const keys = this.#handBackMembers(original, before, now as typeof before)
        replaced.push(...keys.map((key) => [...path, key]))
      } else if (!this.#handBackItems(original, before, now as unknown[])) replaced.push(path)
    }
    return replaced.map((path) => dotted(path, true))
  }

  #handBackMembers(original: object, before: Map<unknown, unknown>, now: Map<unknown, unknown>): unknown[] {
    const present = contentOf(original) as Map<unknown, unknown>
    const changed = [...new Set([...before.keys(), ...now.keys()])].filter(
      (key) => before.has(key) !== now.has(key) || !Object.is(before.get(key), now.get(key)),
    )
    for (const key of changed) {
      if (now.has(key)) put(original, key, this.#original(now.get(key)))
      else remove(original, key)
    }
    return changed.filter((key) => !Object.is(this.#original(before.get(key)), present.get(key)))
  }

  /** Returns whether the changes of other code are still there. */
  #handBackItems(original: object, before: unknown[], now: unknown[]): boolean {
    const present = contentOf(original) as unknown[]
    const isAppended = isSame(before, now.slice(0, before.length))
    const items = now.map(this.#original)
    fill(original, isAppended ? present.concat(items.slice(before.length)) : items)
    return isAppended || isSame(before.map(this.#original), present)
  }

  /** A container that the step has made stays, and gets the originals in place of the copies in it. */
  readonly #original = (value: unknown): unknown => {
    if (this.originals.has(value)) return this.originals.get(value)
    if (typeof value !== 'object' || !value || !isContainer(value)) return value
    this.originals.set(value, value)
    const content = contentOf(value)
    if (content instanceof Map) {
      for (const [key, one] of content) if (!Object.is(this.#original(one), one)) put(value, key, this.#original(one))
    } else if (!isSame(content, content.map(this.#original))) fill(value, content.map(this.#original))
    return value
  }
}

function isContainer(value: object): boolean {
  if (Array.isArray(value) || isPlain(value) || [Map, Set, Date].includes(value.constructor as never)) return true
  return isRecord(value) && !hasPrivateState(value) && Object.keys(value).length > 0
}

function contentOf(value: object): Content {
  if (value instanceof Date) return [Number(value)]
  if (Array.isArray(value) || value instanceof Set) return [...value]
  return value instanceof Map ? new Map(value) : fieldsOf(value)
}

function isSame(before: Content, now: Content): boolean {
  const flat = (content: Content) => (content instanceof Map ? [...content.keys(), ...content.values()] : content)
  const [one, other] = [flat(before), flat(now)]
  return one.length === other.length && one.every((item, at) => Object.is(item, other[at]))
}

/** A container of the same class, which has the members that are not recorded. */
function shallow(value: object): object {
  if (Array.isArray(value)) return value.slice(0, 0)
  if (value instanceof Map) return new Map(value)
  if (value instanceof Set || value instanceof Date) return value instanceof Set ? new Set() : new Date()
  const fields: PropertyDescriptorMap = Object.getOwnPropertyDescriptors(value)
  for (const field of Object.values(fields)) field.configurable = true
  return Object.create(Object.getPrototypeOf(value), fields)
}

function fill(container: object, items: unknown[]): void {
  if (container instanceof Date) container.setTime(items[0] as number)
  else if (container instanceof Set) {
    container.clear()
    for (const item of items) container.add(item)
  } else Object.assign(container, items, { length: items.length })
}

function put(holder: object, key: unknown, value: unknown): void {
  if (holder instanceof Map) holder.set(key, value)
  else Object.defineProperty(holder, key as string, { value, writable: true, configurable: true, enumerable: true })
}

function remove(holder: object, key: unknown): void {
  if (holder instanceof Map) holder.delete(key)
  else delete (holder as Record<string, unknown>)[key as string]
}
