// Checks the result that a person assumes for a call in doubt, before the node completes the call with it.
//
// The function names the type of each call that may come to be in doubt, and the question shows that type. An assumed
// result comes as a value of the record, and the function says whether it fits.

import { z } from 'zod'
import { assumedResult } from '../compat.js'
import { describe } from '../protocol/causes.js'
import { sendable } from '../protocol/messages.js'
import { encode } from '../serialization/encode.js'
import type { Attempt } from './attempt.js'
import type { Call, Request } from './call.js'
import { misfit } from './lenient-outputs.js'
import type { Item } from './wire.js'

const jsonSchemas = new WeakMap<z.ZodType, object>()

/** The types that an attempt has named, and the assumed results that it has yet to check. */
export class Assumptions {
  #named: Set<string> | undefined
  /** By the id of the call. */
  #unchecked: Map<string, { seq: number; output: unknown }> | undefined

  constructor(readonly attempt: Attempt) {}

  /** Has the type of a call's result sent, once for each target. A transaction needs it only once it misses its row. */
  nameType({ kind, target, assumedType, body }: Request, missesRow = false): void {
    if (body?.isTransaction && !missesRow) return
    const { hasDrops, task, outbox } = this.attempt
    if (!assumedType || this.#named?.has(target) || !hasDrops || task.workflow?.replay_of) return
    ;(this.#named ??= new Set()).add(target)
    const json = JSON.stringify({ target, tool: kind === 'tool', schema: jsonSchemaOf(assumedType) })
    outbox.push({ list: 'result_types', json })
  }

  /** Takes note of an item of the record. */
  see(item: Item): void {
    const id = assumedResult(item)
    if (id) (this.#unchecked ??= new Map()).set(id, item.value as { seq: number; output: unknown })
  }

  /** Tells the node whether the result that is assumed for this call fits, if there is one. */
  check({ id, request: { assumedType } }: Call): void {
    const assumed = this.#unchecked?.get(id)
    if (!assumed) return
    this.#unchecked!.delete(id)
    const report = (problem: string | undefined) => {
      this.attempt.outbox.push({ list: 'checked', json: encode({ id, seq: assumed.seq, problem }, 'check')! })
      this.attempt.wake()
    }
    if (!assumedType) return report(undefined)
    void misfit(assumedType, assumed.output).then((error) => report(error && sendable(describe(error))))
  }
}

/** The JSON Schema of the outputs that a schema takes from the record, which has `null` in place of `undefined`. */
function jsonSchemaOf(schema: z.ZodType): object {
  let json = jsonSchemas.get(schema)
  if (!json) {
    try {
      json = z.toJSONSchema(schema._zod.optin ? schema.nullable() : schema, { io: 'input', unrepresentable: 'any' })
    } catch {
      json = {}
    }
    jsonSchemas.set(schema, json)
  }
  return json
}
