// Whose code a frame of the stack runs: the user's, an installed package's, the SDK's, or that of Node itself.

import module from 'node:module'
import { fileURLToPath } from 'node:url'
import { isBun } from './runtimes.js'

type Frame = NodeJS.CallSite
/** The part of a frame that says where its code is. */
export type Position = Pick<Frame, 'getFileName' | 'getLineNumber' | 'getColumnNumber'>
/** Whose code it is. */
export type Owner = 'user' | 'package' | 'sdk' | 'node'

// In a bundle this is the whole file, so that none of the SDK's frames counts as the user's.
const SDK = import.meta.url?.replace(/support\/frames\.\w+$/, '') ?? ''
// Deno and Bun name a file by its path.
const SDK_PATH = SDK.startsWith('file:') ? fileURLToPath(SDK) : SDK
const RUNTIME = /^(node:|ext:|bun:|internal:|native$|\[|$)/
const PACKAGE = /^.*[\\/]node_modules[\\/](?:@[^\\/]+[\\/])?[^\\/]+/

const applications = new Set<string>()

/** The callers of a running function, the nearest first. There are none if `Error` is frozen. */
export function callers(above: (...args: never[]) => unknown, most: number): Frame[] {
  const { prepareStackTrace, stackTraceLimit } = Error
  if (!Reflect.set(Error, 'prepareStackTrace', (_: Error, frames: Frame[]) => frames)) return []
  const holder: { stack?: unknown } = {}
  try {
    // Bun also counts the frames that are left out.
    Error.stackTraceLimit = isBun ? most + 4 : most
    Error.captureStackTrace(holder, above)
    return Array.isArray(holder.stack) ? holder.stack : []
  } finally {
    Object.assign(Error, { prepareStackTrace, stackTraceLimit })
  }
}

/** The caller of a worker's method, or of the function that stands for it with the default worker. */
export function definingFrame(method: (...args: never[]) => unknown): Frame | undefined {
  const [first, second] = callers(method, 2)
  return first && ownerOf(first) === 'sdk' && /[\\/]default\.\w+$/.test(fileOf(first)) ? second : first
}

export function fileOf(frame: Position): string {
  return frame.getFileName() ?? ''
}

/** Whether a file belongs to Node, Deno or Bun, or has no name. */
export function isRuntime(file: string): boolean {
  return RUNTIME.test(file)
}

export function ownerOf(frame: Frame): Owner {
  return ownerOfFile(fileOf(frame))
}

/** The owner of a file, which is named by its path or its URL. */
export function ownerOfFile(file: string): Owner {
  if (isRuntime(file)) return 'node'
  if (file.startsWith(SDK) || file.startsWith(SDK_PATH)) return 'sdk'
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

/** Copies the position of a frame. The frame itself keeps its function, and all variables around that, in memory. */
export function positionOf(frame: Frame): Position {
  const [file, line, column] = [frame.getFileName(), frame.getLineNumber(), frame.getColumnNumber()]
  return { getFileName: () => file, getLineNumber: () => line, getColumnNumber: () => column }
}

/** The file and the line in the source. */
export function placeOf(frame: Position): string {
  const { file, line } = sourceOf(frame) ?? { file: fileOf(frame), line: frame.getLineNumber() ?? 1 }
  return `${file.startsWith('file:') ? fileURLToPath(file) : file}:${line}`
}

/** What a source map says of a frame. */
export function sourceOf(frame: Position): { file: string; line: number } | undefined {
  const [line, column] = [frame.getLineNumber() ?? 1, frame.getColumnNumber() ?? 1]
  const entry = module.findSourceMap?.(fileOf(frame))?.findEntry(line - 1, column - 1)
  return entry && 'originalSource' in entry ? { file: entry.originalSource, line: entry.originalLine + 1 } : undefined
}

/** Where the user's code has led to the running code; if a library has lost that trail, where the library is. */
export function usersPlace(frames = callers(usersPlace, 30)): string {
  const frame = frames.find((one) => ownerOf(one) === 'user') ?? frames.findLast(isForeign)
  return frame ? placeOf(frame) : 'an unknown place'
}
