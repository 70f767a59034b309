// Checks the input of a call, and explains why it is refused.

import type { z } from 'zod'
import { Permanent } from '../support/base-errors.js'
import { notJson } from './input-schemas.js'
import { fits, parseExactly } from './numbers.js'
import { at, type Path, replaced } from './paths.js'

type Issue = z.core.$ZodIssue

const TOO_LARGE = 'a JavaScript number cannot hold it; use z.coerce.bigint()'

/** Returns the input as the function gets it. Throws `Permanent` if it is invalid, or if a number would be rounded. */
export async function checkInput<S extends z.ZodType>(schema: S, value: unknown): Promise<z.output<S>> {
  const { parsed, rounded } = await parseExactly(schema, value)
  if (!parsed.success) throw new Permanent(`invalid input: ${await explain(schema, value, parsed.error.issues)}`)
  if (rounded) throw new Permanent(`invalid input: ${name(rounded.path)} is ${String(rounded.leaf)}, and ${TOO_LARGE}`)
  return parsed.data
}

/** A problem as zod words it, behind its path. */
export function sentence({ path, message }: Issue): string {
  return path.length ? `${path.join('.')}: ${message}` : message
}

async function explain(schema: z.ZodType, value: unknown, issues: Issue[]): Promise<string> {
  const optional = await optionalNulls(schema, value, issues)
  const sentences = issues.map((issue) => {
    const [field, given] = [name(issue.path), at(value, issue.path)]
    const expected = issue.code === 'invalid_type' ? issue.expected : ''
    if (optional.has(issue)) {
      const rule = expected ? `be ${/^[aeiou]/.test(expected) ? 'an' : 'a'} ${expected}, not null` : 'not be null'
      return `${field} must ${rule}; leave it out`
    }
    if (typeof given === 'bigint' && !fits(given) && (expected === 'number' || issue.code === 'invalid_union')) {
      return `${field} is ${given}, and ${TOO_LARGE}`
    }
    const problem = given !== undefined && notJson(expected)
    return problem ? `${sentence(issue)}, since the tool declares ${problem}` : sentence(issue)
  })
  return sentences.join('; ')
}

/** The issues about a field that is null, and that would be valid if it were missing. */
async function optionalNulls(schema: z.ZodType, value: unknown, issues: Issue[]): Promise<Set<Issue>> {
  const nulls = issues.filter(({ path }) => typeof path.at(-1) === 'string' && at(value, path) === null)
  if (!nulls.length) return new Set()
  const without = await schema.safeParseAsync(replaced(value, nulls, () => undefined))
  const required = new Set(without.error?.issues.map(({ path }) => path.join('.')))
  return new Set(nulls.filter(({ path }) => !required.has(path.join('.'))))
}

function name(path: Path): string {
  return path.join('.') || 'input'
}
