// The names of a function's parameters, read from its text, under which people see the arguments of a step.

import type { Callable } from './callables.js'

const TOKENS = /\/\/.*|\/\*[^]*?\*\/|(["'`])(?:\\[^]|(?!\1)[^\\])*\1|[\p{ID_Continue}$]+|=>|\S/gu
const NAME = /^[\p{ID_Start}_$]/u

/** The names for wrappers, whose own text does not have them. */
export const knownNames = new WeakMap<Callable, (string | undefined)[]>()

/** The names by position. A pattern and a rest parameter have none. */
export function parameterNames(fn: Callable): (string | undefined)[] {
  const known = knownNames.get(fn)
  if (known) return known
  const names: (string | undefined)[] = []
  let [depth, previous] = [0, '']
  for (const [token] of Function.prototype.toString.call(fn).matchAll(TOKENS)) {
    if (/^\/[/*]/.test(token)) continue
    if (!depth && token === '=>') return [previous]
    // Behind a regular expression or a nested template, a name could get to the wrong value.
    if ((depth === 1 && token === ')') || token === '/' || /^`[^]*\$\{/.test(token)) break
    if (depth === 1 && (previous === '(' || previous === ',')) names.push(NAME.test(token) ? token : undefined)
    depth += Number('([{'.includes(token)) - Number(')]}'.includes(token))
    previous = token
  }
  return names
}

/** Gives each argument the first name that one of the functions has for its position. */
export function byName(args: unknown[], functions: unknown[]): Record<string, unknown> {
  const lists = functions.filter((fn): fn is Callable => typeof fn === 'function').map(parameterNames)
  const named = new Map<string, unknown>()
  args.forEach((value, at) => {
    const name = lists.map((names) => names[at]).find((one) => one && one !== '_' && !named.has(one))
    named.set(name ?? `argument ${at + 1}`, value)
  })
  return Object.fromEntries(named)
}
