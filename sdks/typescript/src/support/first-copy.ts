// A bundler or a hot reload can load the SDK several times in one process. Each copy then hands out the functions and
// classes of the first, so that there is one default worker, and each step finds the workflow that calls it.

/** The version of the package. Copies of different versions share nothing. */
export const VERSION = '0.1.0'

const FIRST: unique symbol = Symbol.for(`crane-runtime@${VERSION}`)

const holder = globalThis as { [FIRST]?: unknown }

/** Whether another copy was loaded before this one. */
export const isLaterCopy = FIRST in holder

/** Returns what the first copy exports. */
export function firstCopy<Exports>(own: Exports): Exports {
  // A frozen global object takes no member, and then each copy stands alone.
  if (!(FIRST in holder)) Reflect.set(holder, FIRST, own)
  return (holder[FIRST] ?? own) as Exports
}
