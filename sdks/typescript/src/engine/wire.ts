// The JSON of `POST /work/calls`, as far as the SDK reads it.

import type { Change } from '../mutations/assignments.js'
import type { Approval } from '../serialization/values.js'
import type { Warning } from './warnings.js'

/** Why a recorded call has failed. */
export interface RecordedError {
  kind: string
  message: string
  /** Missing if it has none, or the node is of an earlier release. `causeOf` reads it. */
  cause?: string
  type?: string
  data?: unknown
}

/** A call or a value in the record. */
export interface Item {
  id: string
  parent?: string
  /** Missing in a value. */
  target?: string
  name?: string
  /** The call's address. */
  step?: string
  /** Its place in the order of ends, once it has ended. */
  seq?: number
  output?: unknown
  /** The output is the one that the answered entry has sent. */
  same?: boolean
  error?: RecordedError
  /** What its latest attempt has changed in its arguments. */
  changes?: Change[]
  /** It is not in progress, and must be sent if the function awaits it. */
  again?: boolean
  guarded?: boolean
  keep_for?: { target: string; name?: string }
  value?: unknown
}

/** An attempt of a step whose body is to run now. */
export interface Start {
  id: string
  attempt: number
  step: string
  key: string
  /** How often the call has started over, after an undo or by a person's order. It comes from `startFacts`. */
  repeats?: number
  /** Also comes from `startFacts`. */
  approval?: Approval
  /** Whether the body must be stopped if it reads its reference. It comes from `startFacts`, too. */
  withhold_reference?: boolean
  /** For a transaction of a rewound run: how many lost rows each searched table has. Also from `startFacts`. */
  lost_rows?: Record<string, number>
}

/** Where a transaction of a rewound run has found no row of its own, with the run's rows there if it has searched. */
export interface MissingRow {
  table: string
  rows?: TransactionRow[]
}

/** A row of `crane_transactions`. A long result is left out. */
export interface TransactionRow {
  reference: string
  created_at: string
  result: string | undefined
}

/** The answer to an entry. */
export interface Answer {
  status: 'ok' | 'diverges' | 'replay' | 'later' | 'over'
  reason?: string
  after?: number
  more?: boolean
  record?: Item[]
  start?: Start[]
  ready?: string[]
  unrecorded_tools?: string[]
  warnings?: Warning[]
  rehearsal?: boolean
}
