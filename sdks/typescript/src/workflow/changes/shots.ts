// Snapshots of mutable values, and the changes that lead from one to the value's present state.

import { isPlain } from '../../json/content.js'
import { dotted, fieldsOf, isRecord, pack, type Packing, type Path, Unpackable } from '../packing.js'
import type { Change } from './apply.js'

// The endings by which the node recognizes credentials.
const CREDENTIAL =
  /(accesskey|apikey|authorization|cookie|credentials?|passphrase|passwd|password|privatekey|secret|secretkey|token)$/

/** A container with what it held at one moment. Any other value stands for itself in a snapshot. */
class Shot {
  /** The JSON of an instance with `toJSON`, which may show more than its fields do. */
  json: string | undefined

  constructor(
    readonly value: object,
    readonly inside: Map<unknown, unknown> | unknown[] | number,
  ) {}
}

/** The state of some values at one moment. Each has a name, which begins the paths within it. */
export class Snapshot {
  /** The containers in it, each of which is looked into only once. */
  readonly seen = new Set<object>()
  /** The prototypes of its instances, by the names of their classes. */
  readonly classes = new Map<string, object>()
  readonly shots: [string, unknown][]

  constructor(roots: Map<string, object>) {
    this.shots = [...roots].map(([name, value]) => [name, this.#shoot(value, true)])
  }

  #shoot(value: unknown, isRoot = false): unknown {
    if (typeof value !== 'object' || value === null || this.seen.has(value) || ArrayBuffer.isView(value)) return value
    this.seen.add(value)
    if (value instanceof Date) return new Shot(value, value.getTime())
    if (Array.isArray(value) || value instanceof Set) {
      return new Shot(
        value,
        Array.from(value, (item) => this.#shoot(item)),
      )
    }
    const isInstance = !isPlain(value) && !(value instanceof Map)
    const isOpen = !isInstance || isRoot || isRecord(value)
    if (!isOpen && !('toJSON' in value && !Object.keys(value).length)) return value
    const members = membersOf(value)
    for (const [key, item] of members) if (typeof item === 'object') members.set(key, this.#shoot(item))
    const shot = new Shot(value, members)
    if (isInstance) {
      this.classes.set(value.constructor?.name, Object.getPrototypeOf(value) as object)
      shot.json = jsonOf(value)
    }
    return shot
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

  constructor(
    readonly snapshot: Snapshot,
    readonly isIgnored: (path: Path) => boolean,
  ) {}

  /** Collects them. */
  compare(): this {
    for (const [name, shot] of this.snapshot.shots) this.#look(shot, [name])
    return this
  }

  keeps(holder: object, path: Path, value: unknown): boolean {
    const name = String(path.at(-1))
    if ((name.startsWith('_') && !isPlain(holder) && !(holder instanceof Map)) || this.isIgnored(path)) return false
    const mayHoldText = value !== null && (typeof value === 'string' || typeof value === 'object')
    if (!mayHoldText || !CREDENTIAL.test(name.toLowerCase().replace(/[^a-z]/g, ''))) return true
    this.lost.push(`${dotted(path, true)} may be a credential, which is never stored`)
    return false
  }

  knows(instance: object, path: Path): boolean {
    const name = instance.constructor?.name
    if (this.snapshot.classes.get(name) === Object.getPrototypeOf(instance)) return true
    this.lost.push(`${dotted(path, true)} comes back as a plain object, since no argument had an instance of ${name}`)
    return false
  }

  #look(shot: unknown, at: Path): void {
    if (!(shot instanceof Shot)) return
    const [{ value, inside, json }, met] = [shot, this.#met]
    if (inside instanceof Map) this.#lookAtMembers(value, inside, at)
    else if (Array.isArray(inside)) this.#lookAtItems(value as Iterable<unknown>, inside, at)
    else if (!isEqual(shot, value)) this.#add(at, value, undefined, () => ({ time: this.#pack(Number(value), at) }))
    if (json !== undefined && met === this.#met && json !== jsonOf(value)) {
      this.lost.push(`${dotted(at, true)} has changed in a way that its fields do not show`)
    }
  }

  #lookAtMembers(holder: object, before: Map<unknown, unknown>, at: Path): void {
    const now = membersOf(holder)
    for (const key of before.keys()) {
      if (now.has(key)) continue
      this.#met++
      if (this.keeps(holder, [...at, key], null)) this.#add([...at, key], holder, key, () => ({ remove: true }))
    }
    for (const [key, value] of now) {
      const old = before.get(key)
      if (before.has(key) && isEqual(old, value)) continue
      this.#met++
      if (!this.keeps(holder, [...at, key], value)) continue
      if (old instanceof Shot && old.value === value) this.#look(old, [...at, key])
      else this.#assign(holder, old, value, [...at, key])
    }
  }

  #lookAtItems(holder: Iterable<unknown>, before: unknown[], at: Path): void {
    const now = [...holder]
    let from = 0
    for (; from < Math.min(before.length, now.length); from++) {
      const [old, item] = [before[from], now[from]]
      if (Object.is(old, item)) continue
      if (old instanceof Shot && old.value === item) this.#look(old, [...at, from])
      else if (now.length === before.length && Array.isArray(holder)) this.#assign(holder, null, item, [...at, from])
      else break
    }
    if (from === now.length && from === before.length) return
    const cut = from < before.length || undefined
    this.#add(at, holder, undefined, () => ({ from, items: this.#packItems(now, from, at), cut }))
  }

  #assign(holder: object, old: unknown, value: unknown, at: Path): void {
    const before = old instanceof Shot && Array.isArray(old.value) ? (old.inside as unknown[]) : []
    const from = before.length
    // A new array that begins like the old one, as from `[...old, item]`, costs only what it adds.
    const isLonger = from && Array.isArray(value) && isEqual(old, value.slice(0, from))
    this.#add(at, holder, at.at(-1), () =>
      isLonger ? { from, items: this.#packItems(value, from, at), copy: true } : { set: this.#pack(value, at) },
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

  #packItems(items: unknown[], from: number, at: Path): unknown[] {
    return items.slice(from).map((item, index) => this.#pack(item, [...at, from + index]))
  }

  #pack(value: unknown, at: Path): unknown {
    return pack(value, at, this)
  }
}

function membersOf(value: object): Map<unknown, unknown> {
  return value instanceof Map ? new Map(value) : fieldsOf(value)
}

function jsonOf(value: object): string | undefined {
  try {
    return 'toJSON' in value ? JSON.stringify(value) : undefined
  } catch {
    return undefined
  }
}

/** Whether a value has the content of a snapshot. */
function isEqual(old: unknown, value: unknown): boolean {
  if (!(old instanceof Shot)) return Object.is(old, value)
  if (typeof value !== 'object' || value === null) return false
  if (Object.getPrototypeOf(value) !== Object.getPrototypeOf(old.value)) return false
  const { inside, json } = old
  if (typeof inside === 'number') return Object.is(inside, Number(value))
  if (Array.isArray(inside)) {
    const now = [...(value as Iterable<unknown>)]
    return now.length === inside.length && inside.every((item, at) => isEqual(item, now[at]))
  }
  const now = membersOf(value)
  if (now.size !== inside.size || (json !== undefined && json !== jsonOf(value))) return false
  return [...inside].every(([key, item]) => now.has(key) && isEqual(item, now.get(key)))
}
