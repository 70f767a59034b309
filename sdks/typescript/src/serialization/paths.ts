// Finds, reads and replaces parts of a value by their paths.

import { types } from 'node:util'

/** The keys that lead to a part of a value. */
export type Path = PropertyKey[]

/** A part of a value, and where it is. */
export interface Leaf {
  path: Path
  leaf: unknown
}

type Fields = Record<PropertyKey, unknown>

/** Returns the part at a path, or `undefined`. */
export function at(value: unknown, path: Path): unknown {
  return path.reduce((part, key) => (part as Fields | null | undefined)?.[key], value)
}

/** Returns the wanted parts of a value, also from maps and sets. It does not look into a wanted part. */
export function leaves(value: unknown, isWanted: (leaf: unknown) => boolean): Leaf[] {
  const found: Leaf[] = []
  const seen = new Set<object>()
  const path: Path = []
  const visit = (part: unknown): void => {
    if (isWanted(part)) return void found.push({ path: [...path], leaf: part })
    if (typeof part !== 'object' || part === null || seen.has(part) || types.isTypedArray(part)) return
    seen.add(part)
    const members = part instanceof Map || part instanceof Set ? [...part] : part
    for (const [key, member] of Array.isArray(members) ? members.entries() : Object.entries(members)) {
      path.push(key)
      visit(member)
      path.pop()
    }
  }
  visit(value)
  return found
}

/** Returns a value in which some parts are changed. What contains them is copied, each container once. */
export function replaced(value: unknown, parts: { path: Path }[], change: (part: unknown) => unknown): unknown {
  const root: Fields = { value }
  const copies = new Set<unknown>()
  for (const { path } of parts) {
    let [parent, key]: [Fields, PropertyKey] = [root, 'value']
    for (const next of path) {
      const part = parent[key] as object
      if (!copies.has(part)) copies.add((parent[key] = Array.isArray(part) ? part.slice() : { ...part }))
      parent = parent[key] as Fields
      key = next
    }
    parent[key] = change(parent[key])
  }
  return root.value
}
