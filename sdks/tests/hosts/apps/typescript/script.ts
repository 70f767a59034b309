// Uses what differs between runtimes: timers, rejections, streams, aborts, files, and a worker that starts twice.
import { appendFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { Client, client, File, Permanent, running, step, workflow } from 'crane-runtime'

const note = step('note', (text: string) => appendFileSync('effects.txt', `${text}\n`))
const slow = step('slow', () => pause(300, 'step'))
const refuse = step('refuse', () => Promise.reject(new Permanent('refused')))

const tour = workflow('tour', {
  async run(_, ctx) {
    const failing = (async () => await refuse())()
    const first = await Promise.race([slow(), new Promise((resolve) => setTimeout(resolve, 1, 'timer'))])
    const file = await File.fromBytes(Buffer.from('content'), 'a.txt')
    await note('toured')
    await ctx.sleep(10)
    return [first, await ctx.run('read', async () => String(await file.read())), await failing.catch(String)]
  },
})

console.log(JSON.stringify(await tour.run()))
const worker = await running()
const handle = await tour.start()
for await (const { type } of (await client()).events(handle.runId)) if (type === 'run_completed') console.log(type)
await worker.stop()
const large = await File.fromBytes(Buffer.alloc(3_000_000), 'large.bin')
console.log('read', (await large.read()).length)

const stop = new AbortController()
const silent = createServer((socket) => socket.unref().once('data', () => stop.abort()))
await new Promise<void>((resolve) => silent.listen(0, '127.0.0.1', resolve))
const stranger = new Client({ server: `http://127.0.0.1:${(silent.address() as AddressInfo).port}` })
const events = stranger.events(handle.runId, { signal: stop.signal })
await events.next().catch(({ name }: Error) => console.log(name))
silent.close()
process.on('exit', () => console.log('exiting'))
