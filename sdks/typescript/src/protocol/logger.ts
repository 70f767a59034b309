// The loggers of workflows and tools. They keep their last lines for a failure, and say nothing twice in a replay.

import { format } from 'node:util'
import { logText } from '../support/log-text.js'
import { keep } from './traces.js'

export const LEVELS = ['debug', 'info', 'warn', 'error'] as const

/** The part of `console` that workflows log to. Most logging libraries fit as well. */
export type Logger = Record<(typeof LEVELS)[number], (...data: unknown[]) => void>

/** Returns a logger that passes on to `logger`, and keeps all but `debug` in `lines`. Without those it is silent. */
export function keeping(logger: Logger, lines: () => string[] | undefined): Logger {
  const method = (level: (typeof LEVELS)[number], data: unknown[]) => {
    const kept = lines()
    if (!kept) return
    if (level !== 'debug') keep(kept, `${level.toUpperCase()} ${format(...data)}`)
    logger[level](...shown(logger, data))
  }
  return Object.fromEntries(LEVELS.map((level) => [level, (...data: unknown[]) => method(level, data)])) as Logger
}

/** A logging library gets its objects as they are. The console would print the messages of errors among them. */
function shown(logger: Logger, data: unknown[]): unknown[] {
  if (logger !== console) return data.map((one) => (typeof one === 'string' ? logText(one) : one))
  const plain = format(...data)
  const text = logText(plain)
  return text === plain ? data : [text]
}
