// TypeScript's testing kit, for the clients of test_scripted_models.py. Prints its URL, and serves until its input ends.

import { once } from 'node:events'
import { ProviderError, server, ToolCall } from 'crane-runtime/testing'

const node = await server({ workers: [] })
// The twin of `answer` in that file.
await node.model(({ model, instructions, messages, prompt, tools }) => {
  if (model === 'down') return new ProviderError(529, 'down for repairs')
  if (prompt === 'Sort it.') return { team: 'billing' }
  if (messages.at(-1).role === 'user')
    return ['Let me see.', ...['A', 'B'].map((order) => new ToolCall('find', { order }))]
  const said = messages.map(({ role, text, calls }) => [role, text, calls.map((call) => [call.name, call.arguments])])
  return JSON.stringify([model, instructions, tools, said], null, 1)
})
console.log(node.url)
await once(process.stdin.resume(), 'end')
await node.close()
