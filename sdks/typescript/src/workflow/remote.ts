// Calls that the node carries out or hands to a worker: of tools, workflows and plans.

import { checkApprovers, isApprove, judged } from '../engine/approvals.js'
import type { Request } from '../engine/call.js'
import { warnIfChanged } from '../engine/changed-values.js'
import { checkInterruptible, newOption, notInterruptible } from '../engine/drops.js'
import { identityOf } from '../engine/identity.js'
import { lenientReader } from '../engine/lenient-outputs.js'
import { CALL_OPTIONS, type CallOptions, checkOptions, encodeInput } from '../engine/options.js'
import { members, type Target, withOptions } from '../engine/options.js'
import { reader } from '../engine/recorded-outputs.js'
import { undoOf } from '../engine/undos.js'
import { checkFields } from '../engine/unseen-defaults.js'
import { misused } from '../engine/warnings.js'
import { Permanent } from '../errors.js'
import { classesOf } from '../serialization/classes.js'
import { outside } from '../support/context.js'

/** A model gets its input as text, so nothing in that could come back. */
const MODELS = ['llm', 'agent']

/** The request for a call of a tool, a workflow or a plan. */
export function remote(target: Target, input: unknown = {}, options: CallOptions<never> = {}): Request {
  const { kind, name } = target
  const place = `${kind} "${name}"`
  if (target.hasThread) throw onlyStart(name)
  checkOptions(options, CALL_OPTIONS, `a call of ${place}`)
  options = withOptions({}, options)
  checkApprovers(options, place)
  const json = encodeInput(input, place)
  const inputClasses = checkValue(target, input, place)
  const { approve } = options
  const { sent: undo, checkOutput } = undoOf(options, input, [input], place) ?? {}
  checkInterruptible(options.interruptible, place)
  const isInterruptible = options.interruptible ?? target.isInterruptible
  const needed = newOption({ ...options, interruptible: isInterruptible })
  // Any other call has no body of its own, so the option only lets `signal` drop it.
  options.interruptible = isInterruptible && kind === 'tool' && name !== 'agent' && !options.child
  if (options.interruptible && (options.delivery ? options.delivery === 'at_most_once' : target.isAtMostOnce)) {
    throw notInterruptible(place, 'runs at most once')
  }
  const judge =
    isApprove(approve) || target.needsApproval
      ? (isNew: boolean) => {
          if (isNew) checkFields(target.schema, input, place)
          const terms = isApprove(approve) ? judged(approve, [input], place) : approve
          return members(kind, name, json, { ...options, approve: terms }, undo)
        }
      : undefined
  return {
    kind,
    target: name,
    name: options.name,
    identity: identityOf(input, target.defaults ?? new Map()),
    members: members(kind, name, json, isApprove(approve) ? { ...options, approve: true } : options, undo),
    judge,
    keeps: options.ifChanged === 'keep',
    isGuarded: !target.isPure,
    needsApproval: !!(approve || options.approvers || target.needsApproval),
    isChild: options.child,
    signal: options.signal,
    isInterruptible,
    newOption: needed,
    // A caller that gives the tool's name and a schema does not know whether the tool has `reconcile`.
    assumedType: kind === 'tool' && (target.reconciles || target.isChecked) ? target.output : undefined,
    inputClasses,
    read: readerOf(target, place, checkOutput),
  }
}

/** Warns if an input arrives changed. Returns its classes if that depends on a schema which only the node has. */
function checkValue({ kind, name, receiver }: Target, input: unknown, what: string): string | undefined {
  if (kind === 'tool' && MODELS.includes(name)) return undefined
  void warnIfChanged(input, { name: 'input', what, receiver: receiver ?? 'unknown' })
  return receiver || kind === 'plan' ? undefined : outside(() => classesOf(input))
}

function readerOf(
  { kind, output, isChecked }: Target,
  what: string,
  onRead?: (value: unknown) => void,
): Request['read'] {
  const read = isChecked ? reader(output, what) : lenientReader({ what, schema: output, isParsed: kind === 'tool' })
  if (!onRead) return read
  return (json) => {
    const value = read(json)
    Promise.resolve(value).then(onRead, () => {})
    return value
  }
}

/** The error of a run that would wait for a turn of this workflow. */
export function onlyStart(name: string): Error {
  const problem = `workflow "${name}" has the option \`thread\`, so another workflow can only start it, not wait for it`
  return misused(new Permanent(`${problem}; use ${name}.start(...)`))
}
