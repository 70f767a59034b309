// What a failed attempt leaves for people: its stack, and the last lines of its logger.

import { hidden } from '../support/redaction.js'
import type { Failure, Task } from './messages.js'

const MOST_LINES = 50
const LINE_BYTES = 2 * 1024
const LOG_BYTES = 6 * 1024
const TRACE_BYTES = 16 * 1024
const MOST_ERRORS = 10

/** Adds a line to the last lines of an attempt. */
export function keep(lines: string[], line: string): void {
  if (lines.push(cut(line, LINE_BYTES)) > MOST_LINES) lines.shift()
}

/** The members `traceback` and `log` of a failure, if the node takes them. */
export function trace(task: Task, error: unknown, lines: string[] = []): Pick<Failure, 'traceback' | 'log'> {
  if (!task.accepts?.includes('details')) return {}
  let used = 0
  const log: string[] = []
  for (const line of lines.toReversed()) {
    if (used + Buffer.byteLength(line) > LOG_BYTES) break
    used += Buffer.byteLength(line)
    log.unshift(line)
  }
  return { traceback: cut(stacks(error), TRACE_BYTES - used) || undefined, log: log.length ? log : undefined }
}

/** Only stacks: the fields of a library's error, such as its request, may hold credentials. */
function stacks(error: unknown): string {
  const all = new Set([error])
  for (const one of all) {
    if (!(one instanceof Error) || all.size > MOST_ERRORS) continue
    const members: unknown[] = one instanceof AggregateError && Array.isArray(one.errors) ? one.errors : []
    for (const other of [...members.slice(0, MOST_ERRORS), one.cause]) all.add(other)
  }
  return [...all].flatMap((one) => (one instanceof Error ? String(one.stack ?? one) : [])).join('\ncaused by ')
}

function cut(text: string, bytes: number): string {
  // A character that is cut in two becomes one of three bytes.
  return Buffer.from(hidden(text))
    .subarray(0, bytes - 2)
    .toString()
}
