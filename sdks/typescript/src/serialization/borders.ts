// The check of a value that crosses a border as JSON: whether its receiver gets what a plain call would give it.
//
// What the receiver's schema declares is no change: its defaults, its transforms, and the fields that it leaves out.

import { types } from 'node:util'
import type { z } from 'zod'
import { hidden } from '../support/redaction.js'
import { typeName } from './content.js'
import { decode } from './decode.js'
import { type Difference, differences, snapshot } from './differences.js'
import { encode } from './encode.js'
import { withFiles } from './file-values.js'
import { isBeyondRepair, isHalved, isInvalidDate, isNotJson, type Loss, lossesOf, zoneOf } from './losses.js'
import { dotted } from './packing.js'
import { at, type Path } from './paths.js'

/** A receiver with a schema. */
export interface Typed {
  schema: z.ZodType
  /** Does to decoded JSON what the receiver does. */
  read(json: unknown): Promise<unknown>
}

/**
 * Who reads a value. A `plain` receiver gets JSON and files, and a `packed` one the built-in classes too. An `unknown`
 * one may have a schema, so only what no schema could restore counts as a change.
 */
export type Receiver = Typed | 'plain' | 'packed' | 'unknown'

/** Where a value goes. */
export interface Border {
  /** The value's name in paths. */
  name: 'input' | 'output' | 'data' | 'args' | 'state'
  /** Whose value it is, such as `workflow "payout"`. */
  what: string
  receiver: Receiver
}

/** The text of the warning `changed_value`, if there is a change. Only a schema's verdict has to be awaited. */
export type Change = string | undefined | Promise<string | undefined>

const PLACE_CHARACTERS = 200
const IS_LOST = { plain: isNotJson, packed: isHalved, unknown: isBeyondRepair }

/**
 * Says how a value changes on its way to a receiver. It never fails: a value that cannot be sent is refused where it
 * is encoded. The caller may change the value as soon as this has returned.
 */
export function cross(value: unknown, border: Border): Change {
  const { receiver } = border
  try {
    if (typeof receiver === 'string') return describe(untyped(lossesOf(value, IS_LOST[receiver])), border)
    if (!lossesOf(value, isNotJson, receiver.schema).length) return undefined
    const found = typed(snapshot(value), receiver, border.name === 'input')
    return found.then((change) => describe(change, border)).catch(() => undefined)
  } catch {
    return undefined
  }
}

function untyped(losses: Loss[]): Difference | undefined {
  for (const loss of losses) {
    const other = withFiles(jsonForm(loss.part))
    if (differences(loss.part, other).length) return { ...loss, other }
  }
  return undefined
}

/** The reader of an output warns of one that does not fit. If `explainsRefusal`, this names the part that is to blame. */
async function typed(value: unknown, receiver: Typed, explainsRefusal: boolean): Promise<Difference | undefined> {
  const [json, losses] = [encode(value, 'value')!, lossesOf(value, isNotJson, receiver.schema)]
  const arrive = () => receiver.read(decode(json))
  let arrived: unknown
  try {
    arrived = await arrive()
  } catch {
    const isToBlame = explainsRefusal && (await receiver.schema.safeParseAsync(value)).success
    return isToBlame ? untyped(losses.filter(({ part }) => types.isTypedArray(part))) : undefined
  }
  const changed = losses.flatMap(({ path, part }) =>
    differences(part, at(arrived, path as Path)).map((inner) => ({ ...inner, path: [...path, ...inner.path] })),
  )
  if (!changed.length) return undefined
  const direct = await receiver.schema.safeParseAsync(value)
  // A schema that takes only the JSON form shows nothing but whether it has built the part again.
  if (!direct.success) return changed.find(({ other }) => other !== undefined)
  const found = differences(direct.data, arrived)
  // A default such as a new id or the current time differs between any two reads.
  const varying = new Set(found.length ? differences(arrived, await arrive()).map(({ path }) => String(path)) : [])
  return found.find(({ path }) => !varying.has(String(path)))
}

function jsonForm(part: unknown): unknown {
  return decode(encode(part, 'value') ?? 'null')
}

/** Names types and paths, and no value or index, so that a loop gives one warning. */
function describe(change: Difference | undefined, { name, what, receiver }: Border): string | undefined {
  if (!change) return undefined
  const { part, other, path } = change
  const [sent, arrived, zone] = [kindOf(part), kindOf(other), part instanceof Object && zoneOf(part)]
  const how = zone ? 'without its time zone' : sent === arrived ? 'changed' : `as ${arrived}`
  // The keys of a record may be long, and a header has to carry the message.
  const place = hidden(dotted([name, ...path], true))
    .slice(0, PLACE_CHARACTERS)
    .toWellFormed()
  const advice = zone ? "send the zone's name in a field of its own" : adviceFor(part, receiver)
  return `the ${name === 'args' ? 'input' : name} of ${what} has ${sent} at ${place}, which arrives ${how}; ${advice}`
}

function kindOf(value: unknown): string {
  if (value === null || value === undefined) return String(value)
  if (typeof value !== 'object') return `a ${typeof value}`
  return isInvalidDate(value) ? 'an invalid Date' : typeName(value)
}

function adviceFor(part: unknown, receiver: Receiver): string {
  if (types.isTypedArray(part)) return 'use a File for bytes'
  if (part === undefined || isInvalidDate(part)) return 'use null, or leave it out'
  if (isHalved(part, false)) return 'it has half of a character, so cut text only between characters'
  if (typeof part === 'number' || typeof part === 'bigint') return 'use a string for a long number'
  return `use plain data there, or ${receiver === 'plain' ? 'a' : 'a more exact'} zod schema that rebuilds it`
}
