// Helpers for tests: call a tool without a server, or start a real server.

import { type ChildProcess, spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { setMaxListeners } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { Client, type RunRef, type Settlement, type SettleOptions } from './client/client.js'
import { lookUpTool } from './compat.js'
import { program } from './discovery/binary.js'
import { targetOf } from './engine/options.js'
import { bursts, preparation } from './engine/scope.js'
import { ReplayWarning, warningsOf } from './engine/warnings.js'
import { ApiError, CraneError } from './errors.js'
import { restartedByKit } from './http/nodes.js'
import { defaultToken } from './http/token-file.js'
import { scriptedServers } from './model-proxy/scripted.js'
import { install } from './patches/install.js'
import { PATCHES, WHEN } from './patches/table.js'
import type { ToolContext } from './protocol/tool-context.js'
import { replaceKeys } from './scripted-model/keys.js'
import { Provider } from './scripted-model/provider.js'
import { Script } from './scripted-model/script.js'
import type { ModelAnswer, ModelRequest, ScriptedModel } from './scripted-model/terms.js'
import type { OpenWait } from './serialization/values.js'
import { isInTask } from './support/context.js'
import { detached } from './support/detached.js'
import { refuseOnWindows } from './support/runtimes.js'
import { onFirstUse, usedWorkers } from './worker/default.js'
import type { Serving } from './worker/serving.js'
import type { Brief } from './worker/summaries.js'
import { cores, type Worker } from './worker/worker.js'
import type { Finding } from './workflow/look-ups.js'
import type { StepFunction } from './workflow/step.js'
import { losses, type Stub, stubs } from './workflow/stubs.js'
import { tested } from './workflow/tool-flow.js'
import { servedTools, testContext, type Tool } from './workflow/tool.js'

export { Billed, ProviderError, ToolCall } from './scripted-model/terms.js'
export type { ModelAnswer, ModelMessage, ModelRequest, ScriptedModel } from './scripted-model/terms.js'
export { ReplayWarning }

const START_MS = 60_000
const PATIENCE_MS = 10_000
// A program that lacks this setting refuses to start, and so never asks a real provider.
const MODELS_VARIABLE = 'CRANE__TESTING__MODELS'

/** How a test decides an approval. With `by` or `groups`, it acts for somebody, and needs no token. */
export interface Decision {
  comment?: string
  /** The approver's name. */
  by?: string
  /** The groups that the approver is in. */
  groups?: string[]
}

/** Calls a tool as a worker does, with checked input and a context. */
export function call<I, O>(tool: Tool<I, O>, input: I, context: Partial<ToolContext> = {}): Promise<O> {
  const whole = { ...testContext(), ...context }
  return tested.run(whole, () => (servedTools.get(tool)?.run ?? tool)(input as never, whole) as Promise<O>)
}

/**
 * Starts a server on a free port with temporary data, and for it `workers`, or else the default worker. Declare it
 * with `await using`, or call `close` at the end.
 *
 * The program `crane` is found by CRANE_BIN, in this package, or on the PATH. `config` is the content of its
 * crane.toml. Until `close`, `run` and `start` of the workers' workflows use this server, and a run that is held throws.
 * With `replay`, each workflow runs again from the top whenever one of its calls has ended, as it would after a crash.
 * Each warning of a run is passed to `process.emitWarning` as a `ReplayWarning`.
 */
export async function server({
  workers,
  config = '',
  replay = false,
}: { workers?: Worker[]; config?: string; replay?: boolean } = {}): Promise<Server> {
  refuseOnWindows("the testing kit's server")
  const node = new Server(await mkdtemp(join(tmpdir(), 'crane-')))
  try {
    await writeFile(join(node.directory, 'crane.toml'), config)
    await node.start()
    if (!workers && !usedWorkers().length) node.attachLater(replay)
    for (const worker of workers ?? usedWorkers()) await node.attach(worker, { replay })
    return node
  } catch (error) {
    await node.close()
    throw error
  }
}

/** A `crane serve` on loopback, at `url`. Its settings and data are in `directory`. */
export class Server {
  url = 'http://127.0.0.1:0'
  #process: ChildProcess | undefined
  #ended: Promise<unknown> | undefined
  readonly #workers: Serving[] = []
  readonly #stubs: Stub[] = []
  /** Lets the test act for any approver. */
  readonly #token = randomUUID()
  #isClosed = false
  readonly #closed = new AbortController()
  readonly #raised = new Set<string>()
  /** The token of a worker with workflows, if there is one. */
  #flows: { token?: string } | undefined
  /** What answers for all models, from the first script on, and the restart that has made the server ask it. */
  #models: { provider: Provider; restarted: Promise<void> } | undefined

  constructor(readonly directory: string) {
    setMaxListeners(0, this.#closed.signal)
  }

  /** Returns a client of this server, with the token from the environment, or else with that of its worker. */
  client(): Client {
    return new Client({ server: this.url, token: defaultToken() ? undefined : this.#flows?.token, proxy: '' })
  }

  /** Starts the server. After `kill` it has the same address and data as before. */
  start(): Promise<void> {
    return detached(() => this.#start())
  }

  async #start(): Promise<void> {
    // The developer's own settings could point a test at a real database.
    const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('CRANE_')))
    env.CRANE_MODELS_FROM_ENV = 'true'
    env._CRANE_KIT_TOKEN = this.#token
    if (this.#models) env[MODELS_VARIABLE] = await this.#models.provider.url
    const child = spawn(program(), ['serve', '--listen', new URL(this.url).host], { cwd: this.directory, env })
    const kill = () => child.kill('SIGKILL')
    const watchdog = setTimeout(kill, START_MS)
    process.on('exit', kill)
    this.#process = child
    this.#ended = new Promise((done) => child.on('close', done)).then(() => process.off('exit', kill))
    let log = ''
    child.stderr.on('data', (piece) => (log = (log + piece).slice(-2_000)))
    this.url = await new Promise<string>((done, fail) => {
      child.on('error', (error) => fail(new CraneError(`${error.message}; set CRANE_BIN or add crane to the PATH`)))
      const tooOld = `the program ${child.spawnfile} is too old for server.model; use the one that belongs to this SDK`
      child.on('close', () =>
        fail(new CraneError(log.includes(MODELS_VARIABLE) ? tooOld : `crane did not start: ${log}`)),
      )
      createInterface(child.stdout).on('line', (line) => {
        const found = /https?:\/\/127\.0\.0\.1:\d+/.exec(line)
        if (found) done(found[0])
      })
    }).finally(() => clearTimeout(watchdog))
  }

  /** Serves a worker's tools and workflows for this server, and resolves when runs can name them. */
  async attach(worker: Worker, { replay = false }: { replay?: boolean } = {}): Promise<void> {
    const core = cores.get(worker)!
    const raise = (run: Brief) => {
      this.#throwFailure()
      this.#raise(run)
    }
    const serving = core.serveTest(this.url, replay, { raise, closed: this.#closed.signal })
    if (core.workflows.size) this.#flows ??= { token: core.options.token }
    this.#workers.push(serving)
    await serving.ready
  }

  /** @internal Attaches the default worker at its first definition, unless the test serves it in its own way. */
  attachLater(replay: boolean): void {
    const attach = (worker: Worker) => {
      const { options, own } = cores.get(worker)!
      if (this.#isClosed || own || options.server || process.env.CRANE_SERVER === this.url) return
      this.#flows ??= { token: options.token }
      // The first run reports a failure.
      this.attach(worker, { replay }).catch(() => {})
    }
    onFirstUse.add(attach)
    this.#closed.signal.addEventListener('abort', () => onFirstUse.delete(attach))
  }

  /** In this server's runs, calls `fn` in place of the steps of that name. It is recorded, approved and retried. */
  stub<A extends unknown[], R, This>(
    step: StepFunction<A, R, This>,
    fn: NoInfer<(this: This, ...args: A) => R | Promise<R>>,
    more?: NoInfer<{ reconcile?: (...args: A) => Finding<R> | Promise<Finding<R>> }>,
  ): void
  /** In this server's runs, calls `fn` in place of a tool, whose input and output are still checked. */
  stub<I, O>(
    tool: Tool<I, O>,
    fn: NoInfer<(input: I, context: ToolContext) => O | Promise<O>>,
    more?: NoInfer<{ reconcile?: (input: I, context: ToolContext) => Finding<O> | Promise<Finding<O>> }>,
  ): void
  stub(
    target: Partial<StepFunction<never, unknown> & Tool<never, unknown>>,
    fn: Stub['replacement'],
    { reconcile }: { reconcile?: Stub['replacement'] } = {},
  ): void {
    const callee = calleeOf(target)
    if (!callee || typeof fn !== 'function') {
      throw new TypeError(
        "invalid arguments of stub; use a step or a tool and a function, as in (charge, () => 'paid')",
      )
    }
    if (this.#isClosed) throw new CraneError('this server is closed; call stub on the one that gets the runs')
    const stub: Stub = { ...callee, server: this, replacement: fn }
    for (const one of reconcile ? [stub, { ...stub, name: lookUpTool(stub.name), replacement: reconcile }] : [stub]) {
      this.#stubs.push(one)
      stubs.add(one)
    }
  }

  /**
   * Answers this server's requests to all models, one with each of `answers`, in place of an earlier script.
   *
   * A function returns the answer for a request, and in the last place it answers all further requests. The first call
   * restarts the server, so await it before you start runs.
   */
  async model(
    ...answers: (((request: ModelRequest) => ModelAnswer | Promise<ModelAnswer>) | ModelAnswer)[]
  ): Promise<ScriptedModel> {
    if (this.#isClosed) throw new CraneError('this server is closed; call model on the one that gets the runs')
    const script = new Script(answers)
    this.#models ??= detached(() => this.#takeModelsOver(new Provider(script)))
    this.#models.provider.script = script
    await this.#models.restarted
    return script.model
  }

  #takeModelsOver(provider: Provider): { provider: Provider; restarted: Promise<void> } {
    const { url } = this
    const restoreKeys = replaceKeys()
    restartedByKit.add(url)
    scriptedServers.set(url, (error) => provider.fail(error))
    // They also stop the requests of a program that has not called `instrument()`.
    const hooks = PATCHES.filter(({ targets }) => !targets.some((target) => target.startsWith('mcp.')))
    if (!preparation.run) install(WHEN.instrumented, hooks)
    this.#closed.signal.addEventListener('abort', () => {
      restartedByKit.delete(url)
      scriptedServers.delete(url)
      provider.close()
      restoreKeys()
    })
    // The server ends at once, so even a run that does not wait for the restart cannot reach a real provider.
    const isRunning = this.#process && !this.#process.killed
    return { provider, restarted: isRunning ? this.kill().then(() => this.start()) : Promise.resolve() }
  }

  /** A step that waits for another run would take the error for its own. */
  #throwFailure(): void {
    if (!isInTask()) this.#models?.provider.throwFailure()
  }

  /** The next call of a step or a tool runs, and then fails as if the connection had broken before the answer. */
  loseAnswer(target: (...args: never[]) => Promise<unknown>, { times = 1 }: { times?: number } = {}): void {
    const callee = calleeOf(target)
    if (!callee || !Number.isInteger(times) || times < 1) {
      throw new TypeError('invalid arguments of loseAnswer; use a step or a tool, as in (pay) or (pay, { times: 2 })')
    }
    losses.add({ ...callee, server: this, times })
  }

  /** Lets no turn begin until `send` has ended, so that the first one finds the other messages in its inbox. */
  async burst<T>(send: () => T | Promise<T>): Promise<T> {
    const sending = Promise.resolve().then(send)
    bursts.add(sending)
    return sending.finally(() => bursts.delete(sending))
  }

  /** Ends the run's next timer: a delay, a sleep, a timeout or a backoff. It waits for one, and moves no clock. */
  async skip(run: RunRef): Promise<void> {
    await this.#until(run, 'timer to skip', (client) => client.skipTimer(run).then(() => true, refused))
  }

  /** Waits until the run asks for an approval or an answer, or is held, and returns the oldest such wait. */
  question(run: RunRef): Promise<OpenWait> {
    const runId = typeof run === 'string' ? run : run.run_id
    return this.#until(run, 'question', async (client) => {
      const own = (await client.waits({ limit: 10_000 })).filter(
        (wait) => wait.run_id === runId && wait.kind !== 'signal',
      )
      return own.sort((one, other) => Date.parse(one.since) - Date.parse(other.since))[0]
    })
  }

  /** Says yes to the run's next `question`. */
  approve(run: RunRef, options: Decision = {}): Promise<void> {
    return this.#decide('approve', run, options)
  }

  /** Says no to the run's next `question`. */
  reject(run: RunRef, options: Decision = {}): Promise<void> {
    return this.#decide('reject', run, options)
  }

  /** Waits for a call in doubt, hurries its remaining looks, and returns the question about its outcome. */
  outcome(run: RunRef): Promise<OpenWait> {
    const hurried = new Set<string>()
    return this.#until(run, 'question about an outcome', async (client) => {
      const { run_id, execution_log: steps } = await client.get(run)
      for (const { id, in_doubt: doubt } of steps) {
        // A second request could arrive after the question, and add a look.
        const pause = doubt?.looks && !doubt.asked_at && `${id} ${doubt.attempt} ${doubt.looks}`
        if (pause && !hurried.has(pause) && (await client.tryNow(run, id).catch(refused))) hurried.add(pause)
      }
      return (await client.waits({ kind: 'outcome', limit: 10_000 })).find((wait) => wait.run_id === run_id)
    })
  }

  /** Answers the run's next question about an `outcome`. */
  async settle(run: RunRef, how: Settlement, options: Pick<SettleOptions, 'output' | 'comment'> = {}): Promise<void> {
    const wait = await this.outcome(run)
    await this.client().settle(wait, wait.step, how, options)
  }

  /** Answers the run's next `question`. */
  async answer(run: RunRef, data: unknown): Promise<void> {
    const wait = await this.question(run)
    await this.client().answer(wait, wait.step, data)
  }

  async #decide(verb: 'approve' | 'reject', run: RunRef, decision: Decision): Promise<void> {
    const wait = await this.question(run)
    const isForOther = decision.by !== undefined || decision.groups !== undefined
    const client = isForOther ? new Client({ server: this.url, token: this.#token, proxy: '' }) : this.client()
    await client[verb](wait, wait.step, decision)
  }

  /** Repeats `attempt` until it has a result. Throws if the run ends first, or if that takes too long. */
  async #until<T>(
    run: RunRef,
    wanted: string,
    attempt: (client: Client) => Promise<T | false | undefined>,
  ): Promise<T> {
    const client = this.client()
    const giveUp = performance.now() + PATIENCE_MS
    for (;;) {
      const result = await attempt(client)
      if (result) return result
      this.#throwFailure()
      const { run_id, status, completed_at, waiting_for } = await client.get(run)
      if (completed_at || performance.now() > giveUp) {
        const state = waiting_for ? `waits for ${waiting_for.kind}` : `is ${status}`
        throw new CraneError(`run ${run_id} has no ${wanted}; it ${state}`)
      }
      await sleep(20)
    }
  }

  /** Ends the server as a crash does. */
  async kill(): Promise<void> {
    this.#process?.kill('SIGKILL')
    await this.#ended
    this.#models?.provider.script.noteCrash()
  }

  /** Stops the workers and the server, and removes the data. A pending `run` or `result` of a workflow rejects. */
  async close(): Promise<void> {
    // A run that the test has left behind may still ask for more than the script has.
    const failure = (async () => this.#throwFailure())()
    failure.catch(() => {})
    this.#isClosed = true
    await this.#models?.restarted.catch(() => {})
    for (const worker of this.#workers) worker.stop()
    await Promise.allSettled(this.#workers.map(({ done }) => done))
    this.#closed.abort(new CraneError("the test's server was closed before the run had ended; await it before close"))
    for (const stub of this.#stubs) stubs.delete(stub)
    for (const loss of losses) if (loss.server === this) losses.delete(loss)
    await this.#raiseRest()
    await this.kill()
    await rm(this.directory, { recursive: true, force: true })
    await failure
  }

  /** Closes it at the end of a block with `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** Raises the warnings of the runs that the test has not waited for. It may have killed the server. */
  async #raiseRest(): Promise<void> {
    if (!this.#flows || this.#process?.killed) return
    const client = new Client({ ...this.#flows, server: this.url, proxy: '', retryForMs: 0 })
    for (const run of await client.list({ warnings: true, limit: 100 }).catch(() => [])) this.#raise(run)
  }

  #raise(run: Brief): void {
    for (const { kind, message, step } of warningsOf(run)) {
      const key = `${run.run_id} ${kind} ${message}`
      if (!this.#raised.has(key)) process.emitWarning(new ReplayWarning(message, kind, step ?? undefined))
      this.#raised.add(key)
    }
  }
}

/** What tells the calls of a step or a tool from others. */
function calleeOf(target: unknown): Pick<Stub, 'kind' | 'name'> | undefined {
  const tool = targetOf(target)
  if (tool?.kind === 'tool') return { kind: 'tool', name: tool.name }
  return typeof target === 'function' && 'function' in target ? { kind: 'step', name: target.name } : undefined
}

/** Turns the node's "not now" into `false`. */
function refused(error: unknown): false {
  if (error instanceof ApiError && error.status === 409) return false
  throw error
}
