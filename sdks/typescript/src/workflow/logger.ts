// The logger of a workflow, which does not repeat in a replay what it has said.

const LEVELS = ['debug', 'info', 'warn', 'error'] as const

/** The part of `console` that workflows log to. Most logging libraries fit as well. */
export type Logger = Record<(typeof LEVELS)[number], (...data: unknown[]) => void>

/** Returns a logger that passes on to `logger` unless `isSilent`. */
export function muted(logger: Logger, isSilent: () => boolean): Logger {
  const methods = LEVELS.map((level) => [level, (...data: unknown[]) => void (isSilent() || logger[level](...data))])
  return Object.fromEntries(methods) as Logger
}
