// Makes the agents of other frameworks durable: their requests to models go through the node's model proxy.
//
//   instrument/fetch    the hooks in `fetch`; `routes` tells which of its requests are for a model
//   instrument/relay    carries one request to the node and its answer back, across failures of the node
//   instrument/escapes  warns of the requests outside of steps that go elsewhere, also without `instrument`
//   instrument/mcp      each `callTool` of the MCP client as a step
//   workflow/traffic    the state that the requests of one attempt share

import { checkOptions } from '../engine/options.js'
import { preparation } from '../engine/scope.js'
import { patchFetch } from '../integrations/fetch.js'
import { type McpClientClass, patchInstalledMcp, patchMcp } from '../integrations/mcp.js'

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
