// Replaces a function of the runtime or of a library.

import { promisify, types } from 'node:util'
import { currentScope, type Scope } from '../engine/scope.js'
import type { Callable, Invocation } from '../support/callables.js'

/** What a replacement does. If a hook returns nothing, the original gets the call with its `this` and all arguments. */
export interface Hooks<F extends Callable = Callable> {
  inWorkflow(call: Invocation<F>, scope: Scope): unknown
  elsewhere?(call: Invocation<F>): unknown
  /** The hooks for the variant that `util.promisify` returns. */
  promisified?: Hooks
}

/** The wrapper of each original, and of itself. Two names of one function stay equal, and nothing is wrapped twice. */
const wrappers = new WeakMap<Callable, Callable>()

/** Replaces a method, and returns a function that restores it. Throws if the method is missing or read-only. */
export function wrap<F extends Callable>(holder: object, name: string, hooks: Hooks<F>): () => void {
  const original: unknown = Reflect.get(holder, name)
  if (typeof original !== 'function') throw new TypeError(`${name} is not a function`)
  const wrapper = wrapperOf(original as F, hooks)
  const own = Object.getOwnPropertyDescriptor(holder, name)
  const restore = () => (own ? Reflect.defineProperty(holder, name, own) : Reflect.deleteProperty(holder, name))
  // A proxy, such as a composed dispatcher of undici, takes the wrapper and goes on returning its own function.
  if (!Reflect.set(holder, name, wrapper) || (wrapper !== original && Reflect.get(holder, name) === original)) {
    restore()
    throw new TypeError(`${name} is read-only`)
  }
  return () => {
    // A library that has wrapped the method since then keeps its own wrapper.
    if (Reflect.get(holder, name) === wrapper) restore()
  }
}

function wrapperOf<F extends Callable>(original: F, hooks: Hooks<F>): Callable {
  const known = wrappers.get(original)
  if (known) return known
  function wrapper(this: unknown, ...args: Parameters<F>): unknown {
    const scope = currentScope()
    const result = scope
      ? hooks.inWorkflow({ original, self: this, args, wrapper }, scope)
      : hooks.elsewhere?.({ original, self: this, args, wrapper })
    return result ?? Reflect.apply(original, this, args)
  }
  const members: PropertyDescriptorMap = { ...Object.getOwnPropertyDescriptors(original as Callable) }
  delete members.prototype
  const variant = hooks.promisified && (Reflect.get(original, promisify.custom) as Callable | undefined)
  if (variant) members[promisify.custom] = { value: wrapperOf(variant, hooks.promisified!), enumerable: true }
  // A proxy, such as a mock of `node:test`, has members that it does not list.
  if (types.isProxy(original)) Object.setPrototypeOf(wrapper, original)
  wrappers.set(original, wrapper).set(wrapper, wrapper)
  return Object.defineProperties(wrapper, members)
}
