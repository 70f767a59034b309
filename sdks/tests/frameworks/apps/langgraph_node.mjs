// LangGraph.js: steps that steer their graph, with a `Command` or with `interrupt`.

import { AIMessage, ToolMessage } from '@langchain/core/messages'
import { tool } from '@langchain/core/tools'
import { Command, interrupt, MemorySaver, MessagesAnnotation, Send, START, StateGraph } from '@langchain/langgraph'
import { ToolNode } from '@langchain/langgraph/prebuilt'
import { current, step } from 'crane-runtime'
import { z } from 'zod'
import { effect, settings } from './shop.mjs'

const THREAD = { configurable: { thread_id: 'chat' } }

const durable = (name, body, options) => (settings.alone ? body : step(name, body, options))
const confirm = durable('confirm', (question) => `yes to ${question}`, { approve: true })
const note = (text) => ({ messages: [new AIMessage(text)] })

/** Runs a graph that calls one tool, and then has a person confirm each of its questions, and its end. */
async function converse(order, body, resumeOf) {
  const refund = tool(durable('refund', body, { idempotent: false }), {
    name: 'refund',
    schema: z.object({ order: z.string() }),
  })
  const graph = new StateGraph(MessagesAnnotation)
    .addNode('tools', new ToolNode([refund]), { ends: ['mail'] })
    .addNode('mail', ({ to }) => note(`mailed ${to}`))
    .addEdge(START, 'tools')
    .compile({ checkpointer: new MemorySaver() })
  return answer(graph, order, resumeOf)
}

async function answer(graph, order, resumeOf = (_, given) => given) {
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

export const resumed_by_id = (ticket) => converse(ticket, askTwice, (id, given) => ({ [id]: given }))

export const long_question = (ticket) => converse(ticket, () => interrupt('why? '.repeat(1000)))

/** A node that asks one question inside a step, and another one after it. */
function askInTurn(ticket, first, second) {
  const node = async () => note(`${await first('the address')}, ${await second('the wire')}`)
  const graph = new StateGraph(MessagesAnnotation).addNode('form', node).addEdge(START, 'form')
  const pay = durable('refund', () => effect('refund', ticket))
  return answer(graph.compile({ checkpointer: new MemorySaver() }), ticket).finally(pay)
}

const ask = durable('ask', (question) => interrupt(question))

function failOnce(question) {
  const given = interrupt(question)
  if (!settings.alone && current().attempt === 1) throw new Error('once')
  return given
}

export const second_interrupt = (ticket) => askInTurn(ticket, ask, interrupt)

export const second_step = (ticket) => askInTurn(ticket, ask, ask)

export const retried_step = (ticket) =>
  askInTurn(ticket, durable('flaky', failOnce, { retry: { initial: 1 } }), interrupt)
