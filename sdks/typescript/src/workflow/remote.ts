// Calls that the node carries out or hands to a worker: of tools, workflows and plans.

import type { Request } from '../engine/call.js'
import { identityOf } from '../engine/identity.js'
import { lenientReader } from '../engine/lenient-outputs.js'
import { CALL_OPTIONS, type CallOptions, checkApprovers, checkOptions, encodeInput } from '../engine/options.js'
import { members, type Target, undoOf } from '../engine/options.js'
import { reader } from '../engine/recorded-outputs.js'
import { misused } from '../engine/warnings.js'
import { Permanent } from '../errors.js'

/** The request for a call of a tool, a workflow or a plan. */
export function remote(target: Target, input: unknown = {}, options: CallOptions<never> = {}): Request {
  const { kind, name } = target
  const place = `${kind} "${name}"`
  if (target.hasThread) throw onlyStart(name)
  checkOptions(options, CALL_OPTIONS, `a call of ${place}`)
  checkApprovers(options, place)
  const json = encodeInput(input, place)
  return {
    kind,
    target: name,
    name: options.name,
    identity: identityOf(input, target.defaults ?? new Map()),
    members: members(kind, name, json, options, undoOf(options.undo, input, [input], place)),
    keeps: options.ifChanged === 'keep',
    isGuarded: !target.isPure,
    needsApproval: !!(options.approve || options.approvers),
    isChild: options.child,
    signal: options.signal,
    read: target.isChecked
      ? reader(target.output, place)
      : lenientReader({ what: place, schema: target.output, isParsed: kind === 'tool' }),
  }
}

/** The error of a run that would wait for a turn of this workflow. */
export function onlyStart(name: string): Error {
  const problem = `workflow "${name}" is a thread's, so a workflow can only start it`
  return misused(new Permanent(`${problem}, or two threads could wait for each other; use ${name}.start(...)`))
}
