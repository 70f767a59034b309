// The client with tenants, caps, subscriptions, hooks, follow links and erasing, and with nodes that lack them.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { after, it, type TestContext } from 'node:test'
import { agentStep, Client, File, step, Worker } from 'crane-runtime'
import { server } from 'crane-runtime/testing'
import { z } from 'zod'

const steps = [{ id: 'a', tool: 'echo', input: { text: 'hi' } }]
const config = `
  tenants = { label = "customer" }
  tools.http.allow = ["127.0.0.1"]
  secrets.SHOP = { file = "crane.toml", hooks = ["order"] }`

const worker = new Worker({ log() {} })
const read = worker.workflow('read', {
  input: z.object({ letter: File.schema }),
  run: async ({ letter }) => String(await letter.read()),
})
const node = await server({ workers: [worker], config })
const client = node.client()
after(() => node.close())

/** Starts a server that gives these responses. Returns its address, and the paths of its requests. */
async function serve(t: TestContext, ...responses: [number, object][]): Promise<{ url: string; paths: string[] }> {
  const paths: string[] = []
  const fake = createServer((request, response) => {
    const [status, body] = responses[paths.push(request.url!) - 1]!
    response.writeHead(status, { connection: 'close' }).end(JSON.stringify(body))
  })
  await once(fake.listen(0, '127.0.0.1'), 'listening')
  t.after(() => fake.close())
  return { url: `http://127.0.0.1:${(fake.address() as AddressInfo).port}`, paths }
}

it('asks for no total until a node refuses that', async (t) => {
  const refusal = (parameter: string): [number, object] => [
    400,
    { error_type: 'bad_request', detail: 'unknown parameter', details: { parameter } },
  ]
  const { url, paths } = await serve(t, [200, []], refusal('limit'), refusal('total'), [200, []], [200, []])
  const older = new Client({ server: url })
  await older.list()
  await assert.rejects(older.list({ limit: 1000 }), { status: 400 })
  assert.deepEqual([await older.list(), await older.list()], [[], []])
  const skipped = paths.map((path) => path.endsWith('&total=false'))
  assert.deepEqual(skipped, [true, true, true, false, false])
})

it('gives runs a priority', async () => {
  await client.putPlan('echo', { steps })
  const run = await client.submit({ steps, priority: 'high', wait: '60s' })
  const others = [await client.fork(run, { priority: 'low' }), await client.runPlan('echo', { priority: 'low' })]
  assert.deepEqual([run.priority, ...others.map(({ priority }) => priority)], ['high', 'low', 'low'])
})

it('keeps a file for its tenant, and follows the run', async () => {
  const ofAcme = read.options({ labels: { customer: 'acme' }, priority: 'low' })
  const letter = await File.fromBytes(Buffer.from('Dear Acme'), 'letter.txt', { tenant: 'acme' })
  const handle = await ofAcme.start({ letter })
  assert.deepEqual([await handle.result(), (await handle.get()).priority], ['Dear Acme', 'low'])
  const foreign = await client.upload(Buffer.from('Dear Globex'), { name: 'a.txt', tenant: 'globex' })
  await assert.rejects(ofAcme.run({ letter: foreign }), /404/)

  const link = await handle.followLink({ ttl: 60_000 })
  assert.ok(link.expires_at < (await client.followLink(handle, { ttl: '2h', answer: true })).expires_at)
  assert.match(await (await fetch(link.url)).text(), /Dear Acme/)
})

it('weighs and erases tenants', async () => {
  const name = 'a/b & c'
  const labels = { customer: name }
  assert.equal((await client.putTenant(name, { weight: 3 })).weight, 3)
  assert.equal((await client.tenant(name)).weight, 3)
  assert.ok((await client.tenants({ sort: 'cost', limit: 50 })).some((tenant) => tenant.name === name))
  const submit = (key: string) => client.submit({ steps, labels, key, wait: '60s' })
  const [first, second] = [await submit('1'), await submit('2')]
  const listed = async () => (await client.list({ labels })).map((run) => run.run_id)
  await client.wait(await client.erase(first))
  assert.deepEqual(await listed(), [second.run_id])
  await assert.rejects(submit('1'), { status: 410 })
  await client.wait(await client.eraseTenant(name))
  assert.deepEqual(await listed(), [])
})

it('stores and removes caps', async () => {
  const cap = await client.putCap('smart', { on: 'model:*', per: 'tenant', tokens: '900/1m', tokenBurst: 70 })
  assert.deepEqual([cap.on, cap.per, cap.tokens, cap.token_burst], [['model:*'], 'tenant', '900/1m', 70])
  assert.deepEqual([(await client.caps())[0]?.name, (await client.cap('smart')).name], ['smart', 'smart'])
  await client.deleteCap('smart')
  assert.deepEqual(await client.caps(), [])
})

it('manages a subscription', async (t) => {
  const { url, paths } = await serve(t, [200, {}])
  const { secret, events } = await client.putSubscription('ops', { url: `${url}/in`, events: 'wait.opened' })
  assert.deepEqual([secret?.slice(0, 6), events], ['whsec_', ['wait.opened']])
  assert.notEqual((await client.rotateSubscription('ops')).secret ?? secret, secret)
  assert.deepEqual(await client.subscriptions(), [await client.subscription('ops')])
  assert.deepEqual([(await client.testSubscription('ops', { wait: '60s' })).status, paths], ['completed', ['/in']])
  await client.deleteSubscription('ops')
  assert.deepEqual(await client.subscriptions(), [])
})

it('tries a hook, and lists refusals', async () => {
  const hook = { verify: { hmac: 'x-signature' }, secrets: ['SHOP'], input: { n: '${body.n}' } }
  await client.putPlan('order', { hook, steps })
  const { run_id: id } = await client.tryHook('order', { n: 7 })
  assert.deepEqual((await client.wait(id!)).input, { n: 7 })
  for (const body of ['1', '2']) await fetch(`${node.url}/hooks/order`, { method: 'POST', body })
  const [refused, ...more] = await client.refusedHooks({ hook: 'order', limit: 1 })
  assert.deepEqual([refused?.reason, more, await client.refusedHooks({ hook: 'other' })], ['no_signature', [], []])
})

it('refuses approvers that restrict nothing, and passes the others to agents', () => {
  for (const approvers of [{}, { groups: [] }, { groups: 'finance' }, { notSubmitter: true }, ['finance'], null]) {
    assert.throws(() => step('pay', () => 1, { approvers: approvers as never }), /approvers of step "pay"/)
  }
  const approvers = { groups: ['finance'] }
  assert.throws(() => step('pay', () => 1, { approvers }).options({ approve: false }), /needs no approval/)
  assert.match(JSON.stringify(agentStep('a', { tools: [{ tool: 'pay', approvers }] })), /"approvers":\{"groups"/)
})
