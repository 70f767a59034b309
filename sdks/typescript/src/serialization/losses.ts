// Finds the parts of a value that JSON does not carry as they are, in one pass and without calling the user's code.

import { types } from 'node:util'
import type { z } from 'zod'
import { isLong, type Path } from './packing.js'

// A value that is deeper contains itself, which `encode` refuses.
const DEEPEST = 200
const WRAPPERS = ['optional', 'nullable', 'default', 'prefault', 'nonoptional', 'readonly']
/** Stands for the schema of a field that its object's schema leaves out. */
const LEFT_OUT = Symbol('left out')

type Schema = z.core.$ZodTypes | undefined

/** A part of a value, and the keys that lead to it. */
export interface Loss {
  path: Path
  part: unknown
}

/** Whether a part is lost. `isItem` is set in an array or a set, where JSON has `null` for `undefined`. */
export type IsLost = (part: unknown, isItem: boolean) => boolean

/** Whether JSON alone does not bring a part back. */
export const isNotJson: IsLost = (part, isItem) => {
  if (typeof part === 'object') return part !== null && !Array.isArray(part) && (!isLiteral(part) || hasToJson(part))
  return part === undefined ? isItem : typeof part === 'string' ? !part.isWellFormed() : isLong(part)
}

/** Whether no schema could bring a part back, or none should: bytes belong in a file. */
export const isBeyondRepair: IsLost = (part, isItem) => {
  if (typeof part !== 'object' || part === null) return part === undefined ? isItem : isHalved(part, isItem)
  return types.isTypedArray(part) || isInvalidDate(part) || zoneOf(part) !== undefined
}

/** Whether it is a string with half of a character, which no form of JSON keeps. */
export const isHalved: IsLost = (part) => typeof part === 'string' && !part.isWellFormed()

/**
 * Returns the outermost parts that are lost. It passes over those of which the receiver's schema plainly takes care:
 * a date where the schema has one, and a field that it leaves out.
 */
export function lossesOf(value: unknown, isLost: IsLost, schema?: z.ZodType): Loss[] {
  const [losses, path]: [Loss[], Path] = [[], []]
  const visit = (part: unknown, outer: Schema, isItem: boolean): boolean => {
    if (isLost(part, isItem)) {
      if (!isDate(part) || defOf(outer)?.type !== 'date') losses.push({ path: [...path], part })
      return true
    }
    if (typeof part !== 'object' || part === null || hasToJson(part) || types.isTypedArray(part)) return true
    if (path.length > DEEPEST) return false
    const items = Array.isArray(part) ? (part as unknown[]) : types.isSet(part) ? [...part] : undefined
    const [def, map] = [defOf(outer), types.isMap(part) ? part : undefined]
    for (const key of (items ?? map)?.keys() ?? Object.keys(part)) {
      const inner = def && schemaAt(def, key as string, !!items)
      if (inner === LEFT_OUT) continue
      if (isHalved(key, false)) losses.push({ path: [...path], part: key })
      path.push(key)
      if (!visit(map ? map.get(key) : (items ?? part)[key as never], inner, !!items)) return false
      path.pop()
    }
    return true
  }
  return visit(value, schema as Schema, false) ? losses : []
}

/** The name of a time's zone, if the JSON has only its offset: in Luxon, date-fns, Moment and Day.js. */
export function zoneOf(time: object): string | undefined {
  if (isLiteral(time) || !hasToJson(time)) return undefined
  type Zoned = { _zone?: { zoneName?: unknown }; _z?: { name?: unknown }; $x?: { $timezone?: unknown } }
  const { _zone, _z, $x } = time as Zoned
  const name = _zone?.zoneName ?? _z?.name ?? $x?.$timezone ?? (types.isDate(time) && Reflect.get(time, 'timeZone'))
  return typeof name === 'string' && name.includes('/') && !name.startsWith('Etc/') ? name : undefined
}

/** Whether an object is no instance of a class. It may come from another realm, as in a test of Jest. */
export function isLiteral(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value)
  return prototype === Object.prototype || !prototype || !Object.getPrototypeOf(prototype)
}

/** Whether it is a date that JSON has as `null`. */
export function isInvalidDate(value: unknown): boolean {
  return types.isDate(value) && Number.isNaN(value.getTime())
}

/** Whether an object says itself what its JSON is. */
export function hasToJson(value: object): value is { toJSON(): unknown } {
  return typeof (value as { toJSON?: unknown }).toJSON === 'function'
}

function isDate(value: unknown): boolean {
  return types.isDate(value) && value.constructor.name === 'Date' && !isInvalidDate(value)
}

/** What first reads a value: a transform comes after it, and so gets the same in any case. */
function defOf(schema: Schema): z.core.$ZodTypes['_zod']['def'] | undefined {
  const def = schema?._zod.def
  if (def?.type === 'pipe') return defOf(def.in as Schema)
  return def && 'innerType' in def && WRAPPERS.includes(def.type) ? defOf(def.innerType as Schema) : def
}

function schemaAt(def: z.core.$ZodTypes['_zod']['def'], key: string, isItem: boolean): Schema | typeof LEFT_OUT {
  if (isItem) return def.type === 'array' ? (def.element as Schema) : undefined
  if (def.type === 'record') return def.valueType as Schema
  if (def.type !== 'object') return undefined
  return ((Object.hasOwn(def.shape, key) ? def.shape[key] : def.catchall) as Schema) ?? LEFT_OUT
}
