// The worker as its users see it: tools, start and stop.

import { hostname } from 'node:os'
import { parse } from 'node:path'
import type { z } from 'zod'
import { CraneError } from './errors.js'
import type { Connection } from './http.js'
import { defineTool, type Tool, type ToolOptions } from './tool.js'
import { unreachable } from './tool/declaration.js'
import { Instance } from './worker/instance.js'

// Each request names all held tasks, and must have room for a result beside them.
const MAX_SLOTS = 1_000
const EXIT_MS = 1_000

/** The settings of a worker. */
export interface WorkerOptions extends Connection {
  /** A label for people. Default: `SCRIPT@HOST:PID`. */
  name?: string
  /** Tasks at the same time. Default: 64. */
  slots?: number
  /** How long running tasks get when the worker stops. Default: 25 s. */
  graceMs?: number
  /** Gets the worker's messages. Default: standard error. */
  log?: (message: string) => void
  /** Called when plans can name the tools. */
  onReady?: () => void
}

/** Serves functions as tools. */
export class Worker {
  /** The tools by name. */
  readonly tools = new Map<string, Tool<never, unknown>>()
  #instance: Instance | undefined

  constructor(readonly options: WorkerOptions = {}) {}

  /** Makes a function a tool. */
  tool<S extends z.ZodType, O>(name: string, options: ToolOptions<S, O>): Tool<z.input<S>, O> {
    if (this.tools.has(name)) throw new CraneError(`duplicate tool "${name}"; choose another name`)
    const tool = defineTool(name, options)
    for (const problem of unreachable(options.input)) this.#log(`warning: tool "${name}": ${problem}`)
    this.tools.set(name, tool)
    return tool
  }

  /**
   * Serves until SIGTERM or Ctrl-C, each of which calls `stop`.
   *
   * If a tool is still running afterwards, the process exits a second later: another worker may have its task.
   */
  async run(): Promise<void> {
    const stop = () => this.stop()
    process.on('SIGTERM', stop).on('SIGINT', stop)
    try {
      await this.serve()
      const stopped = this.#instance
      setTimeout(() => stopped?.isIdle || process.exit(), EXIT_MS).unref()
    } finally {
      process.off('SIGTERM', stop).off('SIGINT', stop)
    }
  }

  /**
   * Serves until `stop`, and leaves signals and the process alone.
   *
   * Waits for a server that is unreachable. Throws `ApiError` if the server refuses the token or a declaration.
   */
  async serve(): Promise<void> {
    const { server, token, proxy, name = defaultName(), slots = 64, graceMs = 25_000 } = this.options
    if (!this.tools.size) throw new CraneError('missing tools; call worker.tool before the worker starts')
    if (!Number.isInteger(slots) || slots < 1 || slots > MAX_SLOTS) {
      throw new CraneError(`invalid slots ${slots}; use 1 to ${MAX_SLOTS}, and more processes for more`)
    }
    const declarations = [...this.tools].map(([name, tool]): [string, string] => [
      name,
      JSON.stringify(tool.declaration, (_, value: unknown) =>
        typeof value === 'string' ? value.toWellFormed() : value,
      ),
    ])
    this.#instance = new Instance(
      { server, token, proxy, name, slots, declarations },
      {
        call: (task, context) => this.tools.get(task.tool)!(task.input as never, context),
        isIdempotent: (tool) => this.tools.get(tool)?.declaration.idempotent !== false,
        log: (message) => this.#log(message),
        onReady: this.options.onReady,
      },
    )
    await this.#instance.serve(graceMs)
  }

  /** Takes no more tasks, and releases those that do not end within `graceMs`. A second call releases them now. */
  stop(): void {
    this.#instance?.stop()
  }

  #log(message: string): void {
    if (this.options.log) this.options.log(message)
    else console.error(`crane: ${message}`)
  }
}

function defaultName(): string {
  // A label has at most 128 bytes.
  const script = Buffer.from(parse(process.argv[1] ?? 'node').name).toString('utf8', 0, 48)
  return `${script}@${hostname().slice(0, 64)}:${process.pid}`
}
