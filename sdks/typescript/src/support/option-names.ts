// The check of names that every function with options makes.

/** Refuses an option with an unknown name. A misspelled `idempotent` must not go unnoticed in JavaScript. */
export function checkOptions(options: object, known: string[], place: string): void {
  for (const name of Object.keys(options)) {
    if (!known.includes(name)) throw new TypeError(`unknown option "${name}" of ${place}; use ${known.join(', ')}`)
  }
}
