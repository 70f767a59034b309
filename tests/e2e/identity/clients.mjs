// The programs of test_clients.py that use the TypeScript SDK. The first argument names one.

import { Client, serve, step, workflow } from 'crane-runtime'
import { z } from 'zod'

const programs = {
  async worker() {
    const double = step('double', async (number) => 2 * number)
    const input = z.object({ number: z.number() })
    workflow('in_typescript', { input, run: async ({ number }) => double(await double(number)) })
    await serve()
  },

  async follower(run, seconds) {
    const client = new Client({ retryForMs: 1000 * Number(seconds) })
    for await (const event of client.events(run)) console.log(`"seq":${event.seq}`)
  },

  async customer() {
    const client = new Client()
    const file = await client.upload(Buffer.from('invoice'), { name: 'invoice.txt' })
    const run = await client.submit({ planName: 'pay', input: { file }, key: 'typescript' })
    for await (const event of client.events(run)) if (event.type === 'step_waiting') break
    const isListed = (await client.list()).some(({ run_id }) => run_id === run.run_id)
    await client.approve(
      (await client.waits({ kind: 'approval' })).find(({ run_id }) => run_id === run.run_id),
      'ok',
    )
    await client.signal(run, 'paid')
    const { status } = await client.wait(run)
    const content = (await Array.fromAsync(client.download(file))).join('')

    const input = z.object({ topic: z.string(), text: z.string() })
    const chat = workflow('chat', { input, thread: { key: '${input.topic}' }, run: async () => 'not served here' })
    const reply = await (await chat.start({ topic: 'typescript', text: 'Hello' })).result()
    const { state } = await client.thread('chat', 'typescript').get()
    const { url, token } = await chat.chatPass({ input: { topic: 'typescript' } })
    const page = await fetch(`${url}/chat/messages`, { headers: { authorization: `Bearer ${token}` } })
    const isShown = (await page.text()).includes('Hello')
    const refused = await client.tenants().catch((error) => error.status)
    console.log(JSON.stringify({ isListed, status, content, reply, state, isShown, refused }))
  },
}

await programs[process.argv[2]](...process.argv.slice(3))
