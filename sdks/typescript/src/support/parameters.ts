// A function's parameters, read from its text: the names under which people see arguments, and where defaults are.

import type { Callable } from './callables.js'

const TOKENS = /\/\/.*|\/\*[^]*?\*\/|(["'`])(?:\\[^]|(?!\1)[^\\])*\1|[\p{ID_Continue}$]+|=>|\S/gu
const NAME = /^[\p{ID_Start}_$]/u

/** The parameters for wrappers, whose own text does not have them. */
export const knownParameters = new WeakMap<Callable, string[][]>()

const nesting = (token: string) => Number('([{'.includes(token)) - Number(')]}'.includes(token))

/** The tokens of each parameter. */
export function parametersOf(fn: Callable): string[][] {
  const known = knownParameters.get(fn)
  if (known) return known
  const parameters: string[][] = []
  let [depth, previous] = [0, '']
  for (const [token] of Function.prototype.toString.call(fn).matchAll(TOKENS)) {
    if (/^\/[/*]/.test(token)) continue
    if (!depth && token === '=>') return [[previous]]
    // Behind a regular expression or a nested template, a name could get to the wrong value.
    if ((depth === 1 && token === ')') || token === '/' || /^`[^]*\$\{/.test(token)) break
    if (depth === 1 && (previous === '(' || previous === ',')) parameters.push([])
    parameters.at(-1)?.push(token)
    depth += nesting(token)
    previous = token
  }
  return parameters
}

/** The names by position. A pattern and a rest parameter have none. */
export function parameterNames(fn: Callable): (string | undefined)[] {
  return parametersOf(fn).map(([first = '']) => (NAME.test(first) ? first : undefined))
}

/** The fields that a function takes out of its first argument, unless it may use others too. */
export function fieldsIn(fn: Callable): string[] | undefined {
  const [tokens = []] = parametersOf(fn)
  const fields: string[] = []
  let depth = 0
  for (const [at, token] of tokens.entries()) {
    if (depth === 1 && '{,'.includes(tokens[at - 1]!) && token !== '}') fields.push(token)
    depth += nesting(token)
    if (!depth) return token === '}' && fields.every((field) => NAME.test(field)) ? fields : undefined
  }
  return undefined
}

/** The paths in a parameter that have a default. The empty one is the parameter itself. */
export function* defaultsIn(tokens: string[]): Generator<(string | number)[]> {
  const path: (string | number)[] = []
  let depthInDefault: number | undefined
  for (const token of tokens) {
    if (depthInDefault === 0 && ',]}'.includes(token)) depthInDefault = undefined
    const key = path.at(-1)
    if (depthInDefault !== undefined) depthInDefault += nesting(token)
    else if (token === '=') {
      depthInDefault = 0
      yield [...path]
    } else if (nesting(token) > 0) path.push(token === '{' ? '' : 0)
    else if (nesting(token) < 0) path.pop()
    else if (token === ',') path.splice(-1, 1, typeof key === 'number' ? key + 1 : '')
    else if (key === '') path.splice(-1, 1, token.replace(/^["']|["']$/g, ''))
  }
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
