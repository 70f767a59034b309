// The short way of `encode`, for data that needs none of its rules. It writes exactly the same text.

import { isPlain } from './content.js'

// Anything deeper may contain itself.
const DEEPEST = 64
const KNOWN_SHAPES = 1_000

/** The names of an object's members as it has them, and as sorted JSON has them, each with the text before its value. */
interface Shape {
  names: string[]
  sorted: [name: string, head: string][]
}

/** The JSON of literals, arrays, strings, booleans and ordinary numbers. Nothing if the value has anything else. */
export function plainJson(value: unknown, isSorted = false): string | undefined {
  if (!isData(value, 0)) return undefined
  const json = isSorted ? sortedJson(value, new Map()) : JSON.stringify(value)
  // That is how `JSON.stringify` writes an unpaired surrogate.
  return json?.includes('\\ud') ? undefined : json
}

/** A string as JSON. Most are short and need no escape, and the pattern finds that out faster than `JSON.stringify`. */
export function quote(text: string): string {
  return /^[ !#-[\]-\ud7ff]{0,64}$/.test(text) ? `"${text}"` : JSON.stringify(text)
}

/** Whether a value has only literals, arrays, strings, booleans and ordinary numbers. */
export function isData(value: unknown, depth = 0): boolean {
  if (typeof value === 'number') return value < 2 ** 64 && value > -(2 ** 63)
  if (typeof value !== 'object') return typeof value === 'string' || typeof value === 'boolean' || value === undefined
  if (value === null) return true
  if (depth > DEEPEST || 'toJSON' in value) return false
  if (Array.isArray(value)) {
    for (let index = 0; index < value.length; index++) if (!isData(value[index], depth + 1)) return false
    return true
  }
  if (!isPlain(value)) return false
  const members = Object.values(value)
  for (const member of members) if (!isData(member, depth + 1)) return false
  return members.length > 0 || !Reflect.ownKeys(value).length
}

/** `shapes` has the latest shape for each first name, so that the objects of a list are sorted only once. */
function sortedJson(value: unknown, shapes: Map<unknown, Shape>): string | undefined {
  if (typeof value === 'string') return quote(value)
  if (typeof value !== 'object' || value === null) return value === undefined ? undefined : String(value)
  let json = ''
  if (Array.isArray(value)) {
    for (let index = 0; index < value.length; index++) {
      json += (index ? ',' : '') + (sortedJson(value[index], shapes) ?? 'null')
    }
    return `[${json}]`
  }
  for (const [name, head] of shapeOf(Object.keys(value), shapes).sorted) {
    const member = sortedJson((value as Record<string, unknown>)[name], shapes)
    if (member !== undefined) json += (json && ',') + head + member
  }
  return `{${json}}`
}

function shapeOf(names: string[], shapes: Map<unknown, Shape>): Shape {
  const known = shapes.get(names[0])
  if (known?.names.length === names.length && known.names.every((name, at) => name === names[at])) return known
  // No quoted name begins with another, so their order is that of the whole members.
  const sorted = names.map((name): [string, string] => [name, `${quote(name)}:`]).sort((a, b) => (a[1] < b[1] ? -1 : 1))
  const shape = { names, sorted }
  if (known || shapes.size < KNOWN_SHAPES) shapes.set(names[0], shape)
  return shape
}
