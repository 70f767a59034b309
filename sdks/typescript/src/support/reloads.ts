// Tells a module that is executed again, as by a hot reload, from other code that defines the same name.
//
// JavaScript does not say which execution of a module is running. A new one shows in the frames of the stack: the module
// has another query in its URL, another text, or another entry in the cache of `require`. A loader of the host's own may
// leave no such trace, and then it has to do that the definition comes later than the earlier one.

import { statSync } from 'node:fs'
import { createRequire } from 'node:module'
import { fileURLToPath } from 'node:url'
import { callers, fileOf, isRuntime, ownerOf, sourceOf, usersPlace } from './frames.js'
import { isBun, isNext, reloads } from './runtimes.js'

const FRAMES = 8

/** A file on the stack, and what tells its executions apart. */
interface Loaded {
  path: string
  /** Its URL, and the hash of its text. */
  script: string
  /** Its `module`, if `require` has loaded it. */
  entry: unknown
}

let required: NodeJS.Dict<unknown> | undefined
let stretch: object | undefined

/** The execution of a module in which something is defined. */
export class Definer {
  /** Stands for the code that runs without a pause. */
  readonly #stretch = currentStretch()
  /** The nearest first. A definition may be made by a function of a module that is not executed again. */
  readonly #files: Loaded[]
  /** Missing if a bundle hides it. */
  readonly #module: string | undefined
  /** The source files that have led to the definition, and what stands for their texts. */
  readonly #sources: string
  readonly #texts: string
  /** The file and the line of the definition. */
  readonly place: string

  constructor() {
    const frames = callers(Definer as never, FRAMES).filter((one) => !one.isAsync?.() && !isRuntime(urlOf(one)))
    const foreign = frames.filter((frame) => ownerOf(frame) !== 'sdk')
    // In a bundle with the SDK, all frames look like its own.
    this.#files = (foreign.length ? foreign : frames).map(loaded)
    this.#module = isNext() ? foreign[0] && sourceOf(foreign[0])?.file : this.#files[0]?.path
    const own = foreign.filter((frame) => ownerOf(frame) !== 'package')
    this.#sources = distinct(own.map((frame) => (isNext() ? sourceOf(frame)?.file : pathOf(frame))))
    this.#texts = distinct(own.map(textOf))
    this.place = own[0] && !fileOf(own[0]) ? pathOf(own[0]) : usersPlace(frames)
  }

  /** Whether this is an execution of the other's module with another text, which may define other names. */
  isEditOf(earlier: Definer): boolean {
    const isSame = !!this.#module && this.#module === earlier.#module && this.#sources === earlier.#sources
    return isSame && this.#texts !== earlier.#texts
  }

  /** Whether it is certain that this is a later execution of the other's module. */
  repeats(earlier: Definer): boolean {
    if (this.#module && earlier.#module && this.#module !== earlier.#module) return false
    const isOtherChunk = this.#files[0]?.path !== earlier.#files[0]?.path
    if (reloads() && (this.#stretch !== earlier.#stretch || isOtherChunk)) return true
    return this.#files.some(({ path, script, entry }) =>
      earlier.#files.some((old) => old.path === path && (old.script !== script || old.entry !== entry)),
    )
  }

  /** Whether that is at least possible. */
  mayRepeat(earlier: Definer): boolean {
    const [file] = this.#files
    const isTraceable = file?.entry || file?.script.startsWith('file:')
    return (
      this.repeats(earlier) || (!isTraceable && this.#module === earlier.#module && this.#stretch !== earlier.#stretch)
    )
  }
}

function currentStretch(): object {
  if (!stretch) void Promise.resolve().then(() => (stretch = undefined))
  return (stretch ??= {})
}

/** Code that a loader evaluates has no file, but names its source. */
function urlOf(frame: NodeJS.CallSite): string {
  return frame.getScriptNameOrSourceURL?.() ?? frame.getFileName() ?? ''
}

function pathOf(frame: NodeJS.CallSite): string {
  const url = urlOf(frame)
  return url.startsWith('file:') ? fileURLToPath(url) : url.replace(/\?.*/, '')
}

/** Bun has no hash of a text, but with `--hot` it executes each file that has changed. */
function textOf(frame: NodeJS.CallSite): unknown {
  return isBun ? reloads() && statSync(pathOf(frame), { throwIfNoEntry: false })?.mtimeMs : frame.getScriptHash?.()
}

function distinct(values: unknown[]): string {
  return JSON.stringify([...new Set(values)])
}

function loaded(frame: NodeJS.CallSite): Loaded {
  const [url, path] = [urlOf(frame), pathOf(frame)]
  // The cache of Bun has all modules, and makes its entries up when it is asked.
  required ??= isBun ? {} : createRequire(process.execPath).cache
  return { path, script: `${url} ${frame.getScriptHash?.()}`, entry: url === path ? required[path] : undefined }
}
