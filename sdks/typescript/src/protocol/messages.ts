// The JSON of `POST /work`, and the messages between the tools' thread and the session's thread.

import { messageWithCause, type ReportedCause, sentCause, type WireError } from '../compat.js'
import type { Connection } from '../http/endpoint.js'
import type { Approval } from '../serialization/values.js'
import { hidden } from '../support/redaction.js'

const MESSAGE_CHARACTERS = 4_000

/** How many look-ups a worker runs at a time, besides its tools. */
export const LOOK_UP_SLOTS = 64

/** An attempt of a step. `input` is missing if it is too large for the response. */
export interface Task {
  task: string
  tool: string
  input?: unknown
  run_id: string
  step: string
  attempt: number
  key: string
  timeout_ms: number
  /** Missing from a node of an earlier release. */
  call?: { reference: string; approval?: Approval; when_reads?: string[][] }
  trace_id?: string
  traceparent?: string
  /** Whether the node asks for the log lines of attempts that succeed. */
  keep_log?: boolean
  /** Set if the task is the function of a workflow. */
  workflow?: {
    recorded?: boolean
    labels?: Record<string, string>
    replay_of?: string
    /** Set by a node that takes warnings and changes. */
    rules?: number
    /** The name of the label that has the run's tenant. */
    tenant_label?: string
    /** Set if the run is a turn. */
    thread?: Handover
  }
  /** The address of the workflow that has called the tool. */
  called_by?: string
  labels?: Record<string, string>
  tenant?: string
  /** What the node takes for it: the 'details' and the 'cause' of errors, 'text', 'overdue' in entries, and a long 'stay'. */
  accepts?: string[]
}

/** Why an attempt has failed. `type` and `data` are for a workflow, which builds the error again. */
export interface Failure {
  kind: 'transient' | 'permanent' | 'timeout'
  message: string
  cause?: ReportedCause
  /** Whether the `unless` of a step's retry policy names the error. */
  final?: boolean
  retry_after?: string
  type?: string
  data?: unknown
  traceback?: string
  log?: string[]
}

/** The response to `POST /work`. */
export interface WorkResponse {
  tasks?: Task[]
  stop?: { task: string; reason: string }[]
  refused?: { task: string; reason: string }[]
  /** The functions whose record has changed. */
  news?: string[]
  heartbeat_ms?: number
  nodes?: string[]
}

/** Why a result no longer counts, and what to do about it, for a log. */
export function explain(reason: string): string {
  const why = reason === 'stale' ? 'the attempt timed out, or was cancelled or replaced' : reason
  return `${why}; run \`crane runs show\` with the run's id to see what became of the step`
}

/** What the session's thread starts with. */
export interface Setup extends Connection {
  name: string
  session: string
  slots: number
  /** Missing without workflows, since older servers refuse it. */
  workflowSlots?: number
  /** The code version. Only workflows have one. */
  version?: string
  refusesNewRuns?: boolean
  group?: string
  isEmbedded?: boolean
  /** Whether an earlier start has served for the same server. */
  hasServed?: boolean
  /** The process that this one must not outlive. */
  parent?: number
  /** Whether it is a replay worker, which declares only what the server lacks. */
  isReplayWorker?: boolean
  /** Whether the start is not logged. */
  isQuiet?: boolean
  /** The encoded declaration of each tool. */
  declarations: [string, string][]
  /** The tools and workflows whose calls it can look up. */
  lookUps: string[]
}

/** How a task ended: with an encoded output, an encoded failure, or neither if it was cancelled. */
export interface Outcome {
  output?: string
  /** The member with the log that follows the output. */
  log?: string
  failure?: string
  /** What to log, before the reason, if the result no longer counts. */
  ifLate?: string
  /** The step and the run, if the call is not idempotent. */
  once?: string
  /** Whether the body has not begun and the task needs no result: the node has ended it, or may have given it up. */
  isReturned?: boolean
}

/** An encoded output or the message of an error, which the run has not taken. */
export interface LateResult extends Pick<Outcome, 'output' | 'once'> {
  task: string
  error?: string
  /** Both are set for a workflow's own step. */
  call?: string
  attempt?: number
  /** Whether it was on its way when the task ended. */
  mayBeRecorded?: boolean
  /** Whether its function is to learn when the node has answered. */
  needsReceipt?: boolean
}

/** A message to the session's thread. */
export type Command =
  | { type: 'start'; setup: Setup; lease: BigInt64Array }
  | ({ type: 'finish'; task: string } & Outcome)
  | { type: 'progress'; task: string; step?: string; item: string }
  | { type: 'referenced'; task: string }
  | { type: 'leave'; task: string; isReleased: boolean; isWorking?: boolean }
  | { type: 'goingOn'; task: string; calls: string[] }
  | { type: 'returned'; task: string }
  | { type: 'timeout'; task: string }
  | ({ type: 'late' } & LateResult)
  | { type: 'drain' }
  | { type: 'settle' }
  | { type: 'close'; timeoutMs: number }

/** A message from the session's thread. `receivedAt` is on the clock of `Date.now()`, `askedAt` on that of leases. */
export type Notice =
  | { type: 'ready' }
  | { type: 'tasks'; tasks: Task[]; receivedAt: number; askedAt: number }
  | { type: 'stop'; task: string; reason: string }
  | { type: 'news'; tasks: string[] }
  | { type: 'receipt'; task: string; call: string }
  | { type: 'nodes'; urls: string[] }
  | { type: 'log'; message: string }
  | { type: 'refused'; status: number; body: string; declaring?: string }
  | { type: 'unrecognized'; message: string }
  | { type: 'settled' }
  | { type: 'closed' }

/** A failure whose message names its cause before the detail. */
export function caused(kind: Failure['kind'], cause: ReportedCause | undefined, detail: string): Failure {
  return { kind, message: messageWithCause(cause, detail), cause }
}

/** The failure of a call whose output cannot be used. It `isUnknown` if the call must not be repeated for that. */
export function invalid(reason: string, isUnknown: boolean): Failure {
  const detail = isUnknown ? reason : `invalid output: ${reason}`
  return shortened(caused('permanent', isUnknown ? 'invalid_output' : undefined, detail))
}

/** A failure as the error of the protocol. The cause 'none' keeps the node from looking for one in the message. */
export function wireError(failure: Failure, acceptsCause: boolean): WireError {
  return { ...failure, cause: acceptsCause ? (failure.cause ?? 'none') : undefined }
}

/** Encodes the result of a failed attempt. */
export function failed(task: string, failure: Failure, acceptsCause: boolean): string {
  return JSON.stringify({ task, error: wireError(failure, acceptsCause) })
}

/** The failure that is sent in place of a result that the server refuses. It reports the same about the effect. */
export function substitute(result: string, reason: string): Failure {
  const { error } = JSON.parse(result) as { error?: WireError & Pick<Failure, 'kind'> }
  if (!error) return invalid(`cannot send it: ${reason}`, true)
  const cause = sentCause(error)
  const effect = cause === 'invalid_output' ? 'outcome_unknown' : cause
  return shortened(caused(error.kind, effect, `cannot send the result: ${reason}`))
}

/** A failure with a message that the server takes. */
export function shortened(failure: Failure): Failure {
  return { ...failure, message: sendable(failure.message) }
}

/** A message as the server takes it. */
export function sendable(message: string): string {
  // The buffer replaces half a surrogate pair, which the server would refuse.
  return Buffer.from(hidden(message).slice(0, MESSAGE_CHARACTERS)).toString()
}

/** Names a thread among those of its tenant. */
export interface ThreadId {
  readonly name: string
  readonly key: string
}

/** A message that no completed turn has got, with what was done for it. Its values are plain JSON. */
export interface Interrupted {
  run_id: string
  workflow: string
  input: Record<string, unknown>
  /** It is 'completed' if a turn has taken the message, and has ended without reading it. */
  status: 'failed' | 'cancelled' | 'completed'
  error: string | null
  /** The turn that had taken it. */
  joined: string | null
  created_at: string
  /** The calls that have finished. Large values are left out. */
  steps: { step: string; name: string; input?: unknown; output?: unknown; undone: boolean }[]
  /** The calls that may or may not have had their effect. */
  unknown: { step: string; name: string; input?: unknown }[]
}

/** What the task of a turn has about its thread. */
export interface Handover extends ThreadId {
  state?: unknown
  interrupted?: Interrupted[]
  /** Whether an agent had continued the thread in one of those turns. */
  cut_off?: boolean
}
