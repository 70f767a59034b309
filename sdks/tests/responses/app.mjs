// The twin of app.py.

import { createInterface } from 'node:readline'
import { Client, CraneError, current, File, instrument, serve, step, tool, workflow } from 'crane-runtime'
import { z } from 'zod'

const [lease, input] = ['300s', z.object({ text: z.string() })]

function charge(n) {
  console.log(`paid ${n}`)
  current().text('paying')
  return n
}
const pay = step('pay', charge, { idempotent: false })

const copy = tool('copy', {
  idempotent: false,
  timeout: '300s',
  lease,
  input,
  run: async ({ text }) => String(await (await File.fromBytes(Buffer.from(text), 'text')).read()),
})

const other = workflow('other', { lease, run: (_, ctx) => ctx.signal('go') })

workflow('everything', {
  lease,
  input,
  async run({ text }) {
    const started = await other.start()
    await started.signal('go', 'went')
    const paid = [await pay(0), await pay(1), await pay(2)]
    const body = JSON.stringify({ model: 'm', messages: [{ role: 'user', content: '?' }] })
    const said = (await (await fetch(process.env.MODEL, { method: 'POST', body })).json()).choices[0].message.content
    return [paid, (await copy({ text })) === text, await copy({ text: 'small' }), said, await started.result()]
  },
})

async function errorOf(use) {
  try {
    const got = await use()
    if (got[Symbol.asyncIterator]) for await (const piece of got) void piece
    return null
  } catch (error) {
    return `${error instanceof CraneError ? 'crane' : error.name}: ${error.message}`
  }
}

async function errors(run, file) {
  const client = new Client({ retryForMs: 0 })
  return {
    get: await errorOf(() => client.get(run)),
    list: await errorOf(() => client.list()),
    submit: await errorOf(() => client.submit({ steps: [{ id: 'a', tool: 'echo' }] })),
    plan: await errorOf(() => client.plan('calculate 1 + 1')),
    events: await errorOf(() => client.events(run)),
    upload: await errorOf(() => client.upload(Buffer.from('content'), { name: 'a' })),
    download: await errorOf(() => client.download(file)),
  }
}

if (process.argv[2] === 'worker') {
  instrument()
  await serve()
} else {
  for await (const line of createInterface(process.stdin))
    console.log(JSON.stringify(await errors(...JSON.parse(line))))
}
