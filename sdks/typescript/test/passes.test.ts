// Chat passes from workflows and clients. The tests use each pass as a page would, to see what it has fixed.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import { after, it } from 'node:test'
import { type ChatPass, type ChatPassOptions, Client, step, Worker } from 'crane-runtime'
import { server } from 'crane-runtime/testing'
import { z } from 'zod'

const worker = new Worker({ log() {} })
const input = z.object({ chat: z.string(), text: z.string(), plan: z.string().default('free') })
const look = worker.tool('look', { input: z.object({}), run: () => 'found' })
const refund = step('pay_back', (cents: number) => `refunded ${cents}`, { approve: true })
const draft = step('draft', () => 'a draft').options({ name: 'first' })
const desk = worker.workflow('desk', {
  input,
  thread: { key: '${input.chat}', confirm: [refund] },
  async run({ text, plan }) {
    if (text === 'work') {
      await look({})
      await draft()
      await refund(5)
    }
    return `${plan}: ${text}`
  },
})
const invite = step('invite', (chat: string): Promise<ChatPass> => desk.chatPass({ input: { chat } }))
const host = worker.workflow('host', {
  input: z.object({ chat: z.string(), inStep: z.boolean() }),
  run: ({ chat, inStep }) => (inStep ? invite(chat) : invite.function(chat)),
})
const node = await server({ workers: [worker], config: 'tenants = { label = "customer" }' })
const client = node.client()
after(() => node.close())

/** Sends a message. When its answer is at rest, returns the type of each part, with its text or state. */
async function say({ url, token }: ChatPass, text: string, trigger?: string): Promise<string[]> {
  const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' }
  const body = JSON.stringify({ messages: [{ id: text, role: 'user', parts: [{ type: 'text', text }] }], trigger })
  const response = await fetch(`${url}/chat/ai-sdk`, { method: 'POST', headers, body })
  await response.text()
  if (!response.ok) return [`refused ${response.status}`]
  const messages = (await (await fetch(`${url}/chat/messages`, { headers })).json()) as {
    parts: Record<string, string>[]
  }[]
  const parts = messages.at(-1)!.parts.filter(({ type }) => type !== 'step-start')
  return parts.map((part) => `${part.type} ${part.text ?? part.state}`)
}

const WAYS = {
  workflow: (options: ChatPassOptions<z.input<typeof input>>) => desk.chatPass(options),
  client: (options: ChatPassOptions) => client.chatPass('desk', options),
}

for (const [chat, make] of Object.entries(WAYS)) {
  it(`fixes the input, the labels and what the page may do, by a ${chat}`, async () => {
    const fixed = { input: { chat, plan: 'gold' }, labels: { customer: 'acme' } }
    const plain = await make(fixed)
    assert.deepEqual(Object.keys(plain).sort(), ['expires_at', 'token', 'url'])
    assert.deepEqual(await say(plain, 'hi'), ['text gold: hi'])
    assert.deepEqual(await say(plain, 'hi', 'regenerate-message'), ['refused 403'])

    const shown = { steps: [draft], tools: [look], confirm: [refund] }
    const wide = await make({ ...fixed, ...shown, ttl: 7_200_000, regenerate: true })
    assert.ok(Date.parse(wide.expires_at) - Date.parse(plain.expires_at) > 3_600_000)
    assert.deepEqual(await say(wide, 'hi', 'regenerate-message'), ['text gold: hi'])
    const parts = ['tool-look output-available', 'text a draft', 'tool-pay_back approval-requested']
    assert.deepEqual(await say(wide, 'work'), parts)
    assert.notDeepEqual(await desk.thread(chat, { tenant: 'acme' }).turns(), [])
    assert.deepEqual(await desk.thread(chat).turns(), [])
  })
}

it('takes the labels of options, and no other option', async () => {
  const flow = desk.options({ labels: { customer: 'acme', source: 'options' } })
  await say(await flow.chatPass({ input: { chat: 'labeled' }, labels: { source: 'page' } }), 'hi')
  const [turn] = await desk.thread('labeled', { tenant: 'acme' }).turns()
  assert.deepEqual((await client.get(turn!)).labels, { customer: 'acme', source: 'page' })
  await assert.rejects(desk.options({ budget: { usd: 1 } }).chatPass(), /"budget" is not an option of a chat pass/)
})

it("is made in a step for its tenant, and not in a workflow's own code", async () => {
  const flow = host.options({ labels: { customer: 'acme' } })
  await say((await flow.run({ chat: 'invited', inStep: true })) as ChatPass, 'hi')
  const turns = await desk.thread('invited', { tenant: 'acme' }).turns()
  assert.deepEqual(
    turns.map(({ result }) => result),
    ['free: hi'],
  )
  await assert.rejects(flow.run({ chat: 'invited', inStep: false }), /own code cannot make a chat pass.*in a step/)
})

it('refuses mistakes', async () => {
  const plain = async () => {}
  await assert.rejects(desk.chatPass({ tools: [plain] }), /invalid entry .*plain.* in tools of a chat pass; use a step/)
  const settings = { input, thread: { key: 'a', confirm: [plain] }, run() {} }
  assert.throws(() => worker.workflow('other', settings), /invalid entry .* in confirm of workflow "other"/)
  await assert.rejects(desk.chatPass({ tool: [] } as never), /unknown option "tool" of a chat pass/)
  await assert.rejects(client.chatPass({ workflow: 'desk' } as never), /use a workflow's name and options/)
  await assert.rejects(desk.chatPass({ input: { chat: 'c' }, confirm: ['look'] }), { status: 422, message: /look/ })
  // @ts-expect-error: the page sends the text
  await assert.rejects(desk.chatPass({ input: { chat: 'c', text: 'hi' } }), { status: 422, message: /text/ })
})

it('declares an unknown workflow, and replaces none', async () => {
  const make = (confirm: string[]) =>
    new Worker({ server: node.url, proxy: '' })
      .workflow('fresh', { input, thread: { key: '${input.chat}', confirm }, run() {} })
      .chatPass({ input: { chat: 'c' }, confirm })
  assert.ok((await make(['a'])).token)
  await assert.rejects(make(['b']), { status: 422 })
})

it('names an older node', async (t) => {
  const refusal = { error_type: 'not_found', detail: 'there is no /api/v1/passes', details: { path: '/api/v1/passes' } }
  const older = createServer((_, response) =>
    response.writeHead(404, { connection: 'close' }).end(JSON.stringify(refusal)),
  )
  await once(older.listen(0, '127.0.0.1'), 'listening')
  t.after(() => older.close())
  const url = `http://127.0.0.1:${(older.address() as AddressInfo).port}`
  await assert.rejects(new Client({ server: url, proxy: '' }).chatPass('desk'), /too old for chat passes; upgrade it/)
})

it('sends a new option only if it is set, and names a node that lacks it', async (t) => {
  const none = { unstreamed: false, sources: false, reasoning: false }
  const older = createServer(async (request, response) => {
    const unknown = Object.keys((await json(request)) as object).find((name) => name in none)
    const refusal = { error_type: 'invalid', detail: `unknown field \`${unknown}\`, expected one of \`workflow\`` }
    response.writeHead(unknown ? 422 : 200, { connection: 'close' }).end(JSON.stringify(unknown ? refusal : {}))
  })
  await once(older.listen(0, '127.0.0.1'), 'listening')
  t.after(() => older.close())
  const old = new Client({ server: `http://127.0.0.1:${(older.address() as AddressInfo).port}`, proxy: '' })
  await old.chatPass('desk', none)
  for (const option of Object.keys(none)) {
    await assert.rejects(old.chatPass('desk', { ...none, [option]: true }), new RegExp(`too old for ${option}`))
    assert.ok((await desk.chatPass({ input: { chat: 'c' }, [option]: true })).token)
  }
})
