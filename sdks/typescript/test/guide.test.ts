// Runs the examples of the guide as they stand, and scripts with the embedded node. CRANE_DOCS names the pages' folder.

import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, mkdtemp, readdir, readFile, rm, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { text } from 'node:stream/consumers'
import { after, describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'

const sdk = fileURLToPath(new URL('..', import.meta.url))
const guide = await readFile(join(process.env.CRANE_DOCS ?? join(sdk, '../../docs'), 'workflows-typescript.md'), 'utf8')
const cwd = await mkdtemp(join(tmpdir(), 'crane-guide-'))
const { CRANE_BIN, PATH } = process.env
const env = { PATH, CRANE_BIN: CRANE_BIN && resolve(CRANE_BIN) }
const execute = (file: string, args: string[]) => promisify(execFile)(file, args, { cwd, env, timeout: 100_000 })
const node = (...args: string[]) => execute(process.execPath, args)

await mkdir(join(cwd, 'node_modules'))
await symlink(sdk, join(cwd, 'node_modules/crane-runtime'))
for (const name of ['zod', '@types']) await symlink(join(sdk, 'node_modules', name), join(cwd, 'node_modules', name))
for (const [, code, name] of guide.matchAll(/^```ts\n(\/\/ (\S+)\n[^]*?)^```/gm))
  await writeFile(join(cwd, name!), code!)
after(() => rm(cwd, { recursive: true, force: true }))

const HEAD = `
  import { Permanent, step, Worker } from 'crane-runtime'
  const worker = new Worker()
  const say = step('say', (text) => console.log(text))`

/** Starts script.mjs, and returns when it has printed the command that answers its approval. */
async function untilQuestion() {
  const child = spawn(process.execPath, ['script.mjs'], { cwd, env: { ...env, ASK: '1' }, timeout: 100_000 })
  const [closed, stdout] = [once(child, 'close'), text(child.stdout)]
  let stderr = ''
  for await (const piece of child.stderr.iterator({ destroyOnReturn: false })) {
    const command = /crane (runs approve \S+ \S+) /.exec((stderr += piece))?.[1]?.split(' ')
    if (!command) continue
    setImmediate(() => child.stderr.resume())
    return { child, closed, stdout, stderr, command }
  }
  throw new Error(`the script has not asked: ${stderr}`)
}

describe('the guide', () => {
  it('has examples that compile and run', async () => {
    const files = (await readdir(cwd)).filter((name) => name.endsWith('.mts'))
    const flags = ['--strict', '--skipLibCheck', '--module', 'nodenext', '--lib', 'es2023']
    await node(join(sdk, 'node_modules/typescript/bin/tsc'), ...flags, ...files)
    const { stdout, stderr } = await node('hello.mjs')
    assert.equal(stdout, /^```text\n([^]*?)^```/m.exec(guide)?.[1])
    assert.match(stderr, /^crane: the console is at http:\S+\n$/)
    assert.doesNotMatch(Object.values(await node('invoice.test.mjs')).join(), /ReplayWarning|has the warning/)
  })
})

describe('a script', () => {
  for (const signal of ['SIGKILL', 'SIGINT'] as const) {
    it(`continues after ${signal}, and starts anew after its end`, async () => {
      const code = `${HEAD}
        const flow = worker.workflow('flow', { async run(_, ctx) {
          await say('first')
          if (process.env.ASK) await ctx.approve('Go on?')
          await say('second')
        } })
        await flow.run()`
      await writeFile(join(cwd, 'script.mjs'), code)
      const first = await untilQuestion()
      first.child.kill(signal)
      assert.deepEqual(await first.closed, [null, signal])
      const second = await untilQuestion()
      assert.match(second.stderr, /joining run (\S+) of flow[^]*flow\.approval\.1 of run \1 asks: Go on\?/)
      await execute(env.CRANE_BIN ?? 'crane', second.command)
      assert.deepEqual(
        [await second.closed, await first.stdout, await second.stdout],
        [[0, null], 'first\n', 'second\n'],
      )
      assert.equal((await node('script.mjs')).stdout, 'first\nsecond\n')
    })
  }

  it('survives a failed branch that is awaited late, and ends with the error of its run', async () => {
    const code = `${HEAD}
      const fail = step('fail', function explode() { throw new Permanent('no luck') })
      await worker.workflow('late', { async run(_, ctx) {
        const branch = (async () => await fail())()
        await ctx.sleep(200)
        await say('alive')
        await branch
      } }).run()`
    await writeFile(join(cwd, 'late.mjs'), code)
    const stderr = /RunFailed: .*no luck\n.*crane runs retry \S+ --work 'node late\.mjs'[^]*at explode/
    await assert.rejects(node('late.mjs'), { code: 1, stdout: 'alive\n', stderr })
  })
})
