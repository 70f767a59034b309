// Asks the node before a tool runs with values that its approval's `when` has not seen, since validation has made them.

import { Permanent } from '../errors.js'
import { path } from '../http/endpoint.js'
import type { Nodes } from '../http/nodes.js'
import { isOfCrane } from '../http/outages.js'
import type { Task } from '../protocol/messages.js'
import { decode } from '../serialization/decode.js'
import { encode } from '../serialization/encode.js'
import { at } from '../serialization/paths.js'

const READ = /\binput\b((?:\.[A-Za-z_]\w*)*)/g
const REQUEST_MS = 30_000

type Fields = Record<string, unknown>

/** A task goes back to the node before its body: the validated input needs an approval, or the lease may have run out. */
export class Returned extends Error {}

/** The validated input as JSON data, if it differs from that of the task where a condition reads it. */
export function changed(task: Task, declaration: Fields, validated: unknown): { input: unknown } | undefined {
  const paths = reads(task, declaration)
  if (!paths.length) return undefined
  const input = dataOf(validated, task.input, [])
  return paths.every((names) => isSame(at(task.input, names), at(input, names))) ? undefined : { input }
}

/** Resolves if the tool may run. Throws `Returned` if the attempt is over, and `Permanent` if no node can tell. */
export async function clear(nodes: Nodes, task: Task, message: object, isOver: () => boolean): Promise<void> {
  if (task.call?.when_reads) {
    const target = path('work', task.task, 'validated')
    const request = { method: 'POST', path: target, body: encode(message, 'validated'), timeoutMs: REQUEST_MS }
    const answer = await nodes.request(request, isOver).catch((error: unknown) => {
      if (isOver()) throw new Returned()
      if (isOfCrane(error) && error.status === 404) return undefined
      throw new Permanent(`the call was not made, because its validated input cannot be sent: ${String(error)}`)
    })
    if (answer !== undefined) {
      if ((JSON.parse(answer) as { run?: unknown }).run === true && !isOver()) return
      throw new Returned('the validated input needs an approval')
    }
  }
  // An earlier node has no other question to ask than the one that a person has answered.
  if (task.call?.approval) return
  const problem = 'validation has changed a value that `when` reads, and the node is of an earlier release'
  throw new Permanent(
    `the call was not made: ${problem}; upgrade all nodes, or send the values as the tool validates them`,
  )
}

/** The paths into the input that a condition reads. An earlier node names none, so the tool's own `when` is searched. */
function reads({ call }: Task, { approve }: Fields): string[][] {
  if (call?.when_reads?.length) return call.when_reads
  const when = at(approve, ['when'])
  return typeof when === 'string' ? [...when.matchAll(READ)].map((found) => found[1]!.split('.').slice(1)) : []
}

/** A value as JSON data. What JSON cannot show stays as it was `sent`. */
function dataOf(value: unknown, sent: unknown, parents: unknown[]): unknown {
  if (typeof value === 'bigint' || (typeof value === 'number' && !Number.isFinite(value))) return String(value)
  if (parents.includes(value)) return sent
  const inner = (item: unknown, key: string | number) => dataOf(item, at(sent, [key]), [...parents, value])
  if (Array.isArray(value) || value instanceof Set) return [...(value as Iterable<unknown>)].map(inner)
  if (isFields(value) && Object.getPrototypeOf(value) === Object.prototype && typeof value.toJSON !== 'function') {
    const members = Object.entries(value).filter(([, item]) => item !== undefined)
    return Object.fromEntries(members.map(([name, item]) => [name, inner(item, name)]))
  }
  try {
    return decode(encode(value, 'input') ?? 'null')
  } catch {
    return sent
  }
}

/** A number that has only become a text, as a decimal or a `bigint` does, is the same to a condition. */
function isSame(sent: unknown, validated: unknown): boolean {
  if (isFields(sent) && isFields(validated)) {
    const names = Object.keys(sent)
    const isAlike = Array.isArray(sent) === Array.isArray(validated) && names.length === Object.keys(validated).length
    return isAlike && names.every((name) => isSame(sent[name], validated[name]))
  }
  const isNumber = typeof sent === 'number' || typeof sent === 'bigint'
  return sent === validated || (isNumber && String(sent) === validated)
}

function isFields(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null
}
