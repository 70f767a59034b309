// A run as a turn of its thread: the state that it gets and leaves, and what earlier turns have not finished.

import type { z } from 'zod'
import { cutOffNote } from '../compat.js'
import { CraneError, Permanent } from '../errors.js'
import type { Handover, Interrupted, ThreadId } from '../protocol/messages.js'
import { decode } from '../serialization/decode.js'
import { encode } from '../serialization/encode.js'
import { withFiles } from '../serialization/file-values.js'
import { dotted } from '../serialization/packing.js'
import { droppedFields, hasPart } from '../serialization/parsed.js'
import type { Path } from '../serialization/paths.js'
import type { Attempt } from './attempt.js'
import { copyAdded, copyOf, refuseSharedChanges } from './defaults.js'
import { changedPlace, exactJson, exactValue, general, unchangedJson } from './lenient-outputs.js'
import { driftingParts, rebuildNow } from './recorded-outputs.js'
import type { Scope } from './scope.js'
import { misused, warn } from './warnings.js'

const STATE_BYTES = 16 * 2 ** 20
const STATE_LEVELS = 64
const MOST_WATCHED = 8
const MOST_NAMED = 12

/** What one attempt of the function does with its thread. */
export class Turn {
  readonly id: ThreadId
  /** The JSON of the new state, once the function has set one. */
  newState: string | undefined
  readonly #root: Scope
  readonly #handover: Handover
  /** The last one with which the state was read. */
  #schema: z.ZodType | undefined
  #isKeptByAgent = false
  /** The fields that its typed reads have dropped. */
  readonly #dropped = new Map<string, Path>()
  /** The latest values that the function may take for the state itself, each with its JSON at that time. */
  #watched: [value: unknown, json: string | undefined][] = []

  private constructor(root: Scope, handover: Handover) {
    this.id = Object.freeze({ name: handover.name, key: handover.key })
    this.#root = root
    this.#handover = handover
  }

  /** Returns the turn of an attempt. Throws if it is none; `what` names the member that needs one. */
  static of(attempt: Attempt, what: string): Turn {
    const { tool, workflow } = attempt.task
    if (workflow?.thread) return (attempt.turn ??= new Turn(attempt.root, workflow.thread))
    const advice = "add thread: { key: '${input.NAME}' } to the workflow, so that runs with the same key form a thread"
    throw misused(new Permanent(`${what} needs a thread, which workflow "${tool}" does not have; ${advice}`))
  }

  get interrupted(): Interrupted[] {
    this.#leaveCutOff({ toAgents: false })
    return withFiles(structuredClone(this.#handover.interrupted ?? [])) as Interrupted[]
  }

  /** Returns a new copy of the state. Neither a later attempt nor another thread may see changes of it. */
  state(initial: unknown, schema?: z.ZodType): unknown {
    this.#schema = schema ?? this.#schema
    const json = this.newState === undefined ? structuredClone(this.#handover.state) : decode(this.newState)
    const value = json === undefined || json === null ? this.#copy(initial, schema) : this.#read(json, schema)
    this.#watched = [...this.#watched.slice(1 - MOST_WATCHED), [value, jsonOf(value)]]
    return value
  }

  setState(scope: Scope, value: unknown): void {
    if (scope.start) {
      const step = scope.call?.request.target ?? scope.start.step
      const problem = `cannot set the state inside step "${step}", which a replay does not run`
      throw misused(new Permanent(`${problem}; return the value, and set it in the workflow`), scope)
    }
    if (scope.isOver) {
      throw new CraneError('ctx.setState is called after the workflow has ended; await all work before you return')
    }
    if (this.#isKeptByAgent) throw twoKeepers()
    refuseSharedChanges(scope)
    const json = this.#write(value)
    const bytes = Buffer.byteLength(json)
    if (bytes > STATE_BYTES) {
      const problem = `the state has ${bytes} bytes, and a thread keeps at most 16 MiB`
      throw misused(new Permanent(`${problem}; trim it, or put large parts into files`), scope)
    }
    if (nestsDeeper(json, STATE_LEVELS)) {
      const problem = `the state nests deeper than ${STATE_LEVELS} levels`
      throw misused(new Permanent(`${problem}; flatten it, or keep it as a string`), scope)
    }
    this.newState = json
    this.#watched = [[value, jsonOf(value)]]
  }

  /** Notes that an agent keeps its conversation in the state. The node then writes that. */
  leaveToAgent(): void {
    if (this.newState !== undefined) throw twoKeepers()
    this.#isKeptByAgent = true
    this.#leaveCutOff({ toAgents: true })
  }

  /** Ends a function that has returned. Warns if it erases fields, or counts on a change that it has not set. */
  review(): void {
    if (this.newState === undefined) this.#leaveCutOff({ toAgents: true })
    this.#reviewDropped()
    this.#reviewDrift()
    if (this.#watched.every(([value, json]) => jsonOf(value) === json)) return
    const problem = 'the state was changed in place and never set, so the next turn will not see that'
    warn(this.#root, 'unrecorded_change', `${problem}; call ctx.setState(...) after the last change`)
  }

  /** Records who deals with what agents had in interrupted turns. Only the first decision of a turn counts. */
  #leaveCutOff({ toAgents }: { toAgents: boolean }): void {
    if (this.#handover.cut_off && !this.#root.isOver) this.#root.attempt.remember(...cutOffNote(toAgents))
  }

  #reviewDrift(): void {
    if (!this.#schema || this.newState === undefined) return
    try {
      const state = exactValue(decode(this.newState))
      const read = (json: unknown) => rebuildNow(this.#schema!, json)
      const drifting = driftingParts(state, read(state), read)
      if (!drifting.length) return
      const problem = `the schema of ctx.state changes ${named(drifting)} again in every turn`
      warn(this.#root, 'changed_value', `${problem}; remove that transform, and convert the value in your code`)
    } catch {
      // The next read warns of a state that does not fit.
    }
  }

  #reviewDropped(): void {
    if (!this.#dropped.size || this.newState === undefined || this.newState === 'null') return
    const state = exactValue(decode(this.newState))
    const lost = [...this.#dropped.values()].filter((path) => !hasPart(state, path))
    if (!lost.length) return
    const problem = `the turn erased ${named(lost)}, because the schema given to ctx.state lacks those fields`
    warn(this.#root, 'dropped_fields', `${problem}; use z.looseObject at each level, which keeps unknown fields`)
  }

  /** Where it can, it gives what a later turn would get if the value were set. */
  #copy(initial: unknown, schema?: z.ZodType): unknown {
    const json = initial === undefined ? undefined : exactJson(initial)
    const exact = json === undefined ? undefined : exactValue(decode(json))
    return exact?.constructor === (initial?.constructor ?? Object) ? exact : copyOf(this.#root, initial, schema)
  }

  #read(json: unknown, schema?: z.ZodType): unknown {
    const value = exactValue(json)
    if (!schema) return value
    try {
      const parsed = copyAdded(rebuildNow(schema, value), value)
      for (const path of droppedFields(value, parsed)) this.#dropped.set(dotted(['state', ...path], true), path)
      return parsed
    } catch (error) {
      warn(this.#root, 'changed_value', unfit(error))
      return value
    }
  }

  /** With a schema to rebuild it, the state stays plain JSON, which every program can read. */
  #write(value: unknown): string {
    const exact = (this.#schema ? unchangedJson : exactJson)(value ?? null)
    if (exact !== undefined) return exact
    let json: string
    try {
      json = encode(value, 'state') ?? 'null'
    } catch (error) {
      throw misused(new Permanent(`cannot set the state: ${(error as Error).message}`))
    }
    const change = changeOf(value, json, this.#schema)
    if (change) warn(this.#root, 'changed_value', change)
    return json
  }
}

/** Says how a state that is not plain differs from what the next turn gets. */
function changeOf(value: unknown, json: string, schema: z.ZodType | undefined): string | undefined {
  if (!schema) {
    const problem = 'the state has an instance of a class, which comes back as plain JSON'
    return `${problem}; give ctx.state a zod schema that rebuilds it`
  }
  try {
    const place = changedPlace(value, json, schema, 'state')
    return place && `${dotted(place, true)} comes back changed; give ctx.state a schema that describes it exactly`
  } catch (error) {
    return unfit(error)
  }
}

function named(paths: Path[]): string {
  const names = [...new Set(paths.map((path) => dotted(['state', ...path], true)))]
  return names.slice(0, MOST_NAMED).join(', ') + (names.length > MOST_NAMED ? ' and more' : '')
}

function unfit(error: unknown): string {
  const problem = `the state does not fit its schema (${general(String((error as Error)?.message))})`
  return `${problem}, and so comes back as plain JSON; correct the value or the schema`
}

function nestsDeeper(json: string, levels: number): boolean {
  for (let at = 0, depth = 0; at < json.length; at++) {
    const mark = json[at]
    if (mark === '"') while (json[++at] !== '"') at += json[at] === '\\' ? 1 : 0
    else if (mark === ']' || mark === '}') depth--
    else if ((mark === '[' || mark === '{') && ++depth > levels) return true
  }
  return false
}

function twoKeepers(): Error {
  const problem = 'cannot use ctx.setState beside continue: ctx.thread, which keeps the conversation in the state'
  return misused(new Permanent(`${problem}; use one of the two`))
}

function jsonOf(value: unknown): string | undefined {
  try {
    return encode(value, 'state')
  } catch {
    return undefined
  }
}
