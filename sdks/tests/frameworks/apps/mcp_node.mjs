// The twin of mcp_python.py.

import { Client } from '@modelcontextprotocol/sdk/client/index.js'
import { StreamableHTTPClientTransport } from '@modelcontextprotocol/sdk/client/streamableHttp.js'
import { settings } from './shop.mjs'

export async function all_tools(ticket) {
  const client = new Client({ name: 'test', version: '1' })
  await client.connect(new StreamableHTTPClientTransport(new URL(settings.mcp)))
  const texts = []
  for (const { name } of (await client.listTools()).tools) {
    texts.push((await client.callTool({ name, arguments: { ticket } })).content[0].text)
  }
  await client.close()
  return texts
}
