// Whose code a frame of the stack runs: the user's, an installed package's, the SDK's, or that of Node itself.

import module from 'node:module'
import { fileURLToPath } from 'node:url'

type Frame = NodeJS.CallSite
type Owner = 'user' | 'package' | 'sdk' | 'node'

// In a bundle this is the whole file, so that none of the SDK's frames counts as the user's.
const SDK = import.meta.url?.replace(/workflow\/frames\.\w+$/, '') ?? ''
const PACKAGE = /^.*[\\/]node_modules[\\/](?:@[^\\/]+[\\/])?[^\\/]+/

const applications = new Set<string>()

/** The callers of a running function, the nearest first. */
export function callers(above: (...args: never[]) => unknown, most: number): Frame[] {
  const { prepareStackTrace, stackTraceLimit } = Error
  const holder: { stack?: unknown } = {}
  try {
    Error.stackTraceLimit = most
    Error.prepareStackTrace = (_, frames) => frames
    Error.captureStackTrace(holder, above)
    return Array.isArray(holder.stack) ? holder.stack : []
  } finally {
    Object.assign(Error, { prepareStackTrace, stackTraceLimit })
  }
}

export function fileOf(frame: Frame): string {
  return frame.getFileName() ?? ''
}

export function ownerOf(frame: Frame): Owner {
  const file = fileOf(frame)
  if (!file || file.startsWith('node:')) return 'node'
  if (file.startsWith(SDK)) return 'sdk'
  const installed = PACKAGE.exec(file)?.[0]
  return installed && !applications.has(installed) ? 'package' : 'user'
}

/** Counts the package that defines a workflow as the user's code, even if it is installed. */
export function adoptCaller(): void {
  const frame = callers(adoptCaller, 6).find(isForeign)
  const installed = frame && PACKAGE.exec(fileOf(frame))?.[0]
  if (installed) applications.add(installed)
}

/** Whether the frame is neither Node's nor the SDK's. */
export function isForeign(frame: Frame): boolean {
  return ['user', 'package'].includes(ownerOf(frame))
}

/** The file and the line in the source. */
export function placeOf(frame: Frame): string {
  const [file, line] = [fileOf(frame), frame.getLineNumber() ?? 1]
  const entry = module.findSourceMap?.(file)?.findEntry(line - 1, (frame.getColumnNumber() ?? 1) - 1)
  const [source, number] =
    entry && 'originalSource' in entry ? [entry.originalSource, entry.originalLine + 1] : [file, line]
  return `${source.startsWith('file:') ? fileURLToPath(source) : source}:${number}`
}

/** Where the user's code has led to the running code; if a library has lost that trail, where the library is. */
export function usersPlace(frames = callers(usersPlace, 30)): string {
  const frame = frames.find((one) => ownerOf(one) === 'user') ?? frames.findLast(isForeign)
  return frame ? placeOf(frame) : 'an unknown place'
}
