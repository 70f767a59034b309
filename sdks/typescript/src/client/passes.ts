// Chat passes, for clients and for workflows.

import { unknownMember } from '../compat.js'
import { type Callee, checkOptions, namesOf } from '../engine/options.js'
import { outsideOfSteps } from '../engine/scope.js'
import { ApiError, CraneError } from '../errors.js'
import { jsonOf } from '../http/endpoint.js'
import type { Transport } from '../http/transport.js'
import { type ChatPass, type Duration, duration } from '../serialization/values.js'
import { withTenant } from './starter.js'

const OPTIONS = ['input', 'labels', 'ttl', 'steps', 'tools', 'confirm', 'regenerate', 'onBehalfOf']
/** These are sent only if they are set, since an older node refuses them. */
const SHOWN = ['unstreamed', 'sources', 'reasoning'] as const

/** What a chat pass lets a browser do and see. `I` is the input of the workflow. */
export interface ChatPassOptions<I = Record<string, unknown>> {
  /** All inputs but `text` and `files`. They choose the thread, and the page can neither read nor change them. */
  input?: Omit<I, 'text' | 'files'>
  /** The labels of each turn, with that of the tenant where tenants are on. */
  labels?: Record<string, string>
  /** Default: 15 minutes; at most 24 hours. */
  ttl?: Duration
  /** The steps whose text is shown. Default: the streaming model calls that the workflow's own code makes. */
  steps?: readonly Callee[]
  /** The calls that are shown, with their arguments and results. Default: none. */
  tools?: readonly Callee[]
  /** The calls whose approvals the page may answer. The workflow's `thread.confirm` must list them. Default: none. */
  confirm?: readonly Callee[]
  /** Whether the page may regenerate or edit the latest turn. Default: false. */
  regenerate?: boolean
  /** The person for whom the application acts. An approval with `notSubmitter` excludes them. */
  onBehalfOf?: string
  /** Whether the answers of models that have not streamed are shown too. Default: false. */
  unstreamed?: boolean
  /** Whether the sources that are no web pages are shown too. Default: false. */
  sources?: boolean
  /** Whether the reasoning of shown answers is shown. Default: false. */
  reasoning?: boolean
}

/** Returns the body of `POST /passes`. */
export function passRequest(workflow: string, options: ChatPassOptions): object {
  if (typeof workflow !== 'string') {
    throw new TypeError("invalid arguments of chatPass; use a workflow's name and options, as in ('chat', { input })")
  }
  checkOptions(options, [...OPTIONS, ...SHOWN], 'a chat pass')
  if (outsideOfSteps()) {
    throw new CraneError(
      "a workflow's own code cannot make a chat pass, since each replay would get another one; make it in a step",
    )
  }
  const { onBehalfOf, ...rest } = options
  return {
    ...rest,
    ...Object.fromEntries(SHOWN.map((name) => [name, options[name] || undefined])),
    on_behalf_of: onBehalfOf,
    workflow,
    labels: withTenant(options.labels),
    ttl: duration(options.ttl),
    steps: namesOf(options.steps, 'steps of a chat pass'),
    tools: namesOf(options.tools, 'tools of a chat pass'),
    confirm: namesOf(options.confirm, 'confirm of a chat pass'),
  }
}

/** Has the node make a pass. It stores nothing, so the request can always be repeated. */
export async function sendPass(transport: Transport, data: object): Promise<ChatPass> {
  try {
    return jsonOf(await transport.request('POST', '/passes', { data, repeat: true })) as ChatPass
  } catch (error) {
    if (!(error instanceof ApiError)) throw error
    const option = unknownMember(error, SHOWN)
    if (option) error.message += `\n  this node is too old for ${option} in a chat pass; upgrade it`
    if (error.details.path === '/api/v1/passes') {
      error.message += '\n  this node is too old for chat passes; upgrade it'
    }
    throw error
  }
}
