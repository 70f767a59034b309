// Finds the program `crane`.

import { existsSync } from 'node:fs'
import { resolve, sep } from 'node:path'
import { fileURLToPath } from 'node:url'

/** The program, in a package that was built with it. */
const CARRIED = fileURLToPath(new URL('../bin/crane', import.meta.url))

/** The program that CRANE_BIN names, or that of this package, or else its name for a search of the PATH. */
export function program(): string {
  const named = process.env.CRANE_BIN || (existsSync(CARRIED) ? CARRIED : 'crane')
  return named.includes(sep) ? resolve(named) : named
}
