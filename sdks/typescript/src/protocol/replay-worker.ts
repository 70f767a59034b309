// The rules of a *replay worker*, which any program becomes when `crane eval run --work` starts it.
//
// It serves only the replays of its group. The node answers their steps and tools from the record of an earlier run, and
// nothing else in the process may run one. The mode belongs to the process, so that its threads and children have it too.

import { CraneError } from '../errors.js'
import type { Connection } from '../http/endpoint.js'
import type { Task } from './messages.js'

const PREFIX = 'replay:'

/** Whether this process is a replay worker. */
export function isReplayWorker(): boolean {
  return !!process.env.CRANE_REPLAY_GROUP
}

/** The group of its polls. Throws for one with which it would also get the tasks of real runs. */
export function replayGroup(): string {
  const name = process.env.CRANE_REPLAY_GROUP ?? ''
  if (name.startsWith(PREFIX)) return name
  throw new CraneError(`invalid CRANE_REPLAY_GROUP "${name}"; use a name that begins with "${PREFIX}", or unset it`)
}

/** The way to the server that has the replays, which need not be the one that the program names. */
export function replayConnection(own: Connection): Connection {
  if (process.env.CRANE_SERVER) return {}
  if (own.server) return own
  throw new CraneError('missing server of a replay worker, which starts no embedded node; set CRANE_SERVER')
}

/** Throws in a replay worker. It precedes each call of a step or a tool that the node does not decide. */
export function refuseUnrecorded(what: string): void {
  if (!isReplayWorker()) return
  throw new CraneError(
    `${what} is called outside of a workflow, and a replay worker runs no step or tool; ` +
      "if a callback has lost the workflow's context, wrap it in AsyncResource.bind",
  )
}

/** The declaration of a workflow without the members that start runs. */
export function withoutTriggers(declaration: Record<string, unknown>): Record<string, unknown> {
  return { ...declaration, workflow: { ...(declaration.workflow as object), schedule: undefined, hook: undefined } }
}

/** The error for the task of a real run, which a replay worker would get from a node of an earlier release. */
export function strayTask({ run_id }: Task): CraneError {
  return new CraneError(
    `a replay worker has got a task of run ${run_id}, which is no replay; ` +
      'upgrade the server, or unset CRANE_REPLAY_GROUP',
  )
}
