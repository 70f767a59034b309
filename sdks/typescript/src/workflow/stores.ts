// `recorded`: the methods of a framework's session or memory as steps, so that a replay sees it as it was.

import { checkOptions } from '../engine/options.js'
import { currentScope } from '../engine/scope.js'
import { copyMarks } from '../support/callables.js'
import { step } from './step.js'

type Method = (...args: unknown[]) => Promise<unknown>
type Names<T> = readonly {
  [K in keyof T & string]: NonNullable<T[K]> extends (...args: never[]) => PromiseLike<unknown> ? K : never
}[keyof T & string][]

/** The async methods of a store: those that only look, and those that change it. */
export interface StoreMethods<T> {
  reads?: Names<T>
  writes?: Names<T>
}

// A session of OpenAI Agents has the first of each kind, and may have the others.
const SESSION_READS = ['getItems', 'getSessionId', 'getItemsWithCompactionOwnership']
const SESSION_WRITES = [
  ...['addItems', 'popItem', 'clearSession', 'applyHistoryMutations', 'applyHistoryTransaction'],
  ...['addItemsWithCompactionOwnership', 'replaceHistoryWithCompaction'],
]

const replaced = new WeakSet<object>()

/**
 * Makes these methods of the object steps, and returns the object. Outside of workflows, they work as before.
 *
 * A session of OpenAI Agents needs neither list.
 */
export function recorded<T extends object>(store: T, methods: StoreMethods<T> = {}): T {
  checkOptions(methods, ['reads', 'writes'], 'recorded')
  const [kind, all] = [store.constructor?.name ?? 'store', store as Record<string, Method>]
  const has = (name: string) => typeof all[name] === 'function'
  let { reads = [], writes = [] } = methods as { reads?: string[]; writes?: string[] }
  if (!Array.isArray(reads) || !Array.isArray(writes)) {
    throw new TypeError(`invalid methods of the ${kind}; pass arrays of names, such as reads: ['get']`)
  }
  if (!reads.length && !writes.length) {
    if (!has('getItems') || !has('addItems')) {
      throw new TypeError(`name the methods of the ${kind} to record: recorded(store, { reads: [...], writes: [...] })`)
    }
    ;[reads, writes] = [SESSION_READS.filter(has), SESSION_WRITES.filter(has)]
  }
  const missing = [...reads, ...writes].find((name) => !has(name))
  if (missing) throw new TypeError(`the ${kind} has no method "${missing}" to record; check \`reads\` and \`writes\``)
  if (!Object.isExtensible(store)) {
    throw new TypeError(`the methods of a frozen ${kind} cannot be replaced; call them in a step`)
  }
  for (const name of [...reads, ...writes]) {
    if (replaced.has(all[name]!)) continue
    const value = copyMarks(asStep(store, name, all[name]!, !writes.includes(name)), all[name]!)
    replaced.add(value)
    Object.defineProperty(store, name, { value, writable: true, configurable: true })
  }
  return store
}

function asStep(store: object, name: string, method: Method, pure: boolean): Method {
  // Inside an object, `undefined` comes back as itself.
  const body = async (...args: unknown[]) => ({ value: await method.apply(store, args) })
  const made = step(`store_${name}`, body, { pure, retry: 1 })
  return (...args) => {
    const scope = currentScope()
    // A method that another one calls is part of that one's step.
    const isInner = scope?.call?.request.target.startsWith('store_')
    if (!scope || isInner || scope.attempt.record.usesLegacyRules) return method.apply(store, args)
    return made(...args).then(({ value }) => value)
  }
}
