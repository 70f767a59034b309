// Finds the function for the task of a tool or a look-up, and calls it in its context.

import { isLookUp, lookedUpName } from '../compat.js'
import { wrapped } from '../engine/around.js'
import { inTool } from '../engine/scope.js'
import type { Task } from '../protocol/messages.js'
import type { ToolContext } from '../protocol/tool-context.js'
import type { AsyncContext } from '../support/detached.js'
import { hasLookUps, look, lookUpOfStep } from '../workflow/look-ups.js'
import { servedTools } from '../workflow/tool.js'
import type { WorkerCore } from './core.js'
import type { Tools } from './runner.js'
import { changed, clear } from './validated.js'

/** The tools and workflows whose calls a worker can look up. Any workflow may call any step. */
export function lookUpNames({ tools, steps, workflows }: WorkerCore): string[] {
  const names = [...tools, ...steps]
    .filter(([, { declaration }]) => declaration.reconcile === 'look_up')
    .map(([name]) => name)
  return hasLookUps() ? [...names, ...workflows.keys()] : names
}

/** Returns the function that runs a worker's tasks. Each begins in `inContext`, whatever has run before it. */
export function toolCaller(core: WorkerCore, inContext: AsyncContext): Tools['call'] {
  return (task, context, nodes, isOver, untimed, warnRun) => {
    const onChangedValue = (message: string) => {
      core.results.shown.log(task.run_id, { kind: 'changed_value', message })
      warnRun(message)
    }
    const way = { runId: task.run_id, nodes, task: task.task, calling: task, context, isOver, onChangedValue }
    if (isLookUp(task)) return inContext(() => inTool(way, () => lookUp(core, task, context)))
    const [{ runId, step, attempt }, wrapper] = [context, core.options.aroundStep]
    const tool = core.definitions.tool(task.tool)!
    // A program may have put a function of its own into `worker.tools`.
    const served = servedTools.get(tool)
    const ask = (validated: unknown) => {
      const message = changed(task, tool.declaration, validated)
      return message && untimed(() => clear(nodes, task, message, isOver))
    }
    const body = () => (served ? served.run(task.input as never, context, ask) : tool(task.input as never, context))
    const call = wrapper ? () => wrapped(wrapper, { name: task.tool, runId, step, attempt }, body, core.log) : body
    return inContext(() => inTool(way, call))
  }
}

function lookUp({ definitions, options }: WorkerCore, task: Task, context: ToolContext): Promise<object> {
  const { step, input } = task.input as { step?: string; input: unknown }
  const tool = definitions.tool(lookedUpName(task))
  // The text of a look-up is not that of its call.
  context.text = () => {}
  return look(step ? lookUpOfStep(step) : tool && servedTools.get(tool)?.lookUp(context), input, options.errors ?? [])
}
