// Mastra: steps are the tools as they are, and one leaves the customer's account in the request context for another.

import { openai } from '@ai-sdk/openai'
import { Agent } from '@mastra/core/agent'
import { RequestContext } from '@mastra/core/request-context'
import { createTool } from '@mastra/core/tools'
import { step } from 'crane-runtime'
import { z } from 'zod'
import * as shop from './shop.mjs'

process.env.MASTRA_TELEMETRY_DISABLED = '1'

const getOrder = step('get_order', async ({ order }, { requestContext }) => {
  await shop.effect('get_order', order)
  requestContext.set('account', 'ada')
  return { state: 'ORDER-FOUND' }
})

const refund = step(
  'refund',
  async ({ order }, { requestContext }) => {
    await shop.effect(`pay ${requestContext.get('account')}`, order)
    return shop.effect('refund', order)
  },
  { idempotent: false, approve: true },
)

const tool = (id, shape, execute, description = id) =>
  createTool({ id, description, inputSchema: z.object(shape), execute })

const agent = new Agent({
  id: 'desk',
  name: 'desk',
  instructions: shop.instructions,
  model: openai('desk'),
  tools: {
    get_order: tool('get_order', { order: z.string() }, getOrder),
    check_stock: tool('check_stock', { item: z.string() }, shop.checkStock),
    refund: tool('refund', { order: z.string(), note: z.string() }, refund, shop.aboutRefund),
  },
})

export async function desk(ticket) {
  const requestContext = new RequestContext([['account', 'nobody']])
  return (await agent.generate(shop.question(ticket), { requestContext })).text
}
