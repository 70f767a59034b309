// The folders of the SDK are layers: a file imports only from its own folder and from lower ones, also for types.

import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { posix } from 'node:path'
import { it } from 'node:test'

/** The lowest comes first. The last four are the entry points. */
const LAYERS = [
  ...['models', 'compat', 'support', 'serialization', 'mutations', 'errors', 'http', 'protocol', 'discovery', 'engine'],
  ...['model-proxy', 'integrations', 'patches', 'workflow', 'client', 'worker', 'scripted-model'],
  ...['index', 'testing', 'launcher', 'copies'],
]

function faults(file: string, text: string): string[] {
  const layerOf = (path: string) => LAYERS.indexOf(path.split(/[/.]/)[0]!)
  if (layerOf(file) < 0) return [`${file} is in no layer`]
  return [...text.matchAll(/\b(?:from|import|module)[ (]'(\.[^']*)'/g)]
    .map(([, path]) => posix.join(posix.dirname(file), path!))
    .filter((path) => layerOf(path) > layerOf(file))
    .map((path) => `${file} imports ${path}`)
}

it('has no import from a higher layer', () => {
  const root = new URL('../src/', import.meta.url)
  const files = readdirSync(root, { recursive: true, encoding: 'utf8' }).filter((file) => file.endsWith('.ts'))
  assert.ok(files.includes('engine/attempt.ts'))
  assert.deepEqual(
    files.flatMap((file) => faults(file, readFileSync(new URL(file, root), 'utf8'))),
    [],
  )
})

it('notices each kind of upward import, and a file outside of the layers', () => {
  for (const form of ['import type { A } from $', 'export * from $', 'import $', 'await import($)']) {
    assert.deepEqual(faults('http/a.ts', form.replace('$', "'../engine/b.js'")), ['http/a.ts imports engine/b.js'])
  }
  assert.deepEqual(faults('helpers.ts', ''), ['helpers.ts is in no layer'])
})
