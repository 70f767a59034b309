// Checks what the function of a tool has returned.

import { inspect } from 'node:util'
import type { z } from 'zod'
import { Permanent } from '../support/base-errors.js'
import { hidesContent, isPlain, typeName } from './content.js'
import { encode } from './encode.js'
import { sentence } from './inputs.js'
import { at, leaves } from './paths.js'

/** The function has returned, and so has had its effect, but its result cannot be used. */
export class InvalidOutput extends Permanent {
  readonly reason: string

  constructor(error: unknown) {
    const reason = error instanceof Error ? error.message : inspect(error)
    super(`invalid output: ${reason}`)
    this.reason = reason
  }
}

/** Returns a result as its schema describes it. Throws only `InvalidOutput`. */
export async function checkOutput<O>(schema: z.ZodType<O>, result: unknown): Promise<O> {
  try {
    const parsed = await schema.safeParseAsync(result)
    if (!parsed.success) throw new TypeError(parsed.error.issues.map(sentence).join('; '))
    // To a schema without required fields, a Map or a Response looks like an empty object.
    for (const { path } of leaves(parsed.data, isEmptyObject)) {
      const source = at(result, path)
      if (typeof source !== 'object' || source === null || Array.isArray(source) || !hidesContent(source)) continue
      const name = ['output', ...path].join('.')
      throw new TypeError(`${name} is ${typeName(source)}, whose content the schema cannot see; use a plain object`)
    }
    return parsed.data
  } catch (error) {
    throw new InvalidOutput(error)
  }
}

/** Returns the JSON of a result. Throws only `InvalidOutput`. */
export function encodeOutput(result: unknown): string {
  try {
    return encode(result, 'output') ?? 'null'
  } catch (error) {
    throw new InvalidOutput(error)
  }
}

function isEmptyObject(value: unknown): boolean {
  return typeof value === 'object' && value !== null && isPlain(value) && !Object.keys(value).length
}
