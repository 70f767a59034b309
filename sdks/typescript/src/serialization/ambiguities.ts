// Finds where a receiver cannot tell which class was sent. The sender of a signal or an answer does not know the schema.

import type { z } from 'zod'
import { dotted } from './packing.js'
import { at, leaves } from './paths.js'

const DEEPEST = 20
const OF_DATE = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/

type Def = z.core.$ZodTypes['_zod']['def']

/** What to say of a string that has stayed one, although it is the JSON of a `Date` and the schema takes that too. */
export function ambiguity(schema: z.ZodType, json: unknown, parsed: unknown, what: string): string | undefined {
  for (const { path, leaf } of leaves(json, (part) => typeof part === 'string' && OF_DATE.test(part))) {
    if (at(parsed, path) !== leaf) continue
    let defs = choices(schema)
    for (const [depth, key] of path.entries()) {
      const holder = at(json, path.slice(0, depth))
      defs = defs.flatMap((def) => (isRuledOut(def, holder) ? [] : choices(inside(def, key))))
    }
    if (!defs.some(({ type }) => type === 'date')) continue
    const place = dotted(['data', ...path], true)
    return `${place} of ${what} is read as a string, but may have been sent as a Date; declare one of the two types`
  }
  return undefined
}

/** The schemas that may read a value first, without their unions and wrappers. */
function choices(schema: z.core.$ZodType | null | undefined, depth = DEEPEST): Def[] {
  const def = (schema as z.core.$ZodTypes | undefined)?._zod.def
  if (!def || !depth) return []
  if (def.type === 'union') return def.options.flatMap((option) => choices(option, depth - 1))
  if (def.type === 'pipe') return choices(def.in, depth - 1)
  if (def.type === 'lazy') return choices(def.getter(), depth - 1)
  return 'innerType' in def ? choices(def.innerType, depth - 1) : [def]
}

/** Whether a member of a union has a tag that the value lacks. */
function isRuledOut(def: Def, value: unknown): boolean {
  if (def.type !== 'object') return false
  return Object.entries(def.shape).some(([name, field]) => field._zod.values?.has(at(value, [name]) as never) === false)
}

function inside(def: Def, key: PropertyKey): z.core.$ZodType | null | undefined {
  if (def.type === 'object') return Object.hasOwn(def.shape, key) ? def.shape[key as string] : def.catchall
  if (def.type === 'tuple') return def.items[key as number] ?? def.rest
  return def.type === 'array' ? def.element : def.type === 'record' ? def.valueType : undefined
}
