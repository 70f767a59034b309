// The twin of mcp_python.py.

import { Client } from '@modelcontextprotocol/sdk/client/index.js'
import { StreamableHTTPClientTransport } from '@modelcontextprotocol/sdk/client/streamableHttp.js'
import { settings } from './shop.mjs'

async function connect() {
  const client = new Client({ name: 'test', version: '1' })
  await client.connect(new StreamableHTTPClientTransport(new URL(settings.mcp)))
  return client
}

export async function all_tools(ticket) {
  const client = await connect()
  const texts = []
  for (const { name } of (await client.listTools()).tools) {
    texts.push((await client.callTool({ name, arguments: { ticket } })).content[0].text)
  }
  await client.close()
  return texts
}

export async function refund(ticket) {
  const client = await connect()
  await client.callTool({ name: 'refund', arguments: { ticket } }).finally(() => client.close())
}

export async function refund_again(ticket) {
  const client = await connect()
  const call = () => client.callTool({ name: 'refund', arguments: { ticket } })
  await call().catch(call)
  await client.close()
}
