// Parts with two versions of their code. A replayed run gets the second while it is suspended at a `slow` wait.

import { existsSync } from 'node:fs'
import { z } from 'zod'
import { current, happen, step, way } from './kit.js'
import { charge, type Ops, orRejected, pick } from './parts.js'

const isDeployed = ({ run }: { run: string }) => existsSync(`${run}.deployed`)
// The other ways have only the second version.
export const isFirst = (here: { run: string }) => way === 'replayed' && !isDeployed(here)

const sendMail = step('send', (tag) => happen(`${tag} by mail`))
const sendText = step('send', (tag) => happen(`${tag} by text`))
const send = step('send_once', happen)
const look = step('look', () => {}, { pure: true })
const approvedPayout = step('payout', happen, { approve: true })

export const versions: Ops = {
  async twins(here, part) {
    const sent: string[] = []
    for (const one of [sendText, sendMail, sendText].slice(pick(part, [1, 0]))) sent.push(await one(here.tag(part)))
    return sent
  },
  async inserted_twin(here, part) {
    const sent = isFirst(here) ? [] : [await sendText(here.tag(part))]
    sent.push(await sendMail(here.tag(part)))
    await current().approve(`slow yes ${part.id}`)
    return sent
  },
  async harmless_edit(here, part) {
    const [ctx, first, edit] = [current(), isFirst(here), pick(part, ['text', 'added', 'removed', 'sleep', 'none'])]
    if (edit === (first ? 'removed' : 'added')) await look(here.tag(part))
    if (edit === 'sleep') await ctx.sleep(first ? 1 : 2)
    const sent = await send(here.tag(part))
    await ctx.approve(`slow yes ${part.id}${edit === 'text' && first ? '?' : ''}`)
    return [sent, await charge(here.tag(part, 'paid'))]
  },
  /** The newer code asks first and is refused. Then a worker with the older code, which just pays, replays the run. */
  async rollback(here, part) {
    const [ctx, style] = [current(), pick(part, ['approve', 'sleeps first', 'ask', 'call'])]
    const tag = `${here.run} ${part.id} paid`
    if (isDeployed(here)) {
      if (style === 'sleeps first') await ctx.sleep(1)
      return charge(tag)
    }
    if (style === 'call') return approvedPayout(tag, 'slow').catch(orRejected)
    const asked = style === 'ask' ? ctx.ask('slow pay?', z.boolean()) : ctx.approve('slow pay?')
    return asked.then((yes: unknown) => yes && charge(tag), orRejected)
  },
}
