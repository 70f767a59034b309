// A run that a workflow, a step or a tool starts has the labels of the starting run, and so belongs to its tenant.

import { randomUUID } from 'node:crypto'
import { isReusedKey } from '../compat.js'
import { canonical, hash } from '../engine/identity.js'
import { referenceOf } from '../engine/references.js'
import { currentScope, currentTool } from '../engine/scope.js'
import { ApiError } from '../errors.js'
import { jsonOf, path } from '../http/endpoint.js'
import type { Transport } from '../http/transport.js'
import type { Task } from '../protocol/messages.js'
import { isTryKey } from './transaction-requests.js'

type Labels = Record<string, string>

const STARTED_BY = 'started_by'
const BOUND = 'tenant_bound'
const MOST_LABELS = 64
const RANDOM = ':random'

/** A key that only lets one request be repeated. Like that of a step, it names the calling run. */
export function privateKey(): string {
  const task = callingTask()
  return task ? `${task.run_id}${randomUUID()}${RANDOM}` : randomUUID()
}

/** Whether a key is the user's, and not one that only the calling run can have. */
function isShared(key: string | undefined, task: Task): boolean {
  const own = currentScope()?.start?.key
  return !!key && !key.includes(task.run_id) && !(own && key === hash(own))
}

const counts = new WeakMap<object, Map<string, number>>()

/**
 * Tells a new run from all others that the calling run starts. Its references are made from this.
 *
 * Its id would not do, since the keys of steps may change owners after a restore. A random key counts as none.
 */
export function seedOf(content: unknown, key: string | undefined): string | undefined {
  const [task, scope] = [callingTask(), currentScope()]
  if (!task?.call || isShared(key, task)) return undefined
  const { key: own, attempt } = scope?.start ?? task
  const call = `${scope ? referenceOf(scope) : task.call.reference}/${own.split('/').at(-1)}`
  if (key === hash(own)) return call
  if (key && !key.endsWith(RANDOM)) return hash(key.replaceAll(own, call).replaceAll(task.run_id, '/'))
  const name = hash(call + canonical(content))
  const known = counts.get(scope ?? task) ?? new Map<string, number>()
  counts.set(scope ?? task, known.set(name, (known.get(name) ?? 0) + 1))
  return `${name}.${known.get(name)}.${attempt}`
}

/** The task of the workflow or the tool that the calling code belongs to. */
export function callingTask(): Task | undefined {
  return currentScope()?.attempt.task ?? currentTool()?.calling
}

/** Returns these labels, and that of the calling run's tenant unless they name another. */
export function withTenant(given: Labels | undefined): Labels | undefined {
  const task = callingTask()
  return task ? inherited(task, given ?? {}, true) : given
}

/** Returns what `send` makes of the new run's labels. */
export async function start<T>(
  transport: Transport,
  send: (labels: Labels | undefined) => Promise<T>,
  given: Labels | undefined,
  key: string | undefined,
): Promise<T> {
  const scope = currentScope()
  const task = callingTask()
  const labels = task ? inherited(task, given ?? {}, isShared(key, task)) : given
  const mayRepeat = ((scope?.start ?? task)?.attempt ?? 1) > 1
  if (task?.tenant && key && mayRepeat && (await isUsedWithoutTenant(transport, key))) {
    try {
      return await send(given)
    } catch (error) {
      if (!(error instanceof ApiError && error.status === 409)) throw error
    }
  }
  try {
    return await send(labels)
  } catch (error) {
    // Equal requests can differ for the node, as in the ids of files that were uploaded again.
    const equal = isTryKey(key) && runWithKey(error)
    if (equal) return jsonOf(await transport.request('GET', path('runs', equal))) as T
    const earlier = task && (await labelsOfRun(transport, error))
    if (!earlier || !includes(earlier, given)) throw error
    // The node still compares the rest of the request.
    return send(earlier)
  }
}

function inherited({ run_id, tenant: name, workflow, labels }: Task, given: Labels, hasSharedKey: boolean): Labels {
  const own = workflow?.labels ?? labels ?? {}
  // The task of a tool does not say which label has its tenant.
  const tenant = Object.entries(own).filter(([one, value]) => value === name && one === (workflow?.tenant_label ?? one))
  if (tenant.length && tenant.every(([one, value]) => (given[one] ?? value) !== value)) return given
  // It keeps concurrency keys within the tenant, and the node ignores it when it compares requests.
  tenant.push(...Object.entries(own).filter(([one]) => one === BOUND))
  // A label that is `undefined` is not sent, and must not take the tenant away.
  given = Object.fromEntries(Object.entries(given).filter(([, value]) => value !== undefined))
  // Any other client may send the same request with this key, and would be refused for other labels.
  if (hasSharedKey) return { ...Object.fromEntries(tenant), ...given }
  const choices = [
    { ...own, [STARTED_BY]: run_id, ...given },
    { ...own, ...given },
  ]
  return choices.find((one) => Object.keys(one).length <= MOST_LABELS) ?? { ...Object.fromEntries(tenant), ...given }
}

function includes(all: Labels, some: Labels = {}): boolean {
  return Object.entries(some).every(([name, value]) => value === undefined || all[name] === value)
}

/**
 * Earlier releases have passed on no tenant, and a key counts within its tenant, so it would not find their run.
 *
 * The node looks for the key before it checks a request, so an empty plan asks for it and starts nothing.
 */
function isUsedWithoutTenant(transport: Transport, key: string): Promise<boolean> {
  return transport.request('POST', '/runs', { data: { plan: {} }, key }).then(
    () => false,
    (error: unknown) => (error instanceof ApiError ? error.status === 409 : Promise.reject(error)),
  )
}

/** The id of the run that has the key, if that is why a request is refused. */
function runWithKey(error: unknown): string | undefined {
  const isReused = error instanceof ApiError && isReusedKey(error)
  return isReused && typeof error.details.run_id === 'string' ? error.details.run_id : undefined
}

/** The labels of the run that has the key, if that is why a request is refused. */
async function labelsOfRun(transport: Transport, error: unknown): Promise<Labels | undefined> {
  const runId = runWithKey(error)
  if (!runId) return undefined
  return transport.request('GET', `${path('runs', runId)}?view=summary`).then(
    ({ json = {} }) => (json as { labels?: Labels }).labels ?? {},
    (problem: unknown) => (problem instanceof ApiError ? undefined : Promise.reject(problem)),
  )
}
