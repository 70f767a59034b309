// The tools and workflows of a worker by their names, and when a definition may take the place of another.

import { CraneError } from '../errors.js'
import type { Definer } from '../reloads.js'
import type { Tool } from '../tool.js'
import type { Definition } from '../workflow.js'

/** One definition, and who has made it. */
export type Defined = { name: string; definer: Definer } & (
  | { kind: 'tool'; tool: Tool<never, unknown> }
  | { kind: 'workflow'; workflow: Definition; frame: NodeJS.CallSite | undefined }
)

/** What a worker serves. */
export class Definitions {
  readonly tools = new Map<string, Tool<never, unknown>>()
  readonly workflows = new Map<string, Definition>()
  readonly all = new Map<string, Defined>()

  /** Where the workflows are defined. */
  get frames(): (NodeJS.CallSite | undefined)[] {
    return [...this.all.values()].flatMap((one) => (one.kind === 'workflow' ? [one.frame] : []))
  }

  /** Throws if the name is taken, unless an earlier execution of the same module has taken it. */
  check({ kind, name, definer }: Defined): void {
    const earlier = this.all.get(name)
    if (earlier ? definer.mayRepeat(earlier.definer) : !this.tools.has(name)) return
    throw new CraneError(`duplicate ${kind} "${name}"; choose another name`)
  }

  set(defined: Defined): void {
    const { name } = defined
    this.all.set(name, defined)
    if (defined.kind === 'tool') this.tools.set(name, defined.tool)
    else this.workflows.set(name, defined.workflow)
    if (this.tools.has(name) && this.workflows.has(name))
      this[defined.kind === 'tool' ? 'workflows' : 'tools'].delete(name)
  }
}
