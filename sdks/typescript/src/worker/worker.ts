// The worker as its users see it: tools, workflows, start and stop.

import type { z } from 'zod'
import type { Client } from '../client/client.js'
import { checkOptions } from '../engine/options.js'
import type { Recorded } from '../engine/recorded-outputs.js'
import { unreachable } from '../serialization/input-schemas.js'
import { outside } from '../support/context.js'
import { currentContext } from '../support/detached.js'
import { definingFrame } from '../support/frames.js'
import { Definer } from '../support/reloads.js'
import { isBuilding } from '../support/runtimes.js'
import { defineWorkflow, type WorkflowDefinition } from '../workflow/definition.js'
import { defineTool, type Tool, type ToolDefinition, type WorkerTool } from '../workflow/tool.js'
import { WorkerCore } from './core.js'
import type { Defined } from './definitions.js'
import type { Running } from './serving.js'
import type { WorkerOptions } from './settings.js'
import { callable, type Workflow } from './workflow.js'

export type NoInput = z.ZodObject<Record<never, never>>

/** The core of each worker, for `configure` and the testing kit. */
export const cores = new WeakMap<Worker, WorkerCore>()

/** Serves functions as tools and as workflows. */
export class Worker {
  constructor(options: WorkerOptions = {}) {
    cores.set(this, new WorkerCore(options))
  }

  /** Its settings. */
  get options(): WorkerOptions {
    return this.#core.options
  }

  /** The tools by name. */
  get tools(): Map<string, Tool<never, unknown>> {
    return this.#core.tools
  }

  /** Makes a function a tool. */
  tool<S extends z.ZodType, O>(name: string, options: ToolDefinition<S, O>): WorkerTool<z.input<S>, O> {
    const tool = defineTool(name, options)
    this.#define({ kind: 'tool', name, tool, definer: new Definer() })
    for (const problem of unreachable(options.input)) this.#core.log(`warning: tool "${name}": ${problem}`)
    return tool
  }

  /** Makes a function a workflow, whose result is rebuilt from the record by the schema `output`. */
  workflow<T extends z.ZodType, S extends z.ZodType = NoInput>(
    name: string,
    options: WorkflowDefinition<S, z.input<T>> & { output: T },
  ): Workflow<z.input<S>, z.output<T>>
  /**
   * Makes a function a workflow. Its calls are recorded; after a crash or a long wait it runs again from the top, and
   * the record answers the calls that it has made.
   */
  workflow<R, S extends z.ZodType = NoInput>(
    name: string,
    options: WorkflowDefinition<S, R>,
  ): Workflow<z.input<S>, Recorded<R>>
  workflow(name: string, options: WorkflowDefinition<z.ZodAny, unknown>): Workflow<unknown, unknown> {
    const workflow = defineWorkflow(name, options)
    const frame = definingFrame(Worker.prototype.workflow)
    this.#define({ kind: 'workflow', name, workflow, frame, definer: new Definer() })
    return callable(workflow, () => this.#core.starter)
  }

  /** Returns a client of the server that the workflows run on, and starts the embedded node if that is the one. */
  client(): Promise<Client> {
    return this.#core.client()
  }

  /**
   * Starts to serve beside a web application, and resolves when runs can be started. It leaves signals alone.
   *
   * Without `server` and CRANE_SERVER it uses the embedded node. The worker outlives this call, so its workflows and
   * tools see none of the caller's values of `AsyncLocalStorage`.
   */
  running(): Promise<Running> {
    return this.#core.running()
  }

  /**
   * Serves until SIGTERM or Ctrl-C, each of which calls `stop`.
   *
   * If a tool is still running afterwards, the process exits a second later: another worker may have its task.
   *
   * With several `processes`, the program is started again for each. There this call serves and never returns, while
   * this process replaces those that end.
   */
  async run(options: { processes?: number } = {}): Promise<void> {
    checkOptions(options, ['processes'], 'worker.run')
    await this.#core.serveUntilSignal(outside(currentContext), options.processes)
  }

  /**
   * Serves until `stop`, and leaves signals and the process alone.
   *
   * Waits for a server that is unreachable. Throws `ApiError` if the server refuses the token or a declaration.
   */
  async serve(): Promise<void> {
    if (!isBuilding()) await this.#core.serve(outside(currentContext)).done
  }

  /** Takes no more tasks, and releases those that do not end within `graceMs`. A second call releases them now. */
  stop(): void {
    this.#core.stop()
  }

  get #core(): WorkerCore {
    return cores.get(this)!
  }

  #define(defined: Defined): void {
    cores.set(this, this.#core.define(defined))
  }
}
