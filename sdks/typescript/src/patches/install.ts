// Installs the patches of the table, undoes them, and reports those that do not fit.

import module from 'node:module'
import type { Scope } from '../engine/scope.js'
import { warn } from '../engine/warnings.js'
import { outside } from '../support/context.js'
import { isDeno } from '../support/runtimes.js'
import { type Patch, PATCHES, WHEN } from './table.js'

/** The message for each patch that does not fit. */
const skipped = new Map<Patch, string>()
const logged = new Set<string>()
let servingWorkers = 0
let undoServing: (() => void)[] = []

/** Installs the patches of one moment, or those of them that are chosen. Returns the functions that undo them. */
export function install(when: string, patches = PATCHES): (() => void)[] {
  return patches
    .filter((patch) => patch.when === when)
    .flatMap((patch) => {
      try {
        skipped.delete(patch)
        return patch.install?.() ?? []
      } catch (error) {
        skipped.set(patch, `cannot patch ${patch.targets[0]}: ${(error as Error).message}`)
        return []
      }
    })
}

/** Installs the patches that cannot wait for a worker. */
export function installAtImport(): void {
  install(WHEN.imported)
  // Only Node can change what was imported by name.
  if (!isDeno) module.syncBuiltinESMExports()
}

/** Installs the patches for a worker with workflows. Returns the function to call when that worker has stopped. */
export function installForWorker(log: (message: string) => void): () => void {
  install(WHEN.served)
  if (!servingWorkers++) undoServing = install(WHEN.serving)
  logSkipped(log)
  return () => {
    if (!--servingWorkers) for (const undo of undoServing) undo()
  }
}

/** Gives a run a warning for each skipped patch that would have recorded something. */
export function warnOfSkipped(scope: Scope): void {
  if (!skipped.size) return
  logSkipped(scope.attempt.surroundings.log)
  for (const [{ warning }, message] of skipped) {
    if (warning)
      warn(
        scope,
        warning,
        `${message}, so Crane cannot track its calls, and a replay may differ; use it only inside steps`,
      )
  }
}

function logSkipped(log: (message: string) => void): void {
  for (const message of skipped.values()) {
    const advice =
      'the worker still runs, but cannot track calls of that function; act only if a run gets a warning about it'
    if (!logged.has(message)) outside(() => log(`warning: ${message}; ${advice}`))
    logged.add(message)
  }
}
