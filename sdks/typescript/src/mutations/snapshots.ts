// Snapshots of mutable values, and the changes that lead from one to the value's present state.

import { createHash } from 'node:crypto'
import { types } from 'node:util'
import { isPlain, typeName } from '../serialization/content.js'
import { dotted, fieldsOf, isRecord, pack, type Packing, type Path, Unpackable } from '../serialization/packing.js'
import type { Change, Origin } from './assignments.js'
import { Still } from './flat-snapshot.js'

// The endings by which the node recognizes credentials.
const CREDENTIAL =
  /(accesskey|apikey|authorization|cookie|credentials?|passphrase|passwd|password|privatekey|secret|secretkey|token)$/

/** A container with what it held at one moment, or a date or a buffer with its stamp. Others stand for themselves. */
export class Shot {
  /** The JSON of an instance with `toJSON`, which may show more than its fields do. */
  json: string | undefined

  constructor(
    readonly value: object,
    readonly inside: Map<unknown, unknown> | unknown[] | number,
  ) {}
}

/** The state of some values at one moment. Each has a name, which begins the paths within it. */
export class Snapshot {
  /** The prototypes of its instances, by the names of their classes. */
  readonly classes = new Map<string, object>()
  readonly #seen = new Map<object, unknown>()
  readonly #still: Still | undefined
  #shots: [string, unknown][] | undefined

  constructor(
    readonly roots: Map<string, object>,
    still = Still.of(roots.values()),
  ) {
    this.#still = still
    if (!this.#still) void this.shots
  }

  /** Plain data gets these only when they are needed. */
  get shots(): [string, unknown][] {
    return (this.#shots ??= [...this.roots].map(([name, value]) => [name, this.#shoot(value, true)]))
  }

  /** The containers in it with their shots. Each is looked into only once. */
  get seen(): Map<object, unknown> {
    void this.shots
    return this.#seen
  }

  /** Whether it is known without any shots that nothing has changed. */
  get isIntact(): boolean {
    return !this.#shots && !!this.#still?.isIntact
  }

  #shoot(value: unknown, isRoot = false): unknown {
    if (typeof value !== 'object' || value === null) return value
    if (!this.#seen.has(value)) this.#seen.set(value, value).set(value, this.#open(value, isRoot))
    return this.#seen.get(value)
  }

  #open(value: object, isRoot: boolean): unknown {
    const earlier = this.#still?.contentOf(value)
    if (earlier instanceof Map) return this.#withMembers(value, earlier)
    if (value instanceof Date || isBuffer(value)) return new Shot(value, stampOf(value))
    if (Array.isArray(value) || value instanceof Set) {
      return new Shot(
        value,
        Array.from(earlier ?? value, (item) => this.#shoot(item)),
      )
    }
    const isInstance = !isPlain(value) && !(value instanceof Map)
    const isOpen = !isInstance || isRoot || isRecord(value)
    if (!isOpen && !('toJSON' in value && !Object.keys(value).length)) return value
    const shot = this.#withMembers(value, membersOf(value))
    if (isInstance) {
      this.classes.set(value.constructor?.name, Object.getPrototypeOf(value) as object)
      shot.json = jsonOf(value)
    }
    return shot
  }

  #withMembers(value: object, members: Map<unknown, unknown>): Shot {
    for (const [key, item] of members) if (typeof item === 'object') members.set(key, this.#shoot(item))
    return new Shot(value, members)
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
  #origins: Map<Shot, Path> | undefined
  readonly #looked = new Set<Shot>()
  readonly #unchanged = new Map<Shot, boolean>()
  /** Where each container was first met that the snapshot does not have. */
  #new: Map<object, Path> | undefined
  #marks: Map<Shot, string> | undefined

  constructor(
    readonly snapshot: Snapshot,
    readonly isIgnored: (path: Path) => boolean,
  ) {}

  /** Collects them. */
  compare(): this {
    if (this.snapshot.isIntact) return this
    for (const [name, shot] of this.snapshot.shots) this.#look(shot, [name])
    // What has left its place is changed there first, the innermost before the others.
    for (const [shot, at] of this.#hasDisplaced ? this.origins : []) {
      const count = this.changes.length
      this.#new = undefined
      this.#look(shot, at)
      if (this.changes.length === count) continue
      this.changes.unshift(...this.changes.splice(count).map((change) => ({ ...change, if: this.#origin(shot) })))
      this.places.unshift(...this.places.splice(count))
    }
    return this
  }

  /** Where each container of the snapshot was, unless it is never stored. */
  get origins(): Map<Shot, Path> {
    if (this.#origins) return this.#origins
    const origins = new Map<Shot, Path>()
    const visit = (shot: unknown, at: Path) => {
      if (!(shot instanceof Shot) || origins.has(shot)) return
      origins.set(shot, at)
      for (const [key, item] of this.#stored(shot, at)) visit(item, [...at, key])
    }
    for (const [name, shot] of this.snapshot.shots) visit(shot, [name])
    return (this.#origins = origins)
  }

  /** A checksum of what a shot holds, by which a replay recognizes the object. */
  mark(shot: unknown, at: Path): string {
    if (!(shot instanceof Shot)) return Object(shot) === shot ? typeof shot : String(shot)
    const marks = (this.#marks ??= new Map())
    if (!marks.has(shot)) {
      const inside = this.#stored(shot, at).map(([key, item]) => [String(key), this.mark(item, [...at, key])])
      const text = JSON.stringify(typeof shot.inside === 'number' ? shot.inside : inside)
      marks.set(shot, createHash('sha256').update(text).digest('base64url').slice(0, 6))
    }
    return marks.get(shot)!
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
    return mayHoldText && CREDENTIAL.test(name.toLowerCase().replace(/[^a-z]/g, '')) ? 'credential' : undefined
  }

  #stored({ value, inside }: Shot, at: Path): [unknown, unknown][] {
    if (!(inside instanceof Map)) return Array.isArray(inside) ? [...inside.entries()] : []
    return [...inside].filter(([key, item]) => Object(key) !== key && !this.#hiding(value, [...at, key], item))
  }

  #look(shot: unknown, at: Path): void {
    if (!(shot instanceof Shot)) return
    if (this.#looked.has(shot)) return void (this.#met += Number(!this.#isEqual(shot, shot.value)))
    this.#looked.add(shot)
    const [{ value, inside, json }, met] = [shot, this.#met]
    if (inside instanceof Map) this.#lookAtMembers(value, inside, at)
    else if (Array.isArray(inside)) this.#lookAtItems(value as Iterable<unknown>, inside, at)
    else if (!this.#isEqual(shot, value)) this.#lookAtStamp(value, at)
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
      this.#hasDisplaced ||= before.get(key) instanceof Shot
      this.#met++
      if (this.keeps(holder, [...at, key], null)) this.#add([...at, key], holder, key, () => ({ remove: true }))
    }
    for (const [key, value] of now) {
      const old = before.get(key)
      this.#hasDisplaced ||= old instanceof Shot && old.value !== value
      if (before.has(key) && this.#isEqual(old, value)) continue
      this.#met++
      if (!this.keeps(holder, [...at, key], value)) continue
      if (old instanceof Shot && old.value === value) this.#look(old, [...at, key])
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
      const isKept = old instanceof Shot && old.value === item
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
    const before = old instanceof Shot && Array.isArray(old.value) ? (old.inside as unknown[]) : []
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
    if (old instanceof Shot && this.origins.has(old)) return [[pack(keys, at), ...this.#origin(old)]]
    if (first) return [[pack(keys, at), pack(first, at)]]
    ;(this.#new ??= new Map()).set(value, place)
    const inside = this.#stored(new Shot(value, Array.isArray(value) ? value : membersOf(value)), place)
    return inside.flatMap(([key, item]) => this.#same(item, at, [...keys, key]))
  }

  #origin(shot: Shot): Origin {
    const at = this.origins.get(shot)!
    return [pack(at, at), this.mark(shot, at)]
  }

  /** Whether a value has the content of a shot, and nothing in it that has come from another place. */
  #isEqual(old: unknown, value: unknown): boolean {
    if (!(old instanceof Shot)) return Object.is(old, value)
    if (typeof value !== 'object' || value === null) return false
    if (old.value !== value) return !this.snapshot.seen.has(value) && this.#hasContent(old, value)
    if (!this.#unchanged.has(old)) this.#unchanged.set(old, this.#hasContent(old, value))
    return this.#unchanged.get(old)!
  }

  #hasContent({ value: original, inside, json }: Shot, value: object): boolean {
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
