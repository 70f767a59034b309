// Parts about time: races of calls, models, waits and the timers of Node.

import { setTimeout as sleep } from 'node:timers/promises'
import { z } from 'zod'
import { type Any, askModel, current, effect, gate, happen, post, step, tool } from './kit.js'
import { type Here, type Ops, pick, settle, show } from './parts.js'

const NEVER_MS = 1_800_000
const LATE = Symbol()

const behind = (after: string, ms: number) => (after ? gate(after).passage : sleep(ms))
const quote = step('quote', (_, after, ms) => behind(after, ms).then(() => 'quote'), { pure: true })
const fetchOffer = tool('fetch', ({ after, ms }) => behind(after, ms).then(() => 'fetched'))
const release = step('release', async (tag, name, isModel) => {
  happen(tag)
  gate(name).open()
  if (isModel) await post('/open', { text: name })
})

/** One side of a race. It ends behind the gate `after`, if there is one. */
async function enter(here: Here, part: Any, kind: string, at: number, after: string, ms: number, signal?: AbortSignal) {
  const [tag, ctx] = [here.tag(part, at), current()]
  switch (kind) {
    case 'step':
      return quote(tag, after, ms)
    case 'tool':
      return fetchOffer({ tag, after, ms })
    case 'model':
      return askModel(after ? `${tag} ${after.split(' ')[1]}!` : tag, pick(part, [false, true], 10))
    case 'equal':
      return askModel(here.tag(part))
    case 'timer':
      return pick(part, [true, false], 1000) ? sleep(ms) : new Promise((done) => setTimeout(done, ms))
    case 'sleep':
      return ctx.sleep(after ? NEVER_MS : ms + 1, { signal })
    case 'signal':
      return ctx.signal(after ? `never${part.id}` : part.id, z.string(), { signal })
    default:
      return (await ctx.approve(`${after ? 'never' : 'yes'} ${part.id}`, { signal })).approved
  }
}

async function within(style: string, rival: Promise<unknown>, ms: number): Promise<unknown> {
  if (style === 'sleep') {
    const timer = new AbortController()
    return Promise.race([rival, sleep(ms, LATE, { signal: timer.signal })]).finally(() => timer.abort())
  }
  let handle: NodeJS.Timeout | undefined
  const late = new Promise((done) => {
    // Nothing can clear the timer of a signal, and so it would keep the function in memory.
    if (style === 'signal' && ms < NEVER_MS) AbortSignal.timeout(ms).onabort = () => done(LATE)
    else handle = setTimeout(done, ms, LATE)
  })
  return Promise.race([rival, late]).finally(() => clearTimeout(handle))
}

export const timing: Ops = {
  async race(here, part) {
    const { entrants, order, ms } = part
    const ended: unknown[] = []
    const gateOf = (at: number) => (order && at !== order[0] ? `${here.run} ${part.id}.${at}` : '')
    async function note(end: unknown[]): Promise<void> {
      const next = order?.[ended.length + 1]
      ended.push(end)
      if (next !== undefined) await release(here.tag(part, show(end)), gateOf(next), entrants[next] === 'model')
      else if (!order && ended.length === 1 && pick(part, [true, false], 100)) await settle(here, part, end)
    }
    const run = async (kind: string, at: number) => [at, await enter(here, part, kind, at, gateOf(at), ms[at])]
    const open = new Map<number, Promise<Any[]>>(entrants.map(run).entries())
    if (pick(part, [true, false])) await Promise.all([...open.values()].map((end) => end.then(note)))
    else {
      while (open.size) {
        const end = await Promise.race(open.values())
        open.delete(end[0])
        await note(end)
      }
    }
    return order ? ended : settle(here, part, ended)
  },
  /** A timeout, whose rival can only end after the fallback if it `fires`, and long before it otherwise. */
  async limit(here, part) {
    const [after, waits] = [part.fires ? `${here.run} ${part.id}` : '', new AbortController()]
    const rival = enter(here, part, part.rival, 0, after, 2, waits.signal)
    const answer = await within(pick(part, ['callback', 'sleep', 'signal']), rival, after ? 20 : NEVER_MS)
    if (answer !== LATE) return effect(here.tag(part, `bought ${answer ?? null}`))
    waits.abort()
    await release(here.tag(part, 'fell back'), after, part.rival === 'model')
    return [
      'late',
      part.rival === 'model' || (/step|tool/.test(part.rival) && pick(part, [1, 0], 100)) ? await rival : 0,
    ]
  },
  pause: (_, part) => sleep(pick(part, [0, 1, 10, 30])),
  async poll(here, part) {
    let [answer, turns]: [unknown, number] = [undefined, 0]
    const asked = enter(here, part, pick(part, ['step', 'tool', 'model']), 0, '', 10).then((one) => (answer = one))
    const ticker = pick(part, [true, false], 10) ? setInterval(() => turns++, 20) : undefined
    while (!ticker && !answer) await sleep(20, turns++)
    await asked.finally(() => clearInterval(ticker))
    return [answer, await settle(here, part, turns)]
  },
  far_timer: async (_, { id }) => !!(await within('callback', current().approve(`slow yes ${id}`), 7_200_000)),
}
