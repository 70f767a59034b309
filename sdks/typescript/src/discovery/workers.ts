// The workers of this process. Files find their server by them, and a plan the tools that it needs.

import type { Connection } from '../http/endpoint.js'
import { withoutCredentials } from '../support/redaction.js'

type Declared = ReadonlyMap<string, { declaration: Record<string, unknown> }>

/** What others need of a worker. */
export interface Registered {
  readonly options: Connection
  readonly tools: Declared
  /** The steps that it serves as tools. */
  readonly steps: Declared
  readonly workflows: Declared
  readonly isServing: boolean
  /** The way to its server, which may start the embedded node. */
  connection(): Promise<Connection>
  /** Serves what the process has defined since the worker's start. */
  renew(): void
}

let registered: WeakRef<Registered>[] = []

/** Notes a worker for as long as the program keeps it. */
export function register(worker: Registered): void {
  registered = [new WeakRef(worker), ...registered.filter((one) => one.deref())]
}

/** Forgets a worker whose place another one has taken. */
export function unregister(worker: Registered): void {
  registered = registered.filter((one) => one.deref() !== worker)
}

/** All workers, the newest first. */
export function workers(): Registered[] {
  return registered.flatMap((one) => one.deref() ?? [])
}

/** The tools and workflows that the text of a plan names, of the workers that are not for another server. */
export function declarationsFor(plan: string, servers: string[]): Map<string, Record<string, unknown>> {
  const words = new Set(plan.match(/[\w.-]+/g))
  // Declaring a workflow starts its schedule, so a word that merely equals its name is not enough.
  const calls = plan.matchAll(/\b(?:tool|plan|workflow)["']?\s*:\s*["']?([\w.-]+)/g)
  const called = new Set([...calls].map(([, name]) => name))
  const found = new Map<string, Record<string, unknown>>()
  for (const { options, tools, workflows } of workers().reverse()) {
    const own = options.server?.split(',').map((url) => withoutCredentials(url).trim().replace(/\/+$/, ''))
    if (options.server && !own?.some((url) => servers.includes(url))) continue
    for (const [name, { declaration }] of tools) if (words.has(name)) found.set(name, declaration)
    for (const [name, { declaration }] of workflows) if (called.has(name)) found.set(name, declaration)
  }
  return found
}
