// A default is no part of a call: `when` and the approver do not see it, and an edit can change it after the yes.

import { at, type Path } from '../serialization/paths.js'
import type { Callable } from '../support/callables.js'
import { defaultsIn, parameterNames, parametersOf } from '../support/parameters.js'
import { type Arguments, type Ignored, isLiteral } from './identity.js'
import { misused } from './warnings.js'

/** Refuses the call of a step that leaves a recorded argument to a default of its function. */
export function checkParameters(
  fn: Callable,
  args: unknown[],
  sorted: Arguments,
  place: string,
  ignore: Ignored[] = [],
): void {
  for (const [position, tokens] of parametersOf(fn).entries()) {
    const own = sorted.own.find(({ index }) => index === position)
    if (ignore.includes(position) || sorted.contexts.includes(args[position])) continue
    for (const path of defaultsIn(tokens)) {
      const field = path.join('.')
      if (at(own?.value, path) !== undefined || ignore.some((one) => `${field}.`.startsWith(`${one}.`))) continue
      throw leftOut(field || (parameterNames(fn)[position] ?? `argument ${position + 1}`), place)
    }
  }
}

/** Refuses an input that leaves a field to a default of its JSON Schema. */
export function checkFields(schema: unknown, value: unknown, place: string, path: Path = []): void {
  if (!isLiteral(schema)) return
  if (value === undefined && schema.default !== undefined) throw leftOut(path.join('.'), place)
  if (Array.isArray(value)) value.forEach((item, index) => checkFields(schema.items, item, place, [...path, index]))
  if (!isLiteral(value)) return
  for (const [name, field] of Object.entries(schema.properties ?? {})) {
    checkFields(field, value[name], place, [...path, name])
  }
}

/** Returns a JSON Schema that requires its fields with defaults, which the node enforces for every caller. */
export function requireDefaults(schema: object): unknown {
  return JSON.parse(JSON.stringify(schema), (_, part: unknown) => {
    if (!isLiteral(part) || part.type !== 'object' || !isLiteral(part.properties)) return part
    const names = Object.keys(part.properties).filter((name) => at(part.properties, [name, 'default']) !== undefined)
    return names.length ? { ...part, required: [...new Set([part.required ?? [], names].flat())] } : part
  })
}

function leftOut(name: string, place: string): Error {
  const problem = `the call leaves out "${name}", and its approval would not cover the default`
  return misused(new TypeError(`cannot call ${place}: ${problem}; pass the value`))
}
