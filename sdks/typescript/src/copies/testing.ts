// What programs load as 'crane-runtime/testing'. Its types are those of ../testing.

import first from './first.js'

export const { call, ReplayWarning, Server, server } = first
