// What programs load as 'crane-runtime/testing'. Its types are those of ../testing.

import first from './first.js'

export const { Billed, call, ProviderError, ReplayWarning, Server, server, ToolCall } = first
