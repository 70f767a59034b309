// Finds the program `crane`.

import { existsSync } from 'node:fs'
import { createRequire } from 'node:module'
import { basename, dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'

const FILE = process.platform === 'win32' ? 'crane.exe' : 'crane'

/** The optional dependency of a released SDK that has the program for this system. */
export const PLATFORM_PACKAGE = `crane-runtime-${process.platform}-${process.arch}`

/** The program that was installed with the SDK: in this package if that was built with it, or else in the platform's. */
export function installedProgram(): string | undefined {
  try {
    // Bundlers would take a `new URL` with a literal path for a file that must exist.
    const carried = join(dirname(fileURLToPath(import.meta.url)), '..', '..', 'bin', FILE)
    return existsSync(carried) ? carried : createRequire(import.meta.url).resolve(`${PLATFORM_PACKAGE}/bin/${FILE}`)
  } catch {
    return undefined
  }
}

/** The program that CRANE_BIN names, or the installed one, or else its name for a search of the PATH. */
export function program(): string {
  const named = process.env.CRANE_BIN || installedProgram() || 'crane'
  return basename(named) === named ? named : resolve(named)
}
