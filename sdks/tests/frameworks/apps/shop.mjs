// The twin of shop.py.

import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { Permanent, step } from 'crane-runtime'

export const settings = JSON.parse(process.argv[2])

async function tell(path, body) {
  return (await fetch(process.env.PROVIDER + path, { method: 'POST', body: JSON.stringify(body) })).json()
}

/** Waits if the test wants to crash something here. */
export const reach = (ticket, name, data) => tell('/point', { ticket, name, data })

export function instructions() {
  return `You work at a support desk. It is ${new Date(Date.now()).toISOString()}.${edit()}`
}

export const edit = () => settings.edit ?? ''

export const aboutRefund = `Pays an order back.${settings.describe ?? ''}`

export const question = (ticket) => `This is ${ticket}. My teapot is broken, and my cup is late. Please refund.`

const pointOf = (tool, subject) => (tool === 'get_order' ? `${tool} ${subject.split('/')[1]}` : tool)

/** Does the work of a tool, and returns the bank's receipt. */
export async function effect(tool, subject) {
  await reach(subject, `${pointOf(tool, subject)}: begun`)
  const receipt = await tell('/bank', { ticket: subject, tool })
  await sleep(Math.random() * 20)
  await reach(subject, `${pointOf(tool, subject)}: done`)
  return receipt
}

/** Makes a step, with points before it is called and after it has returned. */
function watched(tool, body, options) {
  const made = step(tool, body, options)
  return async (input, context) => {
    const subject = input.order ?? input.item
    await reach(subject, `${pointOf(tool, subject)}: called`)
    try {
      return await (settings.plain?.includes(tool) ? body : made)(input, context)
    } finally {
      await reach(subject, `${pointOf(tool, subject)}: returned`)
    }
  }
}

export const getOrder = watched('get_order', async ({ order }) => {
  await effect('get_order', order)
  return { state: 'ORDER-FOUND', readId: randomUUID() }
})

export const checkStock = watched('check_stock', async ({ item }) => {
  await effect('check_stock', item)
  throw new Permanent(`WAREHOUSE-DOWN, request ${randomUUID()}`)
})

export const refund = watched('refund', ({ order }) => effect('refund', order), {
  idempotent: false,
  approve: Boolean(settings.approve),
})
