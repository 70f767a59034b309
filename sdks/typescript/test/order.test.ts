// Timers of the language and answers of models have the same order in a replay, which follows every call here.

import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { EventEmitter, once } from 'node:events'
import { mkdir, writeFile } from 'node:fs/promises'
import { createServer, type IncomingHttpHeaders } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { after, describe, it } from 'node:test'
import { scheduler, setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { instrument, step, Worker } from 'crane-runtime'
import { caught, prepare } from './flows.js'
import { startSpy } from './spy.js'
import { warningsOf, watching } from './warned.js'

instrument()
const gates = new EventEmitter()
const opened = new Set<string>()
const open = (gate: string) => void (opened.add(gate), gates.emit(gate))
const passage = async (gate: string) => void (opened.has(gate) || (await once(gates, gate)))

/** It repeats the prompt, once the gate of that name is open if the prompt begins with "after". */
const paid: string[] = []
const model = createServer(async (request, response) => {
  const { messages, stream } = (await json(request)) as { messages: { content: string }[]; stream?: boolean }
  const { content } = messages[0]!
  paid.push(content)
  if (content.startsWith('after')) await passage(content)
  const choice = { index: 0, [stream ? 'delta' : 'message']: { role: 'assistant', content }, finish_reason: 'stop' }
  const answer = JSON.stringify({ choices: [choice], usage: { prompt_tokens: 1, completion_tokens: 1 } })
  response.setHeader('content-type', stream ? 'text/event-stream' : 'application/json')
  response.end(stream ? `data: ${answer}\n\ndata: [DONE]\n\n` : answer)
})
await once(model.listen(0, '127.0.0.1'), 'listening')
after(() => model.close().closeAllConnections())
const base = `http://127.0.0.1:${(model.address() as AddressInfo).port}/openai`

async function ask(content: string, { stream = false, path = 'v1', ...init }: RequestInit & Asking = {}) {
  const body = JSON.stringify({ model: 'm', stream, messages: [{ role: 'user', content }] })
  await (await fetch(`${base}/${path}/chat/completions`, { method: 'POST', body, ...init })).text()
  return content
}
type Asking = { stream?: boolean; path?: string }

const { serve, start } = prepare()
const config = `[models.m]\nwire = "openai"\nurl = "${base}/v1"\nmodel = "m"`
const { node, client, waitOf } = await serve({ replay: true, config })
const watch = watching(client, start)
const quote = step('quote', (gate: string) => passage(gate).then(() => 'quote'))
const note = step('note', (...texts: unknown[]) => texts.join(' '))
const options = { concurrency: true, timeout: 300_000 }

/** The timer wins in the first attempt. In a replay, the quote is there at once. */
async function race(gate: string, timer: Promise<unknown>) {
  const offer = quote(gate)
  const winner = await Promise.race([offer, timer.then(() => 'timer')])
  open(gate)
  return note(winner, await offer)
}

describe('a timer of the language', options, () => {
  const kept = promisify(setTimeout)
  const timers: Record<string, () => Promise<unknown>> = {
    setTimeout: () => new Promise((resolve) => setTimeout(resolve, 20)),
    'timers/promises': () => sleep(20),
    promisify: () => kept(20),
    scheduler: () => scheduler.wait(20),
    'AbortSignal.timeout': () => once(AbortSignal.timeout(20), 'abort'),
    setInterval: () =>
      new Promise<void>((resolve) => {
        let ticks = 0
        const timer = setInterval(() => ++ticks === 3 && resolve(clearInterval(timer)), 5)
      }),
  }
  for (const [name, timer] of Object.entries(timers)) {
    it(`wins the same race in a replay: ${name}`, async () =>
      assert.deepEqual(await watch(() => race(name, timer())), ['timer quote']))
  }

  it('does so inside a step, and between pauses that race with nothing', async () => {
    const seen = await watch(async (ctx) => {
      await sleep(1)
      const first = await race('outside', sleep(20))
      await sleep(1)
      const inside = async () => [await race('inside', sleep(20)), ctx.attempt > 1 || assert.fail('once more')]
      return [first, await ctx.run('inside', inside, { retry: { initial: 1 } })]
    })
    assert.deepEqual(seen, [['timer quote', ['timer quote', true]]])
  })

  it('keeps its place among other timers, although the steps of a replay take no time', async () => {
    const seen = await watch(async () => {
      // As if a step before the pause had taken its time.
      const [deadline, pause] = opened.has('raced') ? [60_000, 1] : [1, 60_000]
      const stop = new AbortController()
      const winner = await Promise.race([sleep(deadline, 'deadline', stop), sleep(pause, 'pause', stop)])
      stop.abort()
      return step('tell', (text: string) => (open('raced'), text))(winner)
    })
    assert.deepEqual(seen, ['deadline'])
  })

  it('loses the same race, and is cleared as ever', async () => {
    open('at once')
    const seen = await watch(async () => {
      const stop = new AbortController()
      const timer = setTimeout(() => assert.fail('it was cleared'), 1)
      clearTimeout(timer)
      const late = sleep(60_000, 'timer', { signal: stop.signal })
      const winner = await Promise.race([quote('at once'), late])
      stop.abort()
      return note(winner, (await caught(late)).name)
    })
    assert.deepEqual(seen, ['quote AbortError'])
  })

  it('does not keep its function in memory once it is cleared', async () => {
    const full = new Worker({ workflowSlots: 1, log() {} })
    const cleared = full.workflow('cleared', {
      async run(_, ctx) {
        clearTimeout(setTimeout(() => {}, 60_000))
        clearInterval(setInterval(() => {}, 60_000))
        const stop = new AbortController()
        const late = caught(sleep(60_000, 'timer', stop))
        stop.abort()
        await late
        await ctx.signal('never')
      },
    })
    await node.attach(full)
    const handle = await cleared.start()
    for await (const { type } of client.events(handle)) if (type.includes('suspended')) break
    assert.deepEqual(await warningsOf(client, handle), [])
  })

  it('keeps its function in memory beyond the usual time, and a cancelled wait stays cancelled', async () => {
    const handle = await start(async (ctx) => {
      const { name } = await caught(ctx.signal('accepted', { signal: AbortSignal.timeout(5_500) }))
      return note(name, await ctx.ask('Go on?'))
    })
    const question = await waitOf(handle, 'ask')
    await handle.signal('accepted')
    await client.answer(question, question.step, 'yes')
    assert.deepEqual([await handle.result(), await warningsOf(client, handle)], ['TimeoutError yes', []])
  })

  it('holds the run if new code lacks it', async () => {
    let passes = 0
    const handle = await start(async (ctx) => {
      const offer = quote('lacking')
      const winner = await Promise.race([offer, ...(passes++ ? [] : [sleep(20, 'timer')])])
      open('lacking')
      await ctx.sleep(1)
      return ctx.run(winner, () => winner)
    })
    await assert.rejects(handle.result(), /is held: a timer set by .* fired earlier in this run/)
  })

  it('lets new code add a call and a pause before it', async () => {
    let passes = 0
    const seen = await watch(async (ctx) => {
      if (passes++) await ctx.run('audit', () => 1).then(() => ctx.run('check', () => 1))
      if (passes > 1) await sleep(1)
      return race('added', sleep(20))
    })
    assert.deepEqual(seen, ['timer quote'])
  })

  it("is dropped if it is far away or the worker is full, with a warning unless it is a package's", async () => {
    const library = join(node.directory, 'node_modules/library')
    await mkdir(library, { recursive: true })
    await writeFile(join(library, 'index.mjs'), 'export const later = (ms) => setTimeout(() => {}, ms).unref()')
    const { later } = await import(pathToFileURL(join(library, 'index.mjs')).href)
    const full = new Worker({ workflowSlots: 1, log() {} })
    const waiting = full.workflow('waiting', {
      async run(_, ctx) {
        later(60_000)
        setTimeout(() => {}, 60_000).unref()
        setTimeout(() => {}, 7_200_000).unref()
        await ctx.signal('never')
      },
    })
    await node.attach(full)
    const handle = await waiting.start()
    for await (const { type } of client.events(handle)) if (type.includes('suspended')) break
    const warnings = await warningsOf(client, handle)
    assert.equal(warnings.length, 2)
    assert.match(
      warnings[0]!,
      /^local_timer: the timer at \S+order\.test\.js:\d+ may never fire: .* `workflowSlots` were all in use/,
    )
    assert.match(warnings[1]!, /^local_timer: .* more than an hour away/)
  })
})

describe('an answer of a model', options, () => {
  for (const stream of [false, true]) {
    it(`has its place among answers and steps${stream ? ', as a stream' : ''}`, async () => {
      const [a, b, c] = ['a', 'b', 'c'].map((name) => `after ${name} ${stream}`) as [string, string, string]
      open(c)
      const seen = await watch(async () => {
        const order: string[] = []
        const then = (name: string, gate: string) => () => (order.push(name), open(gate))
        await ask(`alone ${stream}`, { stream })
        await Promise.all([
          ask(a, { stream }).then(then('a', '')),
          quote(`step ${stream}`).then(then('step', a)),
          ask(b, { stream }).then(then('b', `step ${stream}`)),
          ask(c, { stream }).then(then('c', b)),
        ])
        return note(await ask(`${order} ${stream}`, { stream }))
      })
      assert.deepEqual(seen, [`c,b,step,a ${stream}`])
      assert.equal(paid.filter((prompt) => prompt.endsWith(` ${stream}`)).length, 5)
    })
  }

  it('does not reach a client that a timer has cut off', async () => {
    const [result] = await watch(async () => {
      const first = await ask('after late', { signal: AbortSignal.timeout(800) }).catch((error: Error) => error.name)
      open('after late')
      return note(first)
    })
    assert.equal(result, 'TimeoutError')
  })
})

it('tells the proxy of equal requests and of the key, and sends only the credentials that it forwards', async () => {
  const sent: [string, IncomingHttpHeaders][] = []
  const server = await startSpy(node, {
    onRequest: ({ url = '', headers }) => void (url.includes('/proxy/') && sent.push([url, headers])),
    answer: (path) =>
      path.endsWith('/proxy')
        ? { providers: [{ wire: 'openai', base_url: `${base}/v1`, forward_headers: ['Api-Key'] }] }
        : undefined,
  })
  const worker = new Worker({ server, proxy: '', token: 'of the worker', log() {} })
  const headers = { 'api-key': 'forwarded', 'x-api-key': 'dropped' }
  const twice = worker.workflow('twice', {
    run: () => Promise.all([1, 2].map(() => ask('equal', { headers, path: 'deployments/m' }))),
  })
  await twice.run()
  const [[path, first], [, second]] = sent.sort(([, a]) => (a['x-crane-after'] ? 1 : -1)) as [
    (typeof sent)[0],
    (typeof sent)[0],
  ]
  assert.match(path, /\/openai\/v1\/chat\/completions$/)
  assert.deepEqual([first['x-crane-after'], second['x-crane-after']], [undefined, first['x-crane-request']])
  assert.deepEqual([first['api-key'], first['x-api-key'], first.authorization], ['forwarded', undefined, undefined])
  assert.equal(first['x-crane-key'], createHash('sha256').update('forwarded').digest('hex').slice(0, 16))
})
