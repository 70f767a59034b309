// Names the parts of a value that are not plain JSON, for a receiver whose schema only the node knows.

import { types } from 'node:util'
import type { z } from 'zod'
import { typeName } from './content.js'
import { decode } from './decode.js'
import { differences } from './differences.js'
import { encode } from './encode.js'
import { withFiles } from './file-values.js'
import { hasToJson, isNotJson, type Loss, lossesOf } from './losses.js'

/** Of the list as a header has it. */
const MOST_CHARACTERS = 4_000
const REBUILT = ['date', 'set', 'map', 'bigint', 'custom', 'pipe']

/** The JSON list of the `path` and the `class` of the outermost such parts. One item stands for all of its class. */
export function classesOf(value: unknown): string | undefined {
  const found = new Map<string, string>()
  let room = MOST_CHARACTERS
  try {
    const waiting = lossesOf(value, isNotJson)
    for (const { path, part } of waiting) {
      const name = part instanceof Object ? typeName(part).replace(/^an? /, '') : typeof part
      const place = String([name, ...path.map((key) => (typeof key === 'string' ? key : ''))])
      if (!found.has(place)) {
        // A file comes back without a schema.
        if (!differences(part, withFiles(decode(encode(part, 'value') ?? 'null'))).length) continue
        const json = encode({ path, class: name }, 'value')!
        if ((room -= encodeURIComponent(`[${json}]`).length) < 0) break
        found.set(place, json)
      }
      if (path.length < 100)
        for (const inner of lossesInside(part)) waiting.push({ ...inner, path: [...path, ...inner.path] })
    }
  } catch {
    // Such a value is refused where it is encoded.
    return undefined
  }
  return found.size ? `[${[...found.values()].join()}]` : undefined
}

/** An `override` for zod, which describes some types as it does `unknown`. The mark tells the node that they are typed. */
export function markRebuilt({ zodSchema, jsonSchema }: { zodSchema: z.core.$ZodTypes; jsonSchema: object }): void {
  const isDescribed = ['type', 'anyOf', 'oneOf', 'allOf', '$ref', 'enum', 'const'].some((key) => key in jsonSchema)
  if (!isDescribed && REBUILT.includes(zodSchema._zod.def.type)) Object.assign(jsonSchema, { 'x-rebuilt': true })
}

function lossesInside(part: unknown): Loss[] {
  if (!(part instanceof Object) || hasToJson(part) || types.isTypedArray(part)) return []
  return lossesOf(types.isSet(part) ? [...part] : types.isMap(part) ? Object.fromEntries(part) : { ...part }, isNotJson)
}
