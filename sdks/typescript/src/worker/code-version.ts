// Which code a worker runs. The node keeps an open run with the workers of its code version.

import { createHash } from 'node:crypto'
import { type Dirent, existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { basename, dirname, isAbsolute, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { inspect } from 'node:util'
import { CraneError } from '../errors.js'
import { fileOf, ownerOf } from '../support/frames.js'

const DIGITS = 12
// A folder with more than this is no program, and reading it would delay the start.
const MOST_NEIGHBORS = 1_000
const MOST_ENTRIES = 20_000
const SOURCE = /^[^.].*\.([cm]?[jt]s|[jt]sx)$/

interface Settings {
  version?: string
  newRuns?: boolean
}

/** Throws if one of the two settings is invalid. */
export function checkVersion({ version, newRuns }: Settings): void {
  if (version !== undefined) checked(version, 'version')
  if (newRuns !== undefined && typeof newRuns !== 'boolean') {
    throw new CraneError(`invalid newRuns ${inspect(newRuns)}; use true or false`)
  }
}

/** The settings `version` and `newRuns` of one worker, with their defaults. */
export class CodeVersion {
  /** By file. Files that are edited later do not change the code that the process has loaded. */
  readonly #byFile = new Map<string, string>()
  readonly #byFolder = new Map<string, string>()

  constructor(readonly worker: { options: Settings }) {}

  /** Has the files read again, since the process has loaded them again. */
  forget(): void {
    this.#byFile.clear()
    this.#byFolder.clear()
  }

  /** The version of the workflows that these frames have defined, unless one has no source. It may read files. */
  read(definers: (NodeJS.CallSite | undefined)[]): string | undefined {
    if (this.worker.options.version) return this.worker.options.version
    const named = process.env.CRANE_CODE_VERSION?.trim()
    if (named) return checked(named, 'CRANE_CODE_VERSION')
    const digests = new Set(definers.map((frame) => (frame ? this.#digest(frame) : '')))
    return digests.has('') ? undefined : hash([...digests].sort().join('')).slice(0, DIGITS)
  }

  /** Whether the worker also begins runs, and does not only continue its own. */
  takesNewRuns(): boolean {
    if (this.worker.options.newRuns !== undefined) return this.worker.options.newRuns
    const value = process.env.CRANE_NEW_RUNS?.trim() ?? ''
    if (/^(|0|1|false|true)$/i.test(value)) return !/^(0|false)$/i.test(value)
    throw new CraneError(`invalid CRANE_NEW_RUNS "${value}"; use 0 for a worker that takes no new runs, or 1`)
  }

  /** The hash of the source files around a frame, or '' if it has none. */
  #digest(frame: NodeJS.CallSite): string {
    return once(this.#byFile, fileOf(frame), (named) => {
      const file = named.startsWith('file:') ? fileURLToPath(named) : named
      if (!isAbsolute(file) || !existsSync(file)) return ''
      // A file that also has the SDK's code is a bundle.
      if (ownerOf(frame) === 'sdk') return digest(file, [''])
      const top = topFolder(file)
      const whole = top && SOURCE.test(basename(file)) && once(this.#byFolder, top, () => digest(top, below(top)))
      return whole || digest(dirname(file), beside(file))
    })
  }
}

function checked(version: unknown, name: string): string {
  if (typeof version === 'string' && /^[!-~]{1,128}$/.test(version)) return version
  throw new CraneError(
    `invalid ${name} ${inspect(version)}; use a string of 1 to 128 visible ASCII characters without spaces, such as a commit`,
  )
}

/** The folder beside the nearest package.json that has the file, such as `src` or `dist`. */
function topFolder(file: string): string | undefined {
  let top: string | undefined
  for (let folder = dirname(file); !existsSync(join(folder, 'package.json')); folder = dirname(folder)) {
    if (folder === dirname(folder)) return undefined
    top = folder
  }
  return top
}

/** The relative paths of the source files at any depth, or none if the folder is too large. */
function below(top: string): string[] {
  const [found, folders] = [[] as string[], ['']]
  let seen = 0
  for (const folder of folders) {
    const listed = entries(join(top, folder))
    if ((seen += listed.length) > MOST_ENTRIES) return []
    if (listed.some(({ name }) => name === 'pyvenv.cfg')) continue
    for (const entry of listed) {
      if (!entry.isDirectory()) found.push(...(SOURCE.test(entry.name) ? [folder + entry.name] : []))
      else if (!/^(\.|node_modules$)/.test(entry.name)) folders.push(`${folder}${entry.name}/`)
    }
  }
  return found
}

function beside(file: string): string[] {
  const names = entries(dirname(file)).flatMap(({ name }) => (SOURCE.test(name) ? [name] : []))
  return [...new Set([basename(file), ...(names.length <= MOST_NEIGHBORS ? names : [])])]
}

function entries(folder: string): Dirent[] {
  try {
    return readdirSync(folder, { withFileTypes: true })
  } catch {
    return []
  }
}

function digest(root: string, names: string[]): string {
  const lines = names.sort().map((name) => {
    try {
      const file = join(root, name)
      // Git may change the ends of lines for each system.
      return statSync(file).isFile() ? `${hash(readFileSync(file, 'utf8').replaceAll('\r\n', '\n'))} ${name}\n` : ''
    } catch {
      return ''
    }
  })
  return lines.some(Boolean) ? hash(lines.join('')) : ''
}

function once(known: Map<string, string>, key: string, compute: (key: string) => string): string {
  if (!known.has(key)) known.set(key, compute(key))
  return known.get(key)!
}

function hash(text: string): string {
  return createHash('sha256').update(text).digest('hex')
}
