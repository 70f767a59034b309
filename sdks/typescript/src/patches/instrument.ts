// Makes the agents of other frameworks durable: their requests to models go through the node's model proxy.
//
//   instrument/fetch    the hooks in `fetch`; `routes` tells which of its requests are for a model
//   instrument/relay    carries one request to the node and its answer back, across failures of the node
//   instrument/escapes  warns of the requests outside of steps that go elsewhere, also without `instrument`
//   instrument/mcp      each `callTool` of the MCP client as a step
//   workflow/traffic    the state that the requests of one attempt share

import { checkOptions } from '../engine/options.js'
import { currentScope, preparation } from '../engine/scope.js'
import { Traffic } from '../engine/traffic.js'
import { CraneError } from '../errors.js'
import { patchFetch } from '../integrations/fetch.js'
import { type McpClientClass, patchInstalledMcp, patchMcp } from '../integrations/mcp.js'
import { givenOut } from '../model-proxy/routes.js'

const ROOTS = { openai: '/openai/v1', 'openai-responses': '/openai/v1', anthropic: '/anthropic', gemini: '/gemini' }
const PLACEHOLDER = 'crane-adds-the-key'

/** The options of `instrument`. */
export interface InstrumentOptions {
  /** The class `Client` of the MCP SDK, for a program in which it cannot be found by its name, such as a bundle. */
  mcp?: McpClientClass
}

/**
 * Records the model calls and the MCP calls that any library makes inside a workflow.
 *
 * Requests that `fetch` would send to a configured provider go to Crane, which pays them from the run's budget and
 * answers them from the record in a replay. Outside of workflows nothing changes.
 */
export function instrument(options: InstrumentOptions = {}): void {
  checkOptions(options, ['mcp'], 'instrument')
  patchFetch()
  if (options.mcp) patchMcp(options.mcp)
  preparation.run ??= patchInstalledMcp
}

/**
 * The base URL at which Crane records model calls, for a client that `instrument` does not reach.
 *
 * It belongs to the calling workflow or step, and ends with this attempt, so ask for it wherever you make the client.
 * It contains a token: do not log it or return it. Throws outside of a workflow.
 */
export function modelUrl(wire: keyof typeof ROOTS): string {
  if (!Object.hasOwn(ROOTS, wire)) throw new TypeError(`unknown wire "${wire}"; use 'openai', 'anthropic' or 'gemini'`)
  return address('modelUrl()') + ROOTS[wire]
}

/** The variables that lead the model clients of a child process to `modelUrl`, with placeholders for the keys. */
export function modelEnv(): Record<string, string> {
  const root = address('modelEnv()')
  return {
    OPENAI_BASE_URL: root + ROOTS.openai,
    OPENAI_API_BASE: root + ROOTS.openai,
    OPENAI_API_KEY: PLACEHOLDER,
    ANTHROPIC_BASE_URL: root + ROOTS.anthropic,
    ANTHROPIC_API_KEY: PLACEHOLDER,
    GOOGLE_GEMINI_BASE_URL: root + ROOTS.gemini,
    GEMINI_API_KEY: PLACEHOLDER,
  }
}

function address(caller: string): string {
  const scope = currentScope()
  if (!scope) {
    throw new CraneError(
      `${caller} is called outside of a workflow; call it in the function of a workflow, or in one of its steps`,
    )
  }
  const traffic = Traffic.of(scope.attempt)
  traffic.isExposed = true
  const { url } = scope.attempt.surroundings.nodes.current
  givenOut.add(url)
  return `${url}/api/v1${traffic.address(scope)}`
}
