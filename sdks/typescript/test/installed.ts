// Code in a folder `node_modules`, which the SDK takes for an installed package.

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after } from 'node:test'

/** A project that is removed after the tests. */
export const project = mkdtempSync(join(tmpdir(), 'crane-project-'))
after(() => rmSync(project, { recursive: true }))

/** Adds a package to the project, and returns its default export. */
export async function installed<T>(name: string, code: string): Promise<T> {
  const folder = join(project, 'node_modules', name)
  mkdirSync(folder, { recursive: true })
  writeFileSync(join(folder, 'index.mjs'), code)
  return ((await import(join(folder, 'index.mjs'))) as { default: T }).default
}
