// Passes large whole numbers through a schema. They come as a `bigint`, or as a string if they exceed 64 bits.

import type { z } from 'zod'
import { hasDouble, printsBack } from './decode.js'
import { type Leaf, leaves, type Path, replaced } from './paths.js'

type Issue = z.core.$ZodIssue

/** Whether a `number` can stand for this one: JavaScript holds it exactly, or has written it so. */
export function fits(whole: bigint): boolean {
  return hasDouble(whole) || printsBack(whole)
}

/** Parses a value, with a `number` where the schema takes no `bigint`. Also returns one that was rounded, if any. */
export async function parseExactly<S extends z.ZodType>(
  schema: S,
  value: unknown,
): Promise<{ parsed: z.ZodSafeParseResult<z.output<S>>; rounded?: Leaf }> {
  const large = leaves(value, isLarge)
  let parsed = await schema.safeParseAsync(value)
  if (!large.length) return { parsed }
  const whole = large.filter(({ leaf }) => typeof leaf === 'bigint')
  if (!parsed.success) {
    const refused = new Set(problems(parsed.error.issues).map(({ path }) => path.join('.')))
    const fitting = whole.filter(({ path, leaf }) => fits(leaf as bigint) && refused.has(path.join('.')))
    value = replaced(value, fitting, Number)
    if (fitting.length) parsed = await schema.safeParseAsync(value)
    if (!parsed.success) return { parsed }
  }
  const swallowed = await takenOnlyAsNumbers(schema, value, whole, parsed.data)
  if (swallowed.length) parsed = await schema.safeParseAsync(replaced(value, swallowed, Number))
  return { parsed, rounded: findRounded(value, large, parsed.data) }
}

/** The first large number whose rounded value is in the parsed data, as a number or in any other type. */
function findRounded(value: unknown, large: Leaf[], data: unknown): Leaf | undefined {
  const [sent, arrived] = [digitsOf(large), leaves(data, isLarge)]
  const changed = arrived.filter(({ leaf }) => !sent.has(String(leaf))).map(({ leaf }) => Number(leaf))
  const near = new Set([...numbersOf(data), ...changed])
  // Of many ids in a row, a few are numbers from the start, and the others would round to these.
  const [exact, neighbors] = [digitsOf(arrived), numbersOf(value)]
  return large.find(({ leaf }) => {
    if (!near.has(Number(leaf)) || fits(BigInt(leaf as bigint | string))) return false
    return !(exact.has(String(leaf)) && neighbors.has(Number(leaf)))
  })
}

/** The numbers that a schema such as `z.number().catch(0)` has replaced without an issue, for being a `bigint`. */
async function takenOnlyAsNumbers(schema: z.ZodType, value: unknown, whole: Leaf[], data: unknown): Promise<Leaf[]> {
  const [exact, already] = [digitsOf(leaves(data, isLarge)), numbersOf(data)]
  const missing = whole.filter(({ leaf }) => !exact.has(String(leaf)) && !already.has(Number(leaf)))
  if (!missing.length) return []
  const taken = numbersOf((await schema.safeParseAsync(replaced(value, missing, Number))).data)
  return missing.filter(({ leaf }) => taken.has(Number(leaf)))
}

function digitsOf(large: Leaf[]): Set<string> {
  return new Set(large.map(({ leaf }) => String(leaf)))
}

function numbersOf(value: unknown): Set<unknown> {
  return new Set(leaves(value, (leaf) => typeof leaf === 'number').map(({ leaf }) => leaf))
}

// A number of more than 308 digits would be infinite, which no schema accepts.
function isLarge(leaf: unknown): boolean {
  return typeof leaf === 'bigint' || (typeof leaf === 'string' && /^-?\d{16,308}$/.test(leaf))
}

/** The issues, and those of each option of a union, with whole paths. */
function problems(issues: Issue[], parent: Path = []): { path: Path }[] {
  return issues.flatMap((issue) => {
    const path = [...parent, ...issue.path]
    return [{ path }, ...(issue.code === 'invalid_union' ? problems(issue.errors.flat(), path) : [])]
  })
}
