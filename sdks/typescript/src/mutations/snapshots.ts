// Snapshots of mutable values, and the changes that lead from one to the value's present state.

import { createHash } from 'node:crypto'
import { types } from 'node:util'
import { isPlain, typeName } from '../serialization/content.js'
import { dotted, fieldsOf, isRecord, pack, type Packing, type Path, Unpackable } from '../serialization/packing.js'
import type { Change, Origin } from './assignments.js'
import { FlatSnapshot } from './flat-snapshot.js'

// The endings by which the node recognizes credentials.
const CREDENTIAL =
  /(accesskey|apikey|authorization|cookie|credentials?|passphrase|passwd|password|privatekey|secret|secretkey|token)$/

/** A container with what it held at one moment, or a date or a buffer with its stamp. Others stand for themselves. */
export class ObjectSnapshot {
  /** The JSON of an instance with `toJSON`, which may show more than its fields do. */
  json: string | undefined

  constructor(
    readonly value: object,
    readonly inside: Map<unknown, unknown> | unknown[] | number,
  ) {}
}

/** Whether to look into an instance below this root. `depth` counts the instances on the way, with this one. */
export type Opens = (root: string, instance: object, depth: number) => boolean

/** The state of some values at one moment. Each has a name, which begins the paths within it. */
export class Snapshot {
  /** The prototypes of its instances, by the names of their classes. */
  readonly classes = new Map<string, object>()
  readonly #seen = new Map<object, unknown>()
  readonly #flat: FlatSnapshot | undefined
  #snapshots: [string, unknown][] | undefined
  /** Where `#capture` is. */
  #root = ''
  #depth = 0

  constructor(
    readonly roots: Map<string, object>,
    flat = FlatSnapshot.of(roots.values()),
    readonly opens?: Opens,
  ) {
    this.#flat = flat
    if (!this.#flat) void this.snapshots
  }

  /** Plain data gets these only when they are needed. */
  get snapshots(): [string, unknown][] {
    return (this.#snapshots ??= [...this.roots].map(([name, value]) => [
      (this.#root = name),
      this.#capture(value, true),
    ]))
  }

  /** The containers in it with their snapshots. Each is looked into only once. */
  get seen(): Map<object, unknown> {
    void this.snapshots
    return this.#seen
  }

  /** Whether it is known without any snapshots that nothing has changed. */
  get isIntact(): boolean {
    return !this.#snapshots && !!this.#flat?.isIntact
  }

  #capture(value: unknown, isRoot = false): unknown {
    if (typeof value !== 'object' || value === null) return value
    if (!this.#seen.has(value)) this.#seen.set(value, value).set(value, this.#open(value, isRoot))
    return this.#seen.get(value)
  }

  #open(value: object, isRoot: boolean): unknown {
    const earlier = this.#flat?.contentOf(value)
    if (earlier instanceof Map) return this.#withMembers(value, earlier)
    if (value instanceof Date || isBuffer(value)) return new ObjectSnapshot(value, stampOf(value))
    if (Array.isArray(value) || value instanceof Set) {
      return new ObjectSnapshot(
        value,
        Array.from(earlier ?? value, (item) => this.#capture(item)),
      )
    }
    const isInstance = !isPlain(value) && !(value instanceof Map)
    const isOpen = !isInstance || isRoot || isRecord(value)
    if (!isOpen && !('toJSON' in value && !Object.keys(value).length)) return value
    if (isInstance && this.opens?.(this.#root, value, this.#depth + 1) === false) return value
    this.#depth += Number(isInstance)
    const snapshot = this.#withMembers(value, membersOf(value))
    this.#depth -= Number(isInstance)
    if (isInstance) {
      this.classes.set(value.constructor?.name, Object.getPrototypeOf(value) as object)
      snapshot.json = jsonOf(value)
    }
    return snapshot
  }

  #withMembers(value: object, members: Map<unknown, unknown>): ObjectSnapshot {
    for (const [key, item] of members) if (typeof item === 'object') members.set(key, this.#capture(item))
    return new ObjectSnapshot(value, members)
  }
}

/** The changes between a snapshot and the present, and the reasons why some are lost. */
export class Comparison implements Packing {
  readonly changes: Change[] = []
  /** For each change: the object that has changed, and the key if it is one of its members. */
  readonly places: [holder: object, key: unknown][] = []
  readonly lost: string[] = []
  /** How many differences it has met, stored or not. */
  #met = 0
  #hasDisplaced = false
  #origins: Map<ObjectSnapshot, Path> | undefined
  readonly #looked = new Set<ObjectSnapshot>()
  readonly #unchanged = new Map<ObjectSnapshot, boolean>()
  /** Where each container was first met that the snapshot does not have. */
  #new: Map<object, Path> | undefined
  #marks: Map<ObjectSnapshot, string> | undefined

  constructor(
    readonly snapshot: Snapshot,
    readonly isIgnored: (path: Path) => boolean,
  ) {}

  /** Collects them. */
  compare(): this {
    if (this.snapshot.isIntact) return this
    for (const [name, snapshot] of this.snapshot.snapshots) this.#look(snapshot, [name])
    // What has left its place is changed there first, the innermost before the others.
    for (const [snapshot, at] of this.#hasDisplaced ? this.origins : []) {
      const count = this.changes.length
      this.#new = undefined
      this.#look(snapshot, at)
      if (this.changes.length === count) continue
      this.changes.unshift(...this.changes.splice(count).map((change) => ({ ...change, if: this.#origin(snapshot) })))
      this.places.unshift(...this.places.splice(count))
    }
    return this
  }

  /** Where each container of the snapshot was, unless it is never stored. */
  get origins(): Map<ObjectSnapshot, Path> {
    if (this.#origins) return this.#origins
    const origins = new Map<ObjectSnapshot, Path>()
    const visit = (snapshot: unknown, at: Path) => {
      if (!(snapshot instanceof ObjectSnapshot) || origins.has(snapshot)) return
      origins.set(snapshot, at)
      for (const [key, item] of this.#stored(snapshot, at)) visit(item, [...at, key])
    }
    for (const [name, snapshot] of this.snapshot.snapshots) visit(snapshot, [name])
    return (this.#origins = origins)
  }

  /** A checksum of what a snapshot holds, by which a replay recognizes the object. */
  mark(snapshot: unknown, at: Path): string {
    if (!(snapshot instanceof ObjectSnapshot)) return Object(snapshot) === snapshot ? typeof snapshot : String(snapshot)
    const marks = (this.#marks ??= new Map())
    if (!marks.has(snapshot)) {
      const inside = this.#stored(snapshot, at).map(([key, item]) => [String(key), this.mark(item, [...at, key])])
      const text = JSON.stringify(typeof snapshot.inside === 'number' ? snapshot.inside : inside)
      marks.set(snapshot, createHash('sha256').update(text).digest('base64url').slice(0, 6))
    }
    return marks.get(snapshot)!
  }

  keeps(holder: object, path: Path, value: unknown): boolean {
    const hiding = this.#hiding(holder, path, value)
    if (hiding === 'credential') this.lost.push(`${dotted(path, true)} may be a credential, which is never stored`)
    return !hiding
  }

  knows(instance: object, path: Path): boolean {
    const name = instance.constructor?.name
    if (this.snapshot.classes.get(name) === Object.getPrototypeOf(instance)) return true
    this.lost.push(`${dotted(path, true)} comes back as a plain object, since no argument had an instance of ${name}`)
    return false
  }

  #hiding(holder: object, path: Path, value: unknown): 'wanted' | 'credential' | undefined {
    const name = String(path.at(-1))
    if ((name.startsWith('_') && !isPlain(holder) && !(holder instanceof Map)) || this.isIgnored(path)) return 'wanted'
    const mayHoldText = value !== null && (typeof value === 'string' || typeof value === 'object')
    return mayHoldText && isCredential(name) ? 'credential' : undefined
  }

  #stored({ value, inside }: ObjectSnapshot, at: Path): [unknown, unknown][] {
    if (!(inside instanceof Map)) return Array.isArray(inside) ? [...inside.entries()] : []
    return [...inside].filter(([key, item]) => Object(key) !== key && !this.#hiding(value, [...at, key], item))
  }

  #look(snapshot: unknown, at: Path): void {
    if (!(snapshot instanceof ObjectSnapshot)) return
    if (this.#looked.has(snapshot)) return void (this.#met += Number(!this.#isEqual(snapshot, snapshot.value)))
    this.#looked.add(snapshot)
    const [{ value, inside, json }, met] = [snapshot, this.#met]
    if (inside instanceof Map) this.#lookAtMembers(value, inside, at)
    else if (Array.isArray(inside)) this.#lookAtItems(value as Iterable<unknown>, inside, at)
    else if (!this.#isEqual(snapshot, value)) this.#lookAtStamp(value, at)
    if (json !== undefined && met === this.#met && json !== jsonOf(value)) {
      this.lost.push(`${dotted(at, true)} has changed in a way that its fields do not show`)
    }
  }

  #lookAtStamp(value: object, at: Path): void {
    this.#add(at, value, undefined, () => {
      if (isBuffer(value)) throw new Unpackable(`${dotted(at, true)} is ${typeName(value)} with new content`)
      return { time: this.#pack(Number(value), at) }
    })
  }

  #lookAtMembers(holder: object, before: Map<unknown, unknown>, at: Path): void {
    const now = membersOf(holder)
    for (const key of before.keys()) {
      if (now.has(key)) continue
      this.#hasDisplaced ||= before.get(key) instanceof ObjectSnapshot
      this.#met++
      if (this.keeps(holder, [...at, key], null)) this.#add([...at, key], holder, key, () => ({ remove: true }))
    }
    for (const [key, value] of now) {
      const old = before.get(key)
      this.#hasDisplaced ||= old instanceof ObjectSnapshot && old.value !== value
      if (before.has(key) && this.#isEqual(old, value)) continue
      this.#met++
      if (!this.keeps(holder, [...at, key], value)) continue
      if (old instanceof ObjectSnapshot && old.value === value) this.#look(old, [...at, key])
      else this.#assign(holder, old, value, [...at, key])
    }
    if (haveSameKeys(before, now) || !(isPlain(holder) || holder instanceof Map)) return
    const keys = [...now.keys()]
    const assigned = [...before.keys(), ...keys.filter((key) => !before.has(key))].filter((key) => now.has(key))
    const kept = assigned.reduce<number>((count, key) => count + Number(key === keys[count]), 0)
    if (kept < keys.length) this.#add(at, holder, undefined, () => ({ last: this.#pack(keys.slice(kept), at) }))
  }

  #lookAtItems(holder: Iterable<unknown>, before: unknown[], at: Path): void {
    const now = [...holder]
    let from = 0
    for (; from < Math.min(before.length, now.length); from++) {
      const [old, item] = [before[from], now[from]]
      if (Object.is(old, item)) continue
      const isKept = old instanceof ObjectSnapshot && old.value === item
      this.#hasDisplaced ||= !isKept
      if (isKept) this.#look(old, [...at, from])
      else if (now.length === before.length && Array.isArray(holder)) this.#assign(holder, null, item, [...at, from])
      else break
    }
    if (from === now.length && from === before.length) return
    const cut = from < before.length || undefined
    this.#hasDisplaced ||= !!cut
    this.#add(at, holder, undefined, () => ({ ...this.#items(now, from, at, Array.isArray(holder)), cut }))
  }

  #assign(holder: object, old: unknown, value: unknown, at: Path): void {
    const before = old instanceof ObjectSnapshot && Array.isArray(old.value) ? (old.inside as unknown[]) : []
    const from = before.length
    // A new array that begins like the old one, as from `[...old, item]`, costs only what it adds.
    const isLonger =
      from && Array.isArray(value) && !this.snapshot.seen.has(value) && this.#isEqual(old, value.slice(0, from))
    this.#add(at, holder, at.at(-1), () =>
      isLonger
        ? { ...this.#items(value, from, at, true), copy: true }
        : { set: this.#pack(value, at), same: some(this.#same(value, at, [])) },
    )
  }

  #add(at: Path, holder: object, key: unknown, content: () => Partial<Change>): void {
    this.#met++
    try {
      if (at.some((one) => typeof one === 'object' && one !== null)) {
        throw new Unpackable(`${dotted(at.slice(0, 1))} has a Map with objects as keys`)
      }
      this.changes.push({ path: dotted(at), at: pack(at, at), ...content() })
      this.places.push([holder, key])
    } catch (error) {
      if (!(error instanceof Unpackable)) throw error
      this.lost.push(`${error.message}, which cannot be stored`)
    }
  }

  #items(all: unknown[], from: number, at: Path, isArray: boolean): Partial<Change> {
    const added = all.slice(from)
    const items = added.map((item, index) => this.#pack(item, [...at, from + index]))
    const same = isArray ? added.flatMap((item, index) => this.#same(item, at, [from + index])) : []
    return { from, items, same: some(same) }
  }

  /** The containers in a new value that exist elsewhere too. `keys` lead to the value from the place of its change. */
  #same(value: unknown, at: Path, keys: Path): [unknown, ...Origin][] {
    if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return []
    const [old, first, place] = [this.snapshot.seen.get(value), this.#new?.get(value), [...at, ...keys]]
    if (old instanceof ObjectSnapshot && this.origins.has(old)) return [[pack(keys, at), ...this.#origin(old)]]
    if (first) return [[pack(keys, at), pack(first, at)]]
    ;(this.#new ??= new Map()).set(value, place)
    const inside = this.#stored(new ObjectSnapshot(value, Array.isArray(value) ? value : membersOf(value)), place)
    return inside.flatMap(([key, item]) => this.#same(item, at, [...keys, key]))
  }

  #origin(snapshot: ObjectSnapshot): Origin {
    const at = this.origins.get(snapshot)!
    return [pack(at, at), this.mark(snapshot, at)]
  }

  /** Whether a value has the content of a snapshot, and nothing in it that has come from another place. */
  #isEqual(old: unknown, value: unknown): boolean {
    if (!(old instanceof ObjectSnapshot)) return Object.is(old, value)
    if (typeof value !== 'object' || value === null) return false
    if (old.value !== value) return !this.snapshot.seen.has(value) && this.#hasContent(old, value)
    if (!this.#unchanged.has(old)) this.#unchanged.set(old, this.#hasContent(old, value))
    return this.#unchanged.get(old)!
  }

  #hasContent({ value: original, inside, json }: ObjectSnapshot, value: object): boolean {
    if (Object.getPrototypeOf(value) !== Object.getPrototypeOf(original)) return false
    if (typeof inside === 'number') return Object.is(inside, stampOf(value))
    if (Array.isArray(inside)) {
      const now = [...(value as Iterable<unknown>)]
      return now.length === inside.length && inside.every((item, at) => this.#isEqual(item, now[at]))
    }
    const now = membersOf(value)
    if (!haveSameKeys(inside, now) || (json !== undefined && json !== jsonOf(value))) return false
    return [...inside].every(([key, item]) => this.#isEqual(item, now.get(key)))
  }

  #pack(value: unknown, at: Path): unknown {
    return pack(value, at, this)
  }
}

/** Whether a member with this name may hold a credential. */
export function isCredential(name: string): boolean {
  return CREDENTIAL.test(name.toLowerCase().replace(/[^a-z]/g, ''))
}

function isBuffer(value: object): value is ArrayBufferView | ArrayBufferLike {
  return ArrayBuffer.isView(value) || types.isAnyArrayBuffer(value)
}

/** The time of a date, or a checksum of a buffer. */
function stampOf(value: object): number {
  if (!isBuffer(value)) return Number(value)
  const hash = createHash('sha1')
  // One that was transferred to another thread has no bytes, and allows no view.
  if (value.byteLength) hash.update(ArrayBuffer.isView(value) ? (value as Uint8Array) : new Uint8Array(value))
  return hash.digest().readUIntBE(0, 6)
}

function membersOf(value: object): Map<unknown, unknown> {
  return value instanceof Map ? new Map(value) : fieldsOf(value)
}

/** Also in the same order. */
function haveSameKeys(one: Map<unknown, unknown>, other: Map<unknown, unknown>): boolean {
  if (one.size !== other.size) return false
  const others = other.keys()
  for (const key of one.keys()) if (!Object.is(key, others.next().value)) return false
  return true
}

function some<T>(items: T[]): T[] | undefined {
  return items.length ? items : undefined
}

function jsonOf(value: object): string | undefined {
  try {
    return 'toJSON' in value ? JSON.stringify(value) : undefined
  } catch {
    return undefined
  }
}
