// Makes the agents of other frameworks durable: their requests to models go through the node's model proxy.

import { checkOptions } from '../engine/options.js'
import { preparation } from '../engine/scope.js'
import { findMcpClasses, mcpClasses, type McpClientClass } from '../integrations/mcp.js'
import { install } from './install.js'
import { PATCHES, WHEN } from './table.js'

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
  if (options.mcp && typeof options.mcp.prototype?.callTool !== 'function') {
    throw new TypeError("invalid mcp of instrument; pass the class Client of MCP's SDK, and not an instance")
  }
  if (options.mcp) mcpClasses.add(options.mcp)
  install(WHEN.instrumented)
  preparation.run ??= async () => {
    await findMcpClasses()
    // By now the program may have another dispatcher. A `fetch` that it has set since, such as a mock, stays.
    const libraries = PATCHES.filter(({ targets }) => !targets.includes('fetch'))
    install(WHEN.instrumented, libraries)
  }
}
