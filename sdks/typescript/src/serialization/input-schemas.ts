// Finds the parts of an input schema that no plan can satisfy.

import { z } from 'zod'

// The types of zod that JSON does not have, and what reads them from JSON.
const NOT_JSON: Record<string, string | undefined> = {
  date: 'z.coerce.date()',
  bigint: 'z.coerce.bigint()',
  set: 'z.array(...).transform((items) => new Set(items))',
  map: 'z.record(...).transform((fields) => new Map(Object.entries(fields)))',
}

/** If JSON lacks this type of zod, returns its name and what to use instead. */
export function notJson(type: string): string | undefined {
  const remedy = NOT_JSON[type]
  return remedy && `z.${type}(), which JSON does not have; use ${remedy}`
}

/** Returns a sentence for each part of a schema that refuses what a plan can send. */
export function unreachable(schema: z.core.$ZodType, path = 'input', seen = new Set<unknown>()): string[] {
  const def = (schema as z.core.$ZodTypes)._zod.def
  const problem = notJson(def.type)
  if (problem) return 'coerce' in def && def.coerce ? [] : [`${path} is ${problem}`]
  // A recursive schema may be built anew at each level, by the same function.
  const identity = def.type === 'lazy' ? def.getter : schema
  if (seen.has(identity)) return []
  seen.add(identity)
  const inside = (part: unknown, name?: string): string[] =>
    part instanceof z.core.$ZodType ? unreachable(part, name ? `${path}.${name}` : path, seen) : []
  switch (def.type) {
    case 'object':
      return Object.entries({ ...def.shape, '*': def.catchall }).flatMap(([name, field]) => inside(field, name))
    case 'array':
      return inside(def.element, '*')
    case 'record':
      return inside(def.valueType, '*')
    case 'tuple':
      return [...def.items, def.rest].flatMap((item, index) => inside(item, String(index)))
    case 'intersection':
      return [...inside(def.left), ...inside(def.right)]
    case 'union': {
      const options = def.options.map((option) => inside(option))
      return 'discriminator' in def || options.every((found) => found.length) ? options.flat() : []
    }
    case 'pipe':
      return inside(def.in)
    case 'lazy':
      return inside(def.getter())
    default:
      return 'innerType' in def ? inside(def.innerType) : []
  }
}
