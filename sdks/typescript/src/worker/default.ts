// The worker of the process, for programs that make none of their own.

import type { z } from 'zod'
import type { Client } from '../client/client.js'
import { checkOptions } from '../engine/options.js'
import type { Recorded } from '../engine/recorded-outputs.js'
import type { WorkflowDefinition } from '../workflow/definition.js'
import type { ToolDefinition, WorkerTool } from '../workflow/tool.js'
import type { Running } from './serving.js'
import { checkServing, checkTypes, type WorkerOptions } from './settings.js'
import { cores, type NoInput, Worker } from './worker.js'
import type { Workflow } from './workflow.js'

const SETTINGS = Object.keys({
  ...{ server: 0, token: 0, proxy: 0, dataDir: 0, name: 0, slots: 0, workflowSlots: 0, graceMs: 0, version: 0 },
  ...{ newRuns: 0, maxStay: 0, stayMemory: 0, errors: 0, log: 0, logger: 0, onReady: 0, aroundStep: 0 },
} satisfies Record<keyof WorkerOptions, 0>)

let made: Worker | undefined

/** The servers of tests that wait for the default worker to have something to serve. */
export const onFirstUse = new Set<(worker: Worker) => void>()

/** The default worker, if it has something to serve. */
export function usedWorkers(): Worker[] {
  return made && (made.tools.size || cores.get(made)!.workflows.size) ? [made] : []
}

/** The worker that `workflow`, `tool`, `configure`, `serve` and `running` use. */
export function defaultWorker(): Worker {
  return (made ??= new Worker())
}

/** Makes a function a workflow, whose result is rebuilt from the record by the schema `output`. */
export function workflow<T extends z.ZodType, S extends z.ZodType = NoInput>(
  name: string,
  options: WorkflowDefinition<S, z.input<T>> & { output: T },
): Workflow<z.input<S>, z.output<T>>
/**
 * Makes a function a workflow. Its calls are recorded; after a crash or a long wait it runs again from the top, and
 * the record answers the calls that it has made.
 */
export function workflow<R, S extends z.ZodType = NoInput>(
  name: string,
  options: WorkflowDefinition<S, R>,
): Workflow<z.input<S>, Recorded<R>>
export function workflow(name: string, options: WorkflowDefinition<z.ZodAny, unknown>): Workflow<unknown, unknown> {
  return announced(defaultWorker().workflow(name, options))
}

/** Makes a function a tool, which workflows, plans and agents can call. */
export function tool<S extends z.ZodType, O>(name: string, options: ToolDefinition<S, O>): WorkerTool<z.input<S>, O> {
  return announced(defaultWorker().tool(name, options))
}

/** Changes these settings of the default worker, before or after the definitions, and keeps the others. */
export function configure(options: WorkerOptions): void {
  checkOptions(options, SETTINGS, 'configure')
  checkTypes(options)
  const core = cores.get(defaultWorker())!
  const settings = { ...core.options, ...options }
  checkServing(settings)
  core.configure(settings)
}

/** Serves until SIGTERM or Ctrl-C. With several `processes`, the program is started again for each. */
export function serve(options: { processes?: number } = {}): Promise<void> {
  return defaultWorker().run(options)
}

/** Starts to serve beside a web application, and resolves when runs can be started. It leaves signals alone. */
export function running(): Promise<Running> {
  return defaultWorker().running()
}

/** Returns a client of the server that the workflows run on, and starts the embedded node if that is the one. */
export function client(): Promise<Client> {
  return defaultWorker().client()
}

function announced<T>(definition: T): T {
  for (const listener of onFirstUse) listener(defaultWorker())
  onFirstUse.clear()
  return definition
}
