// Runs a body as a turn of a thread. The version v2 has added the field `bonus` to the state.

import { z } from 'zod'
import { type Any, code, worker, write } from './kit.js'
import { Here, perform } from './parts.js'

const isNew = code.version === 'v2'
const fields = {
  visits: z.array(z.object({ name: z.string(), day: z.coerce.date() })),
  ...(isNew && { bonus: z.boolean().default(false) }),
}

class Account {
  visits = []
}

const STATES: Record<string, [unknown, z.ZodType]> = {
  flat: [new Account(), z.object(fields).transform((read) => Object.assign(new Account(), read))],
  loose: [{ visits: [] }, z.looseObject(fields)],
  nested: [{ accounts: [{ visits: [] }] }, z.object({ accounts: z.array(z.object(fields)) })],
}

worker!.workflow('deployed_turn', {
  input: z.looseObject({ key: z.string(), layout: z.literal(isNew ? [2] : [1, 2]) }),
  thread: { key: '${input.key}' },
  lease: '300s',
  async run({ run, body, state }: Any, ctx) {
    write(run, { note: 'attempt', ...code })
    const whole: Any = ctx.state(...STATES[state]!)
    const account = whole.accounts?.[0] ?? whole
    const visits = account.visits.reduce((sum: number, { day }: Any) => sum + day.getUTCDate(), 0)
    account.visits.push({ name: run, day: new Date('2027-01-01') })
    const results = await perform(new Here(run), body)
    const paysBonus = isNew && !account.bonus
    if (paysBonus) account.bonus = true
    ctx.setState(whole)
    return [...results, { visits, pays_bonus: paysBonus }]
  },
})
