// Who has written the code of a frame, also in a bundle, where the user's code and that of packages share one file.

import { readFileSync } from 'node:fs'
import { callers, fileOf, type Owner, ownerOfFile, type Position, sourceOf } from './frames.js'

// The comments of esbuild, Bun and Rolldown, the helpers of Rollup, webpack and Turbopack, and a minified line.
const BUNDLED =
  /^\s*\/\/(#region)? \S*node_modules\/\S+$|getDefaultExportFromCjs|__webpack_require__|__turbopack_|^(?!\/\/).{5000}/m

const bundles = new Map<string, boolean>()

/** The owner of a frame's source. In a bundle, only a source map tells that. */
export function authorOf(frame: Position): Owner | undefined {
  const file = fileOf(frame)
  const owner = ownerOfFile(file)
  if (owner !== 'user') return owner
  const source = sourceOf(frame)?.file
  if (source) return ownerOfFile(source)
  return isBundle(file) ? undefined : owner
}

/** Whether an installed package has called this running function. */
export function isCalledByPackage(fn: (...args: never[]) => unknown): boolean {
  const authors = callers(fn, 4).map(authorOf)
  return authors.find((author) => author !== 'node') === 'package'
}

function isBundle(file: string): boolean {
  if (!bundles.has(file)) {
    try {
      bundles.set(file, BUNDLED.test(readFileSync(file.startsWith('file:') ? new URL(file) : file, 'utf8')))
    } catch {
      bundles.set(file, false)
    }
  }
  return bundles.get(file)!
}
