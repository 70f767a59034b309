// The options `undo` and `cleanUp` of a call, and the input that the undo gets.

import { decode } from '../serialization/decode.js'
import { withFiles } from '../serialization/file-values.js'
import { dotted } from '../serialization/packing.js'
import type { Callable } from '../support/callables.js'
import { fieldsIn, parameterNames } from '../support/parameters.js'
import { warnIfChanged } from './changed-values.js'
import { isLiteral } from './identity.js'
import { difference } from './lenient-outputs.js'
import { encodeInput, stepTargetOf, type Target, targetOf, type Undo } from './options.js'
import { misused } from './warnings.js'

type Fields = Record<string, unknown>

/** What the node can add to the input of an undo. */
const ADDED = ['output', 'key']

/** The undo of one call. */
export interface CallUndo {
  /** The undo as the API takes it. */
  sent: object
  /** Warns if the undo would get the call's result changed. Missing if it does not read that. */
  checkOutput: ((output: unknown) => void) | undefined
}

/** The option `undo` or `cleanUp`, whichever a call has. */
export function undoIn<U>({ undo, cleanUp }: { undo?: U; cleanUp?: U }, place: string): U | undefined {
  if (undo === undefined || cleanUp === undefined) return undo === undefined ? cleanUp : undo
  throw new TypeError(`${place} has both undo and cleanUp; keep cleanUp, which also runs when the run fails`)
}

/** The undo of a call, if it has one. `recorded` are the arguments without those that the record leaves out. */
export function undoOf(
  options: { undo?: Undo<never>; cleanUp?: Undo<never> },
  input: unknown,
  args: unknown[],
  place: string,
  recorded = args,
): CallUndo | undefined {
  const undo = undoIn(options, place)
  if (undo === undefined) return undefined
  const option = options.cleanUp === undefined ? 'undo' : 'cleanUp'
  const { tool, input: given } = typeof undo === 'object' ? undo : { tool: undo, input: undefined }
  const step = stepTargetOf(tool)
  const target = step ?? targetOf(tool)
  if (target ? target.kind !== 'tool' : typeof tool !== 'string' || !given) {
    throw new TypeError(`invalid ${option} of ${place}; use a step at the top of a module, or a tool`)
  }
  const declared = Object.keys(target?.schema?.properties ?? {})
  const shared = () =>
    step?.untyped
      ? untypedInput(step.untyped, (input ?? {}) as Fields, recorded, place)
      : Object.fromEntries(Object.entries(input ?? {}).filter(([name]) => declared.includes(name)))
  const fields = (typeof given === 'function' ? given(...(args as never)) : (given ?? shared())) as Fields
  const extra = ADDED.filter((name) => declared.includes(name) && fields[name] === undefined)
  const missing = target?.schema?.required?.find((name) => fields[name] === undefined && !extra.includes(name))
  if (missing) {
    throw new TypeError(
      `the ${option} "${target?.name}" needs "${missing}", which the call of ${place} does not have; ` +
        `pass ${option}: { tool, input: (...args) => ({ ${missing}: ... }) }`,
    )
  }
  if (step?.untyped) checkPlain(fields, place)
  const name = target?.name ?? (tool as string)
  const receiver = step?.untyped ? 'plain' : (target?.receiver ?? 'unknown')
  const check = (value: Fields) =>
    void warnIfChanged(value, { name: 'input', what: `the ${option} "${name}" of ${place}`, receiver })
  // The node adds the key, without which the undo's schema may refuse the other fields.
  const whole = extra.includes('key') ? { ...fields, key: '' } : fields
  const readsOutput = extra.includes('output') && (!step?.untyped || /\boutput\b/.test(String(step.untyped)))
  check(whole)
  return {
    sent: { tool: name, input: fields, with: extra.length ? extra : undefined, retry: step?.retry },
    checkOutput: readsOutput ? (output) => check({ ...whole, output }) : undefined,
  }
}

/**
 * The node gives an undo `output: null` if its call has no output, which `.optional()` of zod would refuse. Returns a
 * JSON Schema that accepts this, and a function that leaves the field out of such an input.
 */
export function allowingNoOutput<S extends NonNullable<Target['schema']>>(schema: S): [S, (input: unknown) => unknown] {
  const { properties, required } = schema
  const output = properties?.output as Fields | undefined
  if (!output || required?.includes('output') || 'default' in output || takesNull(output))
    return [schema, (input) => input]
  const leaveOut = (input: unknown) =>
    isLiteral(input) && input.output === null ? { ...input, output: undefined } : input
  return [{ ...schema, properties: { ...properties, output: { anyOf: [output, { type: 'null' }] } } }, leaveOut]
}

function takesNull({ type, anyOf, oneOf = anyOf }: Fields): boolean {
  return Array.isArray(oneOf) ? oneOf.some(takesNull) : !type || [type].flat().includes('null')
}

/** A step without a schema gets all fields of the call's one object, or else its arguments as `args`. */
function untypedInput(undo: Callable, input: Fields, recorded: unknown[], place: string): Fields {
  // An ignored argument is missing on purpose.
  const args = Array.from(recorded, (value, at) => (at in recorded ? value : null))
  const [given, expected] = [recorded.filter((value) => value !== undefined), fieldsIn(undo)]
  if (given.length < 2 && given.every(isLiteral)) return expected?.includes('args') ? { args, ...input } : input
  const stray = parameterNames(undo)[0] ?? expected?.find((name) => name !== 'args' && !ADDED.includes(name))
  if (!stray) return { args }
  const advice = 'an undo gets one object, so write ({ args, output }) => ...'
  throw misused(
    new TypeError(`cannot call ${place}: it has positional arguments, and its undo expects "${stray}"; ${advice}`),
  )
}

/** Without a schema, nothing would turn a string back into a date. */
function checkPlain(fields: Fields, place: string): void {
  const path = difference(fields, withFiles(decode(encodeInput(fields, place))), ['input'])
  if (!path) return
  const problem = `its undo gets the arguments as JSON, which changes ${dotted(path)}`
  throw misused(new TypeError(`cannot call ${place}: ${problem}; pass plain data, such as a string for a date`))
}
