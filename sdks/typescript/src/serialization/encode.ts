// Writes JSON that loses nothing in silence: a value is written with its content, or refused with its path and type.

import { types } from 'node:util'
import { hidesContent, isPlain, typeName } from './content.js'
import { plainJson, quote } from './plain.js'

const CONVERT = 'convert it to plain objects, arrays, strings and numbers'

/** Further rules for `encode`. */
export interface Rules {
  /** Whether members and the items of sets are sorted, so that equal values have the same JSON. */
  isSorted?: boolean
  /** Says what an instance of a class is, if it is refused. */
  refuse?: (value: object) => string | undefined
  /** What to do about a refused instance. */
  remedy?: string
}

/**
 * Like `JSON.stringify`, but it also writes a `Map`, a `Set` and each `bigint` that `decode` returns, and replaces
 * unpaired surrogates. Throws `TypeError` for a value whose content would be lost; its path begins with `name`.
 */
export function encode(value: unknown, name: string, rules: Rules = {}): string | undefined {
  return plainJson(value, rules.isSorted) ?? new Writer(name, rules).write(value, '')
}

class Writer {
  readonly #path: (string | number)[]
  readonly #parents = new Set<object>()

  constructor(
    name: string,
    readonly rules: Rules,
  ) {
    this.#path = [name]
  }

  write(value: unknown, key: string | number): string | undefined {
    const { refuse, remedy = CONVERT } = this.rules
    // A promise is refused below, with better advice.
    if (
      refuse &&
      !(value instanceof Promise) &&
      typeof value === 'object' &&
      value &&
      !Array.isArray(value) &&
      !isPlain(value)
    ) {
      const what = refuse(value)
      if (what) this.#refuse(what, remedy)
    }
    if (hasToJson(value)) value = value.toJSON(String(key))
    switch (typeof value) {
      case 'undefined':
        return undefined
      case 'string':
        return quote(value.toWellFormed())
      case 'boolean':
        return String(value)
      case 'number':
        if (!Number.isFinite(value)) return this.#refuse(String(value), 'use null or a string')
        // The node would store these digits as a string. Sorted JSON is never sent, and must stay as it is.
        return (value >= 2 ** 64 || value <= -(2 ** 63)) && !this.rules.isSorted ? value.toExponential() : String(value)
      case 'bigint':
        // Any other one would arrive as another type: a small one as a number, a larger one as a string.
        if (!Number.isSafeInteger(Number(value)) && value >= -(2n ** 63n) && value < 2n ** 64n) return String(value)
        return this.#refuse('a BigInt', 'convert it with String() or Number()')
      case 'function':
      case 'symbol':
        return this.#refuse(`a ${typeof value}`, CONVERT)
      case 'object':
        return value === null ? 'null' : this.#nested(value)
    }
  }

  #nested(value: object): string {
    if (this.#parents.has(value)) this.#refuse(`a circular reference to ${typeName(value)}`, 'leave it out')
    this.#parents.add(value)
    const json = this.#object(value)
    this.#parents.delete(value)
    return json
  }

  #object(value: object): string {
    if (Array.isArray(value)) return this.#items(value)
    const fields = Object.entries(value)
    if (fields.length && isPlain(value)) return this.#fields(fields)
    if (types.isBoxedPrimitive(value)) return this.write(value.valueOf(), '') ?? 'null'
    if (!fields.length && value instanceof Set) return this.#items([...value], this.rules.isSorted)
    if (!fields.length && value instanceof Map) {
      if ([...value.keys()].every((key) => typeof key === 'string')) return this.#fields(value)
      this.#refuse('a Map with keys that are not strings', 'convert it with Array.from()')
    }
    if (hidesContent(value)) this.#refuse(`${typeName(value)}, whose content JSON cannot show`, advice(value))
    // The functions of a class's instance are its methods.
    return this.#fields(fields.filter(([, field]) => typeof field !== 'function'))
  }

  #items(items: unknown[], isSorted = false): string {
    const written: string[] = []
    for (let index = 0; index < items.length; index++) written.push(this.#member(items[index], index) ?? 'null')
    if (isSorted) written.sort()
    return `[${written.join(',')}]`
  }

  #fields(fields: Iterable<[string, unknown]>): string {
    const written: string[] = []
    for (const [key, field] of fields) {
      const json = this.#member(field, key)
      if (json !== undefined) written.push(`${quote(key.toWellFormed())}:${json}`)
    }
    if (this.rules.isSorted) written.sort()
    return `{${written.join(',')}}`
  }

  #member(value: unknown, key: string | number): string | undefined {
    this.#path.push(key)
    const json = this.write(value, key)
    this.#path.pop()
    return json
  }

  #refuse(what: string, remedy: string): never {
    throw new TypeError(`${this.#path.join('.')} is ${what}; ${remedy}`)
  }
}

function hasToJson(value: unknown): value is { toJSON(key: string): unknown } {
  const mayHave = typeof value === 'object' ? value !== null : typeof value === 'bigint' || typeof value === 'function'
  return mayHave && typeof (value as { toJSON?: unknown }).toJSON === 'function'
}

function advice(value: object): string {
  if (value instanceof Error) return 'throw it, or use its message'
  if (value instanceof Promise) return 'await it'
  if (types.isAnyArrayBuffer(value) || types.isDataView(value) || value instanceof Blob) return 'use a File for bytes'
  if (Symbol.asyncIterator in value || Symbol.iterator in value) return 'collect its items in an array'
  return `${CONVERT}, or give its class a method toJSON`
}
