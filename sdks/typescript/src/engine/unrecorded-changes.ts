// Notices when a step changes plain data that the record does not see: in `this`, or in an ignored argument.
// Nothing of that data is stored.

import { isDeepStrictEqual } from 'node:util'
import { isContainer, isOpaque, isShared, noteUse, publicMembers } from '../mutations/holders.js'
import { mayReach } from '../mutations/mentions.js'
import { isPlain } from '../serialization/content.js'
import { dotted, isRecord, type Path } from '../serialization/packing.js'
import { type Call, nameOf } from './call.js'
import { type Ignored, isIgnored } from './identity.js'
import { warn } from './warnings.js'

// An argument may be ignored for its size, so only so many members are compared, the nearest first.
const MOST_MEMBERS = 2_000
const OUT_OF_IGNORE = 'take the argument out of `ignore` (a context that a framework passes need not be in it)'

/** The compared keys of each large literal. Listing all of its keys would take longer than most steps. */
const firstKeys = new WeakMap<object, string[]>()

/** An object with what it held when the step began. */
interface Part {
  path: Path
  /** The `this` and the instances that lead to it. */
  owners: object[]
  members?: Map<unknown, unknown>
}

/** The objects of one call whose changes a replay would lack. */
export class Unrecorded {
  readonly #parts = new Map<object, Part>()
  /** How many calls there were when the body began, unless others were open. */
  #calls: number | undefined

  private constructor(
    readonly roots: [name: string, value: object][],
    readonly ignore: Ignored[],
  ) {}

  /** Nothing if the call has no such object. */
  static of(self: unknown, args: unknown[], ignore: Ignored[] | undefined): Unrecorded | undefined {
    if (!self && !ignore) return undefined
    const roots: [string, object][] = isObject(self) && !ignore?.includes('this') ? [['this', self]] : []
    for (const [index, value] of args.entries()) {
      if (ignore?.includes(index) && isObject(value) && !isOpaque(value)) roots.push([`args[${index}]`, value])
    }
    return roots.length ? new Unrecorded(roots, ignore ?? []) : undefined
  }

  /** Notes what the objects hold, before an attempt of the body. */
  begin(call: Call): void {
    this.#calls = call.scope.open.size > 1 ? undefined : call.scope.attempt.cost.calls
    unlessRefused(() => this.#survey(call))
  }

  #survey({ scope }: Call): void {
    const add = (value: object, path: Path, owners: object[]) => {
      const isOwner = !isContainer(value) || (path.length === 1 && path[0] === 'this')
      if (isOwner) noteUse(value, scope.attempt.task.run_id)
      if (this.#parts.has(value) || (isOwner && isShared(value))) return
      this.#parts.set(value, { path, owners: isOwner ? [...owners, value] : owners })
    }
    for (const [name, value] of this.roots) add(value, [name], [])
    let left = MOST_MEMBERS
    // The loop also visits the parts that are added meanwhile.
    for (const [value, part] of this.#parts) {
      if (left < 0 && part.path.length > 1) return
      part.members = membersOf(value)
      for (const [key, member] of part.members) {
        if (--left < 0) break
        if (!isObject(member) || isOpaque(member) || (part.path[0] === 'this' && !isData(member))) continue
        if (!isIgnored([...part.path, key], this.ignore)) add(member, [...part.path, key], part.owners)
      }
    }
  }

  /** Warns of the first change since `begin`. */
  end(call: Call): void {
    const path = unlessRefused(() => this.#firstChange(call))
    this.#parts.clear()
    if (!path) return
    const advice = path[0] === 'this' ? 'pass the data as an argument' : OUT_OF_IGNORE
    const names = path.slice(path[0] === 'this' ? 0 : 1).filter((key) => typeof key === 'string')
    const otherwise = names.length ? `; if no later code needs it, add '${names.join('.')}' to \`ignore\`` : ''
    const problem = `changed ${dotted(path, true)}, which is not recorded, so the change is lost when the run resumes`
    const message = `${nameOf(call.request)} ${problem}; return the value, or ${advice}${otherwise}`
    warn(call.scope, 'unrecorded_change', message, call.step)
  }

  #firstChange({ request, scope }: Call): Path | undefined {
    // If the workflow has gone on meanwhile, it may have put the results of other calls into `this`.
    const isOfWorkflow = ([root, name]: Path) =>
      root === 'this' &&
      this.#calls !== scope.attempt.cost.calls &&
      !mayReach(request.body?.fn, this.roots[0]![1], name)
    for (const [value, { path, owners, members }] of this.#parts) {
      if (!members || (path.length > 1 && isOpaque(value)) || owners.some(isShared)) continue
      const now = membersOf(value)
      for (const key of new Set([...members.keys(), ...now.keys()])) {
        if (isDeepStrictEqual(members.get(key), now.get(key)) || !isData(now.get(key))) continue
        if (isIgnored([...path, key], this.ignore) || request.body?.watch?.covers(value)) continue
        if (isOfWorkflow([...path, key])) continue
        // The keys of a map are data, too.
        return isContainer(value) && !isPlain(value) ? path : [...path, key]
      }
    }
    return undefined
  }
}

function membersOf(value: object): Map<unknown, unknown> {
  try {
    if (value instanceof Date) return new Map([[0, Number(value)]])
    if (isPlain(value)) return firstFields(value)
    if (!(Array.isArray(value) || value instanceof Map || value instanceof Set)) return publicMembers(value)
    const members = new Map<unknown, unknown>([[Symbol.iterator, Array.isArray(value) ? value.length : value.size]])
    for (const [key, item] of value.entries()) {
      if (members.set(isObject(key) ? members.size : key, item).size > MOST_MEMBERS) break
    }
    return members
  } catch {
    // A proxy has thrown, which must not fail the step.
    return new Map()
  }
}

function firstFields(literal: object): Map<unknown, unknown> {
  const keys = firstKeys.get(literal) ?? Object.keys(literal).slice(0, MOST_MEMBERS)
  if (keys.length === MOST_MEMBERS) firstKeys.set(literal, keys)
  return new Map(keys.map((key) => [key, Object.getOwnPropertyDescriptor(literal, key)?.value]))
}

/** A proxy may throw at any look, which must not fail the step. */
function unlessRefused<T>(look: () => T): T | undefined {
  try {
    return look()
  } catch {
    return undefined
  }
}

function isData(value: unknown): boolean {
  return isObject(value) ? isContainer(value) || isRecord(value) : typeof value !== 'function'
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null
}
