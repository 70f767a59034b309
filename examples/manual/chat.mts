// A route that gives its page a chat pass, and a page that speaks AG-UI.
// prints: "TOOL_CALL_START"
// prints: Order 7 is on its way.
// prints: "RUN_FINISHED"

import { type ChatPass, running, step, workflow } from 'crane-runtime'
import { z } from 'zod'

/** Stands for the application's own login. */
const signedIn = (request: Request): string => request.headers.get('x-user') ?? 'ada'

const Order = z.object({ order: z.number() })
type Order = z.infer<typeof Order>

const findOrder = step('find_order', ({ order }: Order) => `Order ${order} is on its way.`, { input: Order })
const refund = step('refund', ({ order }: Order) => `Order ${order} is refunded.`, { input: Order, idempotent: false })

const support = workflow('support', {
  input: z.object({ customer: z.string(), text: z.string() }),
  thread: { key: '${input.customer}', confirm: [refund] },
  run: ({ text }, ctx) => ctx.agent('reply', { prompt: text, tools: [findOrder, refund], continue: ctx.thread }),
})

export async function POST(request: Request): Promise<Response> {
  const input = { customer: signedIn(request) }
  return Response.json(await support.chatPass({ input, tools: [findOrder], confirm: [refund] }))
}

const served = await running()
const { url, token } = (await (await POST(new Request('http://shop.example/pass'))).json()) as ChatPass
const messages = [{ id: '1', role: 'user', content: 'Where is order 7?' }]
const response = await fetch(`${url}/chat/ag-ui`, {
  method: 'POST',
  headers: { authorization: `Bearer ${token}`, 'content-type': 'application/json' },
  body: JSON.stringify({ threadId: 'any', runId: '1', messages, tools: [], context: [] }),
})
console.log(await response.text())
await served.stop()
