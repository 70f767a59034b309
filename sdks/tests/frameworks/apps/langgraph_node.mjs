// LangGraph.js: steps that steer their graph, with a `Command` or with `interrupt`.

import { AIMessage, ToolMessage } from '@langchain/core/messages'
import { tool } from '@langchain/core/tools'
import { Command, interrupt, MemorySaver, MessagesAnnotation, Send, START, StateGraph } from '@langchain/langgraph'
import { ToolNode } from '@langchain/langgraph/prebuilt'
import { step } from 'crane-runtime'
import { z } from 'zod'
import { effect, settings } from './shop.mjs'

const THREAD = { configurable: { thread_id: 'chat' } }

const durable = (name, body, options) => (settings.alone ? body : step(name, body, options))
const confirm = durable('confirm', (question) => `yes to ${question}`, { approve: true })
const note = (text) => ({ messages: [new AIMessage(text)] })

/** Runs a graph that calls one tool, and then has a person confirm each of its questions, and its end. */
async function converse(order, body, resumeOf = (_, answer) => answer) {
  const refund = tool(durable('refund', body, { idempotent: false }), {
    name: 'refund',
    schema: z.object({ order: z.string() }),
  })
  const graph = new StateGraph(MessagesAnnotation)
    .addNode('tools', new ToolNode([refund]), { ends: ['mail'] })
    .addNode('mail', ({ to }) => note(`mailed ${to}`))
    .addEdge(START, 'tools')
    .compile({ checkpointer: new MemorySaver() })
  const request = new AIMessage({ content: '', tool_calls: [{ id: 'call', name: 'refund', args: { order } }] })
  let state = await graph.invoke({ messages: [request] }, THREAD)
  while (state.__interrupt__) {
    const [{ id, value }] = state.__interrupt__
    state = await graph.invoke(new Command({ resume: resumeOf(id, await confirm(value)) }), THREAD)
  }
  await confirm('the end')
  return state.messages.slice(1).map((message) => `${message.constructor.name}: ${message.text}`)
}

export const command = (ticket) =>
  converse(ticket, async ({ order }, { toolCall }) => {
    await effect('refund', order)
    const messages = [new ToolMessage({ content: 'refunded', tool_call_id: toolCall.id })]
    return new Command({ update: { messages }, goto: new Send('mail', { to: 'ada' }) })
  })

async function askTwice({ order }) {
  const answers = [interrupt('the order'), interrupt('the amount')]
  await effect('refund', order)
  return answers.join(', ')
}

export const interrupted = (ticket) => converse(ticket, askTwice)

export const resumed_by_id = (ticket) => converse(ticket, askTwice, (id, answer) => ({ [id]: answer }))

export const long_question = (ticket) => converse(ticket, () => interrupt('why? '.repeat(1000)))
