// What the SDK has to know of the runtimes and frameworks that it lives in.

import { CraneError } from './base-errors.js'

export const isBun = !!process.versions.bun
export const isDeno = !!process.versions.deno

/** Whether this is a server of Next.js, which runs a module once for each part of the application that imports it. */
export function isNext(): boolean {
  return !!process.env.NEXT_RUNTIME
}

/** Whether the host is known to execute modules again in the same process. */
export function reloads(): boolean {
  return isNext() || (isBun && process.execArgv.includes('--hot'))
}

/** Whether Bun watches the program's files. */
export function isWatchedByBun(): boolean {
  return isBun && process.execArgv.some((flag) => flag === '--hot' || flag === '--watch')
}

/** Whether a bundler has loaded the program only to build it. */
export function isBuilding(): boolean {
  return process.env.NEXT_PHASE === 'phase-production-build'
}

/** Throws during a build. */
export function refuseInBuild(what: string): void {
  if (!isBuilding()) return
  throw new CraneError(
    `cannot start ${what} during \`next build\`; do that in a request, and call \`await connection()\` of ` +
      "'next/server' first in a page that would be prerendered",
  )
}

/** Throws on a system for which there is no program `crane`. */
export function refuseOnWindows(what: string): void {
  if (process.platform !== 'win32') return
  throw new CraneError(
    `${what} does not run on Windows; run this program in WSL, or set CRANE_SERVER to the address of a server`,
  )
}
