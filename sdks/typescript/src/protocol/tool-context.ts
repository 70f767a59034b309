// What a tool knows about the attempt that it executes.

import type { Approval } from '../serialization/values.js'
import type { Logger } from './logger.js'

/** The attempt that a tool executes. */
export interface Context {
  runId: string
  /** The step's address. */
  step: string
  attempt: number
  /** A key that all attempts of this step share. A retry of the run can change it, so prefer `reference`. */
  key: string
  /** When the attempt times out, on the clock of `Date.now()`. */
  deadline: number
  traceId?: string
  /** The span of the attempt, as W3C Trace Context, if the run has a trace. */
  traceparent?: string
  /** Aborted when the tool should stop. `reason.message` is 'timeout', 'shutdown', or such as 'run_cancelled'. */
  signal: AbortSignal
  /** Shows up to 64 KiB to the run's followers. It drops values: only the newest is sent, ten times a second. */
  progress: (data: unknown) => void
}

/** What the function of a tool gets. */
export interface ToolContext extends Context {
  /** Identifies the call to other services. On a node of an earlier release, it is missing here and `current()` throws. */
  reference?: string
  /** The yes that the call has waited for, if it has needed one. */
  approval?: Approval
  /** The labels of the run. Whoever has started it has set them, and no model can. */
  labels: Readonly<Record<string, string>>
  /** The value of the run's label that `[tenants]` names, if it has one. */
  tenant?: string
  /** Streams text to the run's followers, as a model does. The pieces arrive in order, before the step ends. */
  text: (piece: string) => void
  /** Logs like `console`. A failed attempt keeps the last lines. */
  logger: Logger
}
