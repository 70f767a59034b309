// Tells from the text of a step whether a change can be its own, where other code works on the same object meanwhile.

// With `helper(this)`, `this[name]` or a private method, a function can reach any member.
const HANDS_ON = /\bthis\b(?!\s*\??\.#?[\w$])|\.#[\w$]+\(|\bsuper\b/

/** All words in the text of a function. */
export function wordsOf(fn: unknown): Set<unknown> {
  return new Set(String(fn).match(/[\p{ID_Continue}$]+/gu))
}

/** Whether a method may reach a member of its object, itself or through other methods and accessors. */
export function mayReach(method: unknown, self: object, name: unknown): boolean {
  // The loop also visits the methods that are added meanwhile.
  const methods = new Set([method])
  for (const one of methods) {
    const words = wordsOf(one)
    if (words.has(name) || HANDS_ON.test(String(one))) return true
    for (let holder: object | null = self; holder; holder = Reflect.getPrototypeOf(holder)) {
      for (const word of words) {
        const parts: unknown[] = Object.values(Object.getOwnPropertyDescriptor(holder, word as string) ?? {})
        for (const part of parts) if (typeof part === 'function') methods.add(part)
      }
    }
  }
  return false
}
