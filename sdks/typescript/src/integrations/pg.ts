// The hook in `pg`, the client of PostgreSQL on which most query builders and ORMs stand.

import { createRequire } from 'node:module'
import type { Scope } from '../engine/scope.js'
import { noteQuery } from '../engine/unrecorded-reads.js'
import type { Invocation } from '../support/callables.js'

const CLASSES = /node_modules[\\/](pg[\\/]lib[\\/](native[\\/])?client|pg-pool[\\/]index)\.js$/
// A pool runs a query that had to wait in the asynchronous context of whoever has freed the connection.
const POOL = /[\\/]pg-pool[\\/]/

/** The prototypes of the clients and pools of each copy that the program has loaded. It loads none itself. */
export function pgPrototypes(): object[] {
  const { cache } = createRequire(process.execPath)
  return Object.keys(cache ?? {})
    .filter((file) => CLASSES.test(file))
    .flatMap((file) => (cache[file]?.exports as { prototype?: object } | undefined)?.prototype ?? [])
}

/** Warns of a query that a workflow's own code makes. */
export function onQuery({ wrapper }: Invocation, scope: Scope): void {
  noteQuery(scope, wrapper, POOL)
}
