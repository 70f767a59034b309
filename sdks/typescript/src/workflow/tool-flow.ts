// What `current()` returns in a tool or a look-up: the members of `ctx` that describe the call.

import { AsyncLocalStorage } from 'node:async_hooks'
import { required } from '../engine/references.js'
import { currentTool } from '../engine/scope.js'
import { CraneError } from '../errors.js'
import type { ToolContext } from '../protocol/tool-context.js'

/** The context of a tool that the testing kit calls without a worker. */
export const tested = new AsyncLocalStorage<ToolContext>()

/** Returns the stand-in for `ctx`, if the calling code belongs to a tool. The other members of `prototype` throw. */
export function toolFlow(prototype: object): object | undefined {
  const context = currentTool()?.context ?? tested.getStore()
  if (!context) return undefined
  const { runId, labels, tenant, key, attempt, approval, logger, text, signal } = context
  const own = {
    ...{ runId, labels, tenant, key, attempt, approval, logger, text, abortSignal: signal, replaying: false },
    get reference() {
      return required(context.reference)
    },
  }
  return new Proxy(own, {
    get(_, name): unknown {
      if (name in own || !(name in prototype)) return Reflect.get(own, name)
      throw new CraneError(`ctx.${String(name)} is used in a tool or a look-up; use it in a workflow or in a step`)
    },
  })
}
