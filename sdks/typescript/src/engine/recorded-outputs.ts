// Outputs on their way into the record and back. The function gets what the record has, in the first attempt as well.

import type { z } from 'zod'
import { typeName } from '../serialization/content.js'
import { decode } from '../serialization/decode.js'
import { encode } from '../serialization/encode.js'
import { files, withFiles } from '../serialization/file-values.js'
import { sentence } from '../serialization/inputs.js'
import { parseExactly } from '../serialization/numbers.js'
import { InvalidOutput } from '../serialization/outputs.js'
import { droppedFields, isInSameClass, transformedParts } from '../serialization/parsed.js'
import type { Path } from '../serialization/paths.js'
import { withClasses } from '../serialization/revival.js'

/** What comes back from the record for a value of this type: JSON has `null` in place of `undefined`. */
export type Recorded<T> = T extends undefined ? null : T

// Each round revives one level of containers.
const MOST_ROUNDS = 8

/** The rules of `encode` for a value that must come back as it is. */
export const PLAIN = {
  refuse: (value: object) =>
    value.constructor === files.File ? undefined : `${typeName(value)}, which would not come back from JSON as one`,
  remedy: 'return plain JSON, or give a zod schema that rebuilds it as the option `output`',
}

/** Returns the JSON of a result, which must be plain unless a schema rebuilds it. Throws only `InvalidOutput`. */
export function writeOutput(value: unknown, schema: z.ZodType | undefined): string | Promise<string> {
  try {
    const json = encode(value, 'output', schema ? undefined : PLAIN) ?? 'null'
    if (!schema) return json
    return rebuild(schema, decode(json), '').then(
      () => json,
      (error) => Promise.reject(new InvalidOutput(error)),
    )
  } catch (error) {
    throw new InvalidOutput(error)
  }
}

/** Returns a function that reads the recorded output of a call. */
export function reader(schema: z.ZodType | undefined, what: string): (json: unknown) => unknown {
  if (!schema) return withFiles
  return (json) => rebuild(schema, json, `the recorded output of ${what} does not fit its schema: `)
}

/** Parses JSON, which has strings, arrays and objects where the schema has dates, sets and maps. */
export async function rebuild<S extends z.ZodType>(schema: S, json: unknown, prefix: string): Promise<z.output<S>> {
  for (let round = 1; ; round++) {
    const { parsed, rounded } = await parseExactly(schema, json)
    if (rounded) throw new TypeError(`${prefix}a number cannot hold ${String(rounded.leaf)}; use z.coerce.bigint()`)
    if (parsed.success) return parsed.data
    const missing = json === null && (await schema.safeParseAsync(undefined))
    if (missing && missing.success) return missing.data
    json = revived(json, parsed.error.issues, round, prefix)
  }
}

/** Parses JSON as `rebuild` does, for a caller that cannot wait. The schema must have no asynchronous checks. */
export function rebuildNow(schema: z.ZodType, json: unknown): unknown {
  for (let round = 1; ; round++) {
    const parsed = schema.safeParse(json)
    if (parsed.success) return parsed.data
    json = revived(json, parsed.error.issues, round, '')
  }
}

/**
 * The places of a state that its schema would change again with every turn, as from euros to cents. A schema that brings
 * an older state up to date leaves its own result alone.
 */
export function driftingParts(stored: unknown, parsed: unknown, readAgain: (json: unknown) => unknown): Path[] {
  const changed = transformedParts(stored, parsed)
  if (!changed.length) return changed
  try {
    const json = storedForm(parsed)
    const again = new Set(transformedParts(json, readAgain(json)).map(String))
    return changed.filter((path) => again.has(String(path)))
  } catch {
    return refusedParts(stored, parsed)
  }
}

/** The places at which a schema changes an instance of the user's class whenever it builds that again. */
export async function builtTwice(schema: z.ZodType, value: unknown, parsed: unknown): Promise<Path[]> {
  const isBuilt = (path: Path) => isInSameClass(value, parsed, path)
  if (!transformedParts(value, parsed).some(isBuilt)) return []
  try {
    const again = await rebuild(schema, storedForm(parsed), '')
    return driftingParts(value, parsed, () => again).filter(isBuilt)
  } catch {
    return refusedParts(value, parsed).filter(isBuilt)
  }
}

/** A schema that refuses its own result, and gives it other fields, has not produced the stored value. */
function refusedParts(stored: unknown, parsed: unknown): Path[] {
  return droppedFields(stored, parsed).length ? [] : transformedParts(stored, parsed)
}

function storedForm(value: unknown): unknown {
  return withFiles(decode(encode(value, 'state')!))
}

/** Returns the value for the next round. Throws the issues if there is none. */
function revived(before: unknown, issues: z.core.$ZodIssue[], round: number, prefix: string): unknown {
  const json = withClasses(before, issues)
  if (json === before || round === MOST_ROUNDS) throw new TypeError(prefix + issues.map(sentence).join('; '))
  return json
}
