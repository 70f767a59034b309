// A worker whose workflows carry out the programs of sdks/tests/workflows/programs.py.

import { randomBytes, randomUUID } from 'node:crypto'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { type CallFailed, current, Expired, Permanent, step, Transient } from 'crane-runtime'
import { z } from 'zod'
import { isOpen, passage, settings, worker, write } from './world.js'

// Programs are JSON of any shape.
// eslint-disable-next-line @typescript-eslint/no-explicit-any
type Program = any

interface Scope {
  place: string
  last: string
  input: string
  tickets: { next: number }
}

class Declined extends Permanent {}

const { flow } = settings
const lease = settings.lease * 1000
const how = z.object({
  gate: z.string().optional(),
  ms: z.number().optional(),
  receipt: z.boolean().optional(),
  fail: z.string().optional(),
})
const input = z.object({ text: z.string(), how: how.optional() })
type Input = z.infer<typeof input>

async function effect(target: string, { text, how = {} }: Input, runId: string, key: string, signal?: AbortSignal) {
  const receipt = randomBytes(4).toString('hex')
  write(runId, { target, text, key, receipt })
  if (how.fail === 'declined' && !isOpen(runId, 'fixed')) throw new Declined('no money')
  const mark = key.replaceAll('/', '-')
  if (how.fail === 'once' && !existsSync(mark)) {
    writeFileSync(mark, '')
    throw new Transient('not yet')
  }
  if (how.fail === 'output') return 1n
  try {
    if (how.gate) await passage(runId, how.gate, signal)
    if (how.ms) await sleep(how.ms)
  } catch (error) {
    write(runId, { note: 'aborted' })
    throw error
  }
  return how.receipt ? receipt : `${target}:${text}`
}

function declareStep(name: string, options = {}) {
  return step(
    name,
    (input: Input) => effect(name, input, current().runId, current().key, current().abortSignal),
    options,
  )
}

function declareTool(name: string, options = {}) {
  return worker.tool(name, {
    input,
    lease,
    timeout: '300s',
    // The failures of one test must not open the breaker for the next.
    breaker: { failures_in_a_row: 0, minimum_calls: 1_000_000 },
    run: (input, { runId, key, signal }) => effect(name, input, runId, key, signal),
    ...options,
  })
}

const unbook = worker.tool('unbook', {
  input: z.object({ text: z.string(), output: z.string() }),
  lease,
  run: ({ text, output }, { runId, key }) => effect('unbook', { text: `${text} ${output}` }, runId, key),
})
const filler = step('filler', (number: number, size: number) => String(number).padEnd(size).slice(0, size))
const targets = {
  mail: declareStep('mail'),
  post: declareStep('post'),
  charge: declareStep('charge', { idempotent: false }),
  bill: declareStep('bill', { idempotent: false }),
  look: declareStep('look', { pure: true }),
  refund: declareStep('refund', { idempotent: false, approve: true }),
  book: declareTool('book'),
  hire: declareTool('hire'),
  pay: declareTool('pay', { idempotent: false }),
}

function enter(place: string, last: string, input = ''): Scope {
  return { place, last, input, tickets: { next: 0 } }
}

function at(scope: Scope, name: string | number, last = scope.last): Scope {
  return { ...scope, place: `${scope.place}.${name}`, last }
}

function fill(text: string, scope: Scope): string {
  const ctx = current()
  const values: Record<string, () => unknown> = {
    last: () => scope.last,
    place: () => scope.place,
    ticket: () => scope.tickets.next++,
    input: () => scope.input,
    uuid: () => ctx.uuid(),
    now: () => ctx.now().toISOString(),
    random: () => ctx.random(),
    uuid4: randomUUID,
    clock: process.hrtime.bigint,
  }
  return text.replace(/\{(\w+)\}/g, (_, name: string) => String(values[name]!()))
}

function tail(value: unknown, last: string): string {
  if (Array.isArray(value) && value.length) return tail(value.at(-1), last)
  return typeof value === 'string' ? value : last
}

async function run(program: Program, scope: Scope, signal?: AbortSignal): Promise<unknown> {
  if (!Array.isArray(program)) return (await operate(program, scope, signal)) ?? null
  const values: unknown[] = []
  let { last } = scope
  for (const [index, item] of program.entries()) {
    values.push(await run(item, at(scope, index, last)))
    last = tail(values.at(-1), last)
  }
  return values
}

async function operate(node: Program, scope: Scope, signal?: AbortSignal): Promise<unknown> {
  const ctx = current()
  const { undo, if_changed: ifChanged, replay, ...others } = node.options ?? {}
  const options = { ...others, ...(undo && { undo: unbook }), ...(ifChanged && { ifChanged }) }
  switch (node.op) {
    case 'call':
      return targets[node.target as 'mail'].options(options)({ text: fill(node.text, scope), how: node.how })
    case 'tool':
      return ctx.call(node.name as string, node.input)
    case 'llm':
      return ctx.llm('ask', { model: 'm', prompt: node.prompt, ...options })
    case 'agent':
      return ctx.agent('solve', { model: 'm', prompt: node.prompt, tools: [targets.book], ...options })
    case 'plan':
      return ctx.plan(node.name, node.input)
    case 'wait':
      if (node.kind === 'sleep') return ctx.sleep(node.text, { ...options, signal })
      if (node.kind === 'approve') return (await ctx.approve(node.text, { ...options, signal })).approved
      return ctx[node.kind as 'ask' | 'signal'](node.text, z.string(), { ...options, signal })
    case 'value':
      return fill(node.text, scope)
    case 'step': {
      const group = step('group', (place: string, last: string) => run(node.body, enter(place, last)), { replay })
      return group.options(options)(scope.place, scope.last)
    }
    case 'workflow':
      return ctx.call(part, { body: node.body, place: scope.place, last: scope.last }, options)
    case 'gather':
      return Promise.all(node.branches.map((item: Program, index: number) => run(item, at(scope, index))))
    case 'race':
      return race(node, scope)
    case 'loop':
      return run(Array(node.turns).fill(node.body), scope)
    case 'branch': {
      const side = scope.last.charCodeAt(scope.last.length - 1) % 2
      return run(node.branches[side], at(scope, side))
    }
    case 'attempt':
      return attempt(node, scope)
    case 'always':
      try {
        return await run(node.body, at(scope, 'body'))
      } finally {
        await run(node.cleanup, at(scope, 'cleanup'))
      }
    case 'throw':
      throw node.error === 'declined' ? new Declined('by the function') : new RangeError('a bug')
    case 'spawn':
      return void run(node.body, scope).catch(() => {})
    case 'many': {
      const call = (_: unknown, n: number) =>
        filler.options({ retry: { max: `${1000 + n * node.forms}s` } })(n, node.size)
      return (await Promise.all(Array.from({ length: node.count }, call))).join('').length
    }
    case 'note':
      return write(ctx.runId, { note: node.text })
    case 'block':
      return passage(ctx.runId, node.gate)
    default:
      return sleep(node.ms)
  }
}

async function race(node: Program, scope: Scope): Promise<unknown> {
  const branches: Program[] = node.branches
  const losers = new AbortController()
  const lanes = branches.map((item, index) => run(item, at(scope, index), losers.signal))
  const winner = await Promise.race(lanes.map((lane, index) => lane.then(() => index)))
  losers.abort()
  const then = await run(node.then, at(scope, 'then', String(winner)))
  const values: unknown[] = []
  for (const [index, lane] of lanes.entries()) values.push(index !== winner && branches[index].kind ? null : await lane)
  return [winner, then, values]
}

async function attempt(node: Program, scope: Scope): Promise<unknown> {
  try {
    return await run(node.body, at(scope, 'body'))
  } catch (error) {
    const { name, kind = null } = error as CallFailed
    const type = error instanceof Expired ? 'Expired' : name
    const caught = error instanceof Declined ? { caught: 'Declined' } : { caught: type, kind }
    const handled = await run(node.handler, at(scope, 'handler'))
    return { ...caught, then: handled }
  }
}

const part = worker.workflow(`${flow}_part`, {
  input: z.object({ body: z.array(z.unknown()), place: z.string(), last: z.string() }),
  lease,
  run: ({ body, place, last }) => run(body, enter(place, last)),
})

const program = {
  input: z.object({ code: z.string(), text: z.string().default('') }),
  run({ code, text }: { code: string; text: string }) {
    const body = JSON.parse(readFileSync(`${code}.json`, 'utf8'))
    write(current().runId, { note: 'attempt' })
    return run(body, enter('p', 'start', text))
  },
}

worker.workflow(flow, { ...program, lease })
worker.workflow(`${flow}_strict`, { ...program, lease, strict: true })
worker.workflow(`${flow}_limited`, { ...program, budget: { tool_calls: 1 }, concurrency: { key: '${input.text}' } })
worker.workflow(`${flow}_hurried`, { ...program, timeout: '100ms' })
if (settings.threads) {
  worker.workflow(`${flow}_turn`, {
    ...program,
    lease,
    thread: { key: '${input.text}' },
    async run(input, ctx) {
      async function take() {
        const losers = new AbortController()
        const { signal } = losers
        const early = await Promise.race([
          ctx.inbox({ within: '40ms', limit: 1, signal }),
          ctx.sleep('30ms', { signal }),
        ])
        losers.abort()
        return early ?? (await ctx.inbox({ limit: 1 }))
      }
      const [result, taken] = await Promise.all([program.run(input), take()])
      const messages: Program[] = [...ctx.interrupted.map((one) => one.input), input, ...taken]
      ctx.setState([...ctx.state<string[]>([]), ...messages.map((message) => message.code)])
      return result
    },
  })
}
if (settings.schedule) {
  worker.workflow(`${flow}_scheduled`, { schedule: settings.schedule, run: () => targets.mail({ text: 'tick' }) })
}
await worker.run()
