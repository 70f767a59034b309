// The tools and workflows of a worker by their names, and when a definition may take the place of another.

import { CraneError } from '../errors.js'
import type { Definer } from '../support/reloads.js'
import type { Definition } from '../workflow/definition.js'
import { stepTools } from '../workflow/step-tools.js'
import type { Tool } from '../workflow/tool.js'

/** One definition, and who has made it. */
export type Defined = {
  name: string
  definer: Definer
  /** Who has made it, if it only stands in for that of `definer`. */
  successor?: Definer
} & (
  | { kind: 'tool'; tool: Tool<never, unknown> }
  | { kind: 'workflow'; workflow: Definition; frame: NodeJS.CallSite | undefined }
)

/** What a worker serves. */
export class Definitions {
  readonly tools = new Map<string, Tool<never, unknown>>()
  readonly workflows = new Map<string, Definition>()
  /** Also those that are no longer served. */
  readonly all = new Map<string, Defined>()
  /** What is no longer served may still have tasks. */
  readonly #earlierTools = new Map<string, Tool<never, unknown>>()
  readonly #earlierWorkflows = new Map<string, Definition>()

  /** Where the workflows are defined. */
  get frames(): (NodeJS.CallSite | undefined)[] {
    return [...this.all.values()].flatMap((one) =>
      one.kind === 'workflow' && this.workflows.has(one.name) ? [one.frame] : [],
    )
  }

  /** The steps that it serves as tools, since any workflow may use any step. Throws if a name is taken. */
  get steps(): Map<string, Tool<never, unknown>> {
    const steps = new Map<string, Tool<never, unknown>>()
    for (const [name, { tool, definer }] of this.workflows.size ? stepTools : []) {
      const other = this.#isServed(name) && this.all.get(name)
      if (!other) steps.set(name, tool)
      else if (!other.definer.mayRepeat(definer)) {
        throw new CraneError(
          `step "${name}" at ${definer.place} is an undo or a tool of an agent, so the node calls it by its name, ` +
            `which the ${other.kind} at ${other.definer.place} has too; rename one of the two`,
        )
      }
    }
    return steps
  }

  /** The latest tool of this name. */
  tool(name: string): Tool<never, unknown> | undefined {
    return this.tools.get(name) ?? stepTools.get(name)?.tool ?? this.#earlierTools.get(name)
  }

  /** The latest workflow of this name. */
  workflow(name: string): Definition | undefined {
    return this.workflows.get(name) ?? this.#earlierWorkflows.get(name)
  }

  /** Throws if the name is taken, unless an earlier execution of the same module has taken it. */
  check({ kind, name, definer }: Defined): void {
    const earlier = this.all.get(name)?.definer
    if (!this.#isServed(name) || (earlier && definer.mayRepeat(earlier))) return
    const reason = earlier ? `, since ${earlier.place} has this one. If you have moved it, restart the program` : ''
    throw new CraneError(`duplicate ${kind} "${name}"; choose another name${reason}`)
  }

  /** Serves no more of an edited module than its new execution defines. Returns whether it has dropped any. */
  dropBefore(definer: Definer): boolean {
    const count = this.tools.size + this.workflows.size
    for (const one of this.all.values()) if (definer.isEditOf(one.successor ?? one.definer)) this.#drop(one.name)
    return this.tools.size + this.workflows.size < count
  }

  set(defined: Defined): void {
    const { name } = defined
    this.all.set(name, defined)
    if ((defined.kind === 'tool' ? this.workflows : this.tools).has(name)) this.#drop(name)
    if (defined.kind === 'tool') this.tools.set(name, defined.tool)
    else this.workflows.set(name, defined.workflow)
  }

  #isServed(name: string): boolean {
    return this.tools.has(name) || this.workflows.has(name)
  }

  #drop(name: string): void {
    const [tool, workflow] = [this.tools.get(name), this.workflows.get(name)]
    if (tool) this.#earlierTools.set(name, tool)
    if (workflow) this.#earlierWorkflows.set(name, workflow)
    this.tools.delete(name)
    this.workflows.delete(name)
  }
}
