// What a wrapper knows of the function that it stands for, and what it takes over from it.

import { promisify } from 'node:util'

/** Any function. */
export type Callable = (...args: never[]) => unknown

/** One call of a function that the SDK has replaced. */
export interface Invocation<F extends Callable = Callable> {
  original: F
  self: unknown
  args: Parameters<F>
  /** The replacement, whose caller on the stack is the calling code. */
  wrapper: Callable
}

/** Gives a wrapper the properties with which frameworks have marked a function, unless it has its own. */
export function copyMarks<F extends Callable>(wrapper: F, original: Callable): F {
  for (const key of Reflect.ownKeys(original)) {
    // With the original's own variant, `promisify` would go past the wrapper.
    if (key in wrapper || key === 'prototype' || key === promisify.custom) continue
    Object.defineProperty(wrapper, key, Object.getOwnPropertyDescriptor(original, key)!)
  }
  return wrapper
}
