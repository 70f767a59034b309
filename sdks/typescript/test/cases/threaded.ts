// A worker whose workflows have threads: the twin of sdks/tests/workflows/apps/threaded.py.

import { current, type Flow, type InboxOptions, Permanent, step } from 'crane-runtime'
import { z } from 'zod'
import { isOpen, passage, worker, write } from './world.js'

const thread = { key: '${input.chat}' }
const named = z.object({ chat: z.string() })
const input = named.extend({ text: z.string(), do: z.array(z.string().or(z.looseObject({}))).default([]) })
type Message = z.output<typeof input>

const takeBack = worker.tool('take_back', {
  input: z.object({}),
  run: (_, { runId }) => write(runId, { note: 'taken back' }),
})
const look = worker.tool('look', {
  input: z.object({ text: z.string() }),
  async run(_, { runId, signal }) {
    write(runId, { note: 'looking' })
    await passage(runId, 'look', signal)
    return 'seen'
  },
})
const refund = step('refund', ({ cents }: { cents: number }) => {
  write(current().runId, { note: 'refunded' })
  return `${cents} cents`
})
const wire = step<[{ cents: number }], Promise<void>>(
  'wire',
  async () => {
    write(current().runId, { note: 'wiring' })
    await passage(current().runId, 'wire')
  },
  { idempotent: false },
)
const texts = (messages: Message[]) => messages.map(({ text }) => text)
const take = step('take', async (options: InboxOptions) => texts(await current<Message>().inbox(options)))

/** Returns the texts of the messages that it has taken. */
async function act(ctx: Flow<Message>, word: string | InboxOptions): Promise<string[]> {
  if (typeof word !== 'string') return texts(await ctx.inbox(word))
  if (word === 'inbox' && !isOpen(ctx.runId, 'deployed')) return texts(await ctx.inbox())
  if (word === 'nested') return take({ within: '30ms' })
  if (word === 'race') return texts((await ctx.race([ctx.inbox({ within: '30ms' }), ctx.sleep('30ms')])) ?? [])
  if (word === 'go') await ctx.signal('go')
  if (word === 'approve') await ctx.approve('Really?')
  if (word === 'sleep') await ctx.sleep('30ms')
  if (word === 'refund') await refund({ cents: 5 })
  if (word === 'undoable') await refund.options({ undo: takeBack })({ cents: 7 })
  if (word === 'wire') await wire({ cents: 9 })
  if (word === 'fail' && !isOpen(ctx.runId, 'mended')) throw new Permanent('on purpose')
  return []
}

async function run({ text, do: words }: Message, ctx: Flow<Message>) {
  const before = ctx.state<unknown[]>([])
  const added = [...ctx.interrupted.map(({ input }) => input.text), text]
  // It counts only if the turn completes.
  ctx.setState([...before, ...added])
  for (const word of words) added.push(...(await act(ctx, word)))
  ctx.setState([...before, ...added])
  return { before, added, interrupted: ctx.interrupted }
}

const talk = worker.workflow('chat', { input, run, thread })
worker.workflow('chat_handler', { input, run, thread: { ...thread, name: 'chat' } })
worker.workflow('chat_refusing', { input, run, thread: { ...thread, overflow: 'refuse' } })
worker.workflow('chat_cancelling', { input, run, thread: { ...thread, overflow: 'cancel_running' } })
worker.workflow('chat_brief', { input, run, thread: { ...thread, keep: '1s' } })
worker.workflow('chat_hooked', { input, run, thread, hook: { verify: { hmac: 'x-signature' }, secrets: ['HOOK'] } })

worker.workflow('chat_daily', {
  input: z.object({ chat: z.string().default('daily') }),
  thread,
  schedule: { cron: '0 0 29 2 *' },
  run(_, ctx) {
    ctx.setState(ctx.state(0) + 1)
    return ctx.state()
  },
})

worker.workflow('chat_value', {
  input: named.extend({ value: z.unknown(), times: z.int().default(0) }),
  thread,
  run: ({ value, times }, ctx) => ctx.setState(times ? String(value).repeat(times) : value),
})

worker.workflow('chat_agent', {
  input: named.extend({ text: z.string(), looks: z.boolean().default(false) }),
  thread,
  run: ({ text, looks }, ctx) =>
    ctx.agent('reply', { prompt: text, tools: looks ? [look] : [], steer: true, continue: ctx.thread }),
})

const countInterrupted = step('count_interrupted', () => current().interrupted.length)

worker.workflow('chat_desk', {
  input,
  thread,
  async run({ text, do: words }, ctx) {
    const asked = { prompt: text.toUpperCase(), continue: ctx.thread }
    for (const word of words) {
      if (word === 'reply') await ctx.agent(word, asked)
      else if (word === 'look') await ctx.agent(word, { ...asked, tools: [look] })
      else if (word === 'book') await ctx.agent(word, { ...asked, tools: [look], undo: takeBack })
      else if (word === 'aside') await ctx.agent(word, { prompt: 'internal', tools: [look] })
      else if (word === 'read') await countInterrupted()
      else if (word === 'reset') ctx.setState([])
      else await act(ctx, word)
    }
  },
})

worker.workflow('chat_once', { input: named, thread, run: () => refund({ cents: 1 }) })
worker.workflow('chat_none', { input: named, run: () => refund({ cents: 1 }) })

// Calls by name leave it to the node to refuse them.
worker.workflow('chat_user', {
  input: named.extend({ how: z.string() }),
  async run({ chat, how }, ctx) {
    const message = { chat, text: 'from a workflow' }
    if (how === 'call' || how === 'child') return ctx.workflow('chat', message, { child: how === 'child' })
    if (how === 'tool') return ctx.agent('reply', { prompt: 'hello', tools: ['chat'] })
    await talk.start({ ...message, do: ['go'] })
    await ctx.signal('started')
    const own = talk.thread(chat)
    const seen = [(await own.get()).state, (await own.turns()).length, await own.stop()]
    await ctx.signal('go')
    return seen
  },
})

await worker.run()
