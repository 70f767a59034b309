// Connects a worker to its server: a configured one, the embedded node of the folder, or that of a test.
// It serves there, and starts the runs of workflows.

import { randomUUID } from 'node:crypto'
import { inspect } from 'node:util'
import { Client, type RunRef } from '../client/client.js'
import { sendPass } from '../client/passes.js'
import { type Errand, recording, recordRequest } from '../client/recorded-requests.js'
import { clients, privateKey } from '../client/starter.js'
import { Thread, type ThreadScope } from '../client/thread-handles.js'
import { adopt, attach, type Embedded, nextSession } from '../discovery/embedded.js'
import { register, unregister, workers } from '../discovery/workers.js'
import { wrapped } from '../engine/around.js'
import { rebuild } from '../engine/recorded-outputs.js'
import { currentScope, inTool } from '../engine/scope.js'
import { Shown, warningsOf } from '../engine/warnings.js'
import { ApiError, CraneError, Permanent, recorded, RunFailed } from '../errors.js'
import { type Connection, endpoints, path } from '../http/endpoint.js'
import { Transport } from '../http/transport.js'
import type { Task } from '../protocol/messages.js'
import { isReplayWorker, replayConnection, replayGroup, withoutTriggers } from '../protocol/replay-worker.js'
import { isVerdict } from '../protocol/verdicts.js'
import { files, withFiles } from '../serialization/file-values.js'
import type { ChatPass, Run } from '../serialization/values.js'
import { isInTask, outside } from '../support/context.js'
import { hidden } from '../support/redaction.js'
import { isBuilding, refuseInBuild } from '../support/runtimes.js'
import type { Definition, RunOptions } from '../workflow/definition.js'
import { refuseEarlyRun, role, serveAsChild, stopFamily } from './child.js'
import { CodeVersion } from './code-version.js'
import { type Defined, Definitions } from './definitions.js'
import { checkProcesses, Processes } from './processes.js'
import { Handle } from './run-handles.js'
import { explainKey, headerKey, isDeclared, note, openRunAdvice, retryAdvice, runWithSameFiles } from './runs.js'
import { submission } from './runs.js'
import { Instance } from './service.js'
import { Borrowed, type Offer, type Running, Serving } from './serving.js'
import { checkSettings, checkSlots, defaultName, isSameWorker, placeOf, stayLimits } from './settings.js'
import type { WorkerOptions } from './settings.js'
import { type Brief, Summaries } from './summaries.js'
import { Questions, word } from './terminal.js'
import { Unserved } from './unserved.js'
import type { Starter } from './workflow.js'

// A short run ends within the request that starts it.
const FIRST_WAIT_MS = 250
const EXIT_MS = 1_000
const KEPT_ERRORS = 100

/** A server, and the ways to it. */
interface Server {
  connection: Connection
  client: Client
  summaries: Summaries
  questions: Questions
  embedded?: Embedded
  /** Whether it is that of a test. */
  isTest?: boolean
  /** In a test: takes the warnings of each run that has been awaited. */
  raise?: (run: Brief) => void
  /** In a test: ends the waits for runs when the server is gone for good. */
  closed?: AbortSignal
}

/** How a worker serves this time. */
interface Manner {
  /** Whether functions run again after each call, as a test. */
  replays?: boolean
  /** Whether the start is not logged. */
  isQuiet?: boolean
  /** Whether it waits for definitions, if it has none. */
  mayBeEmpty?: boolean
  processes?: number
  /** The settings that differ from the worker's. */
  options?: WorkerOptions
}

let made = 0

/** The private part of a `Worker`. */
export class Link implements Starter {
  readonly #definitions = new Definitions()
  readonly tools = this.#definitions.tools
  readonly workflows = this.#definitions.workflows
  readonly #codeVersion = new CodeVersion(this)
  /** Its place among the program's workers, by which the processes that it starts find it. */
  readonly #number = made++
  #server: Promise<Server> | undefined
  /** The open servers of tests, with the workers that serve there. The last one gets the runs. */
  #tests: { server: Server; serving: Serving }[] = []
  /** The worker that the program has started itself. */
  #own: Serving | undefined
  /** How many calls of `serve` and `running` share it, and have not stopped. */
  #users = 0
  #borrowed: Borrowed | undefined
  #workOnly: Promise<never> | undefined
  readonly #shown = new Shown((line) => this.log(line))
  readonly #unserved = new Unserved((line) => this.log(line))
  readonly #declared = new Set<Definition>()
  /** What the functions of the latest failed runs have thrown. */
  readonly #thrown = new Map<string, unknown>()

  constructor(public options: WorkerOptions) {
    checkSettings(options)
    register(this)
  }

  /** Replaces all settings. A worker that serves goes on with the new ones. */
  configure(options: WorkerOptions): void {
    checkSettings(options)
    if (placeOf(options) !== placeOf(this.options)) {
      this.#server = undefined
      this.#declared.clear()
    }
    this.options = options
    this.#renew()
  }

  /**
   * Adds a tool or a workflow, or replaces that of an earlier execution of its module. Returns the link that its worker
   * has from now on: a new worker continues the one that the earlier execution has made, which may be serving.
   */
  define(defined: Defined): Link {
    this.#definitions.check(defined)
    const { name, definer } = defined
    const alike = (workers() as Link[]).filter((other) => isSameWorker(other.options, this.options))
    for (const one of new Set([this, ...alike])) {
      if (!one.#definitions.dropBefore(definer)) continue
      one.#codeVersion.forget()
      one.#renew()
    }
    const isOutdated = (other: Link) => {
      const earlier = other.#definitions.all.get(name)
      return other !== this && earlier && definer.repeats(earlier.definer)
    }
    const outdated = alike.filter(isOutdated).reverse()
    const isNew = !this.#definitions.all.has(name) && !this.#server && !this.isServing
    const link = (isNew && outdated[0]) || this
    if (link !== this) {
      unregister(this)
      link.configure(this.options)
      for (const one of this.#definitions.all.values()) link.#set(one)
    }
    // Each of the others may still be continued by another new worker.
    for (const other of outdated) {
      other.#set({ ...defined, definer: other.#definitions.all.get(name)!.definer, successor: definer })
    }
    link.#set(defined)
    return link
  }

  #set(defined: Defined): void {
    if (this.#definitions.all.has(defined.name)) this.#codeVersion.forget()
    this.#definitions.set(defined)
    this.#renew()
  }

  #renew(): void {
    this.#borrowed?.giveBack()
    for (const one of [...this.#tests.map(({ serving }) => serving), this.#own, this.#borrowed]) one?.renew(this.log)
  }

  get #test() {
    return this.#tests.at(-1)
  }

  get isServing(): boolean {
    return !!(this.#test ?? this.#own ?? this.#isBorrowed)
  }

  /** A worker that a signal stops takes the waits for new runs with it. */
  get #isBorrowed(): boolean {
    return !!this.#borrowed && (!this.#borrowed.isStopping || !!this.#borrowed.signal)
  }

  /** The way to its server. Only a worker with workflows starts the embedded node for that. */
  async connection(): Promise<Connection> {
    return this.#test || this.#server || this.workflows.size || isReplayWorker()
      ? (await this.#connect()).connection
      : this.options
  }

  readonly log = (message: string): void => {
    if (this.options.log) this.options.log(hidden(message))
    else console.error(`crane: ${hidden(message)}`)
  }

  async client(): Promise<Client> {
    clients.areUsed = true
    return (await this.#connect()).client
  }

  /**
   * Starts to serve at the program's request, unless it does already. A worker without workflows gets no embedded node
   * unless it `embeds`.
   */
  serve(embeds = this.workflows.size > 0, processes = 1): Serving {
    if (this.#own && !this.#own.isStopping) {
      this.#users++
      return this.#own
    }
    this.#borrowed?.giveBack()
    const connect = embeds || isReplayWorker() ? () => this.#connect() : async () => this.#at(this.options)
    const options = this.#isChild ? { onReady: undefined } : {}
    const own = this.#serve(connect, { processes, options, mayBeEmpty: embeds })
    this.#users = 1
    this.#own = own
    const clear = () => this.#own === own && (this.#own = undefined)
    own.done.then(clear, clear)
    return own
  }

  /** Serves until each caller has stopped. */
  async running(): Promise<Running> {
    const own = isBuilding() ? undefined : this.serve(true)
    const isFirst = this.#users === 1
    let hasLeft = false
    const stop = async () => {
      const isShared = own === this.#own && !own?.isStopping && (hasLeft || --this.#users > 0)
      hasLeft = true
      if (isShared) return
      own?.stop()
      await own?.done
    }
    await own?.ready.catch((error: unknown) => stop().finally(() => Promise.reject(error)))
    if (isFirst) own?.done.catch((error: Error) => this.log(`the worker has stopped: ${error.message}`))
    return { stop, [Symbol.asyncDispose]: stop }
  }

  /** Serves until SIGTERM or Ctrl-C. */
  async serveUntilSignal(processes = 1): Promise<void> {
    if (isBuilding()) return
    // The program's other workers serve in the parent.
    if (role) return this.#isChild ? serveAsChild(() => this.serve()) : new Promise(() => {})
    checkProcesses(processes)
    const own = this.serve(undefined, processes)
    await own.untilSignal()
    setTimeout(() => own.isIdle || process.exit(), EXIT_MS).unref()
  }

  stop(): void {
    if (this.#isChild && this.#own) stopFamily()
    else this.#own?.stop()
  }

  get #isChild(): boolean {
    return role?.worker === this.#number
  }

  /** Serves for the server of a test, which gets the runs of the workflows meanwhile. */
  serveTest(url: string, replays: boolean, hooks: Pick<Server, 'raise' | 'closed'>): Serving {
    this.#borrowed?.giveBack()
    const server = { ...this.#at({ server: url, token: this.options.token, proxy: '' }, undefined, true), ...hooks }
    const serving = this.#serve(async () => server, { replays, options: { graceMs: 0, onReady: undefined } })
    this.#tests.push({ server, serving })
    const clear = () => (this.#tests = this.#tests.filter((test) => test.serving !== serving))
    serving.done.then(clear, clear)
    return serving
  }

  async run(definition: Definition, input: unknown, options: RunOptions): Promise<unknown> {
    if (isReplayWorker()) return this.#serveReplays(definition)
    refuseInBuild(`a run of "${definition.name}"`)
    const isScript = !isInTask() && !this.#test
    if (isScript) refuseEarlyRun(definition.name)
    if (isScript && isWorkProcess() && (this.#workOnly || !this.#own)) {
      // The code behind this call expects a result, and so it must not run.
      return (this.#workOnly ??= this.serveUntilSignal().then(() => process.exit()))
    }
    const isNoted = isScript && !this.#own && options.key === undefined
    const server = await this.#connect()
    const { embedded } = server
    const notes = isNoted ? embedded : undefined
    const nextKey = () => headerKey(options) ?? (notes ? note(notes, definition, input, options) : privateKey())
    const [firstKey, calledAt, isTurn] = [nextKey(), Date.now(), !!definition.thread]
    return this.#whileServing(definition, async () => {
      const mayJoin = notes?.resumed
      // Any script may serve a turn, or one that was stopped would hold up the whole thread.
      const more = { workerGroup: isTurn ? undefined : embedded?.group, wait: mayJoin ? undefined : FIRST_WAIT_MS }
      const submit = (key: string) =>
        server.summaries.submit({ ...submission(definition, input, options), ...more, key }).catch((error: unknown) => {
          const earlier = mayJoin ? runWithSameFiles(error, input) : undefined
          return earlier ? server.summaries.get(earlier) : explainKey(error, options)
        })
      // The same words are a new message once their turn has ended. A person can give up a run with an unknown outcome.
      const isOver = async (run: Brief) =>
        isTurn
          ? Date.parse(run.created_at) < notes!.attachedAt && Date.parse(run.completed_at ?? '') <= calledAt
          : run.status === 'failed' && (await server.client.get(run)).outcomes_checked
      let run = await submit(firstKey)
      while (mayJoin && (await isOver(run))) run = await submit(nextKey())
      if (mayJoin && Date.parse(run.created_at) < notes.attachedAt) {
        this.log(`joining run ${run.run_id} of ${definition.name}, which this script had started before it was stopped`)
        notes.mentioned.add(run.run_id)
      } else if (mayJoin && !isTurn) {
        const { flag } = server.questions.place
        for (const advice of await openRunAdvice(server.connection, notes, definition.name, flag)) this.log(advice)
      }
      const result = await this.#result(server, definition, run, { shows: true, notes: isTurn ? undefined : notes })
      return readResult(definition, result)
    })
  }

  start(definition: Definition, input: unknown, options: RunOptions): Promise<Handle<unknown>> {
    const scope = recording()
    if (!scope) return this.#start(definition, input, options)
    const start = async ({ key, input: recorded }: Errand) =>
      (await this.#start(definition, recorded.input, { ...options, key: options.key ?? key })).runId
    const read = async (runId: unknown) => this.#handle(await this.#connect(), definition, runId as string)
    return recordRequest(scope, 'start_run', { workflow: definition.name, input, key: options.key }, start, { read })
  }

  async #start(definition: Definition, input: unknown, options: RunOptions): Promise<Handle<unknown>> {
    if (isReplayWorker()) return this.#serveReplays(definition)
    refuseInBuild(`a run of "${definition.name}"`)
    if (!isInTask() && !this.#test) refuseEarlyRun(definition.name)
    definition = this.#latest(definition)
    const server = await this.#connect()
    const submit = () =>
      server.summaries.submit({ ...submission(definition, input, options), key: headerKey(options) ?? privateKey() })
    const run = await this.#onceDeclared(server, definition, submit).catch((error) => explainKey(error, options))
    return this.#handle(server, definition, run.run_id, run)
  }

  async chatPass(definition: Definition, request: object): Promise<ChatPass> {
    refuseInBuild(`a chat with "${definition.name}"`)
    const server = await this.#connect()
    return this.#onceDeclared(server, this.#latest(definition), () => sendPass(server.summaries.transport, request))
  }

  /** The caller may have kept the workflow of an earlier execution of its module. */
  #latest(definition: Definition): Definition {
    return this.workflows.get(definition.name) ?? definition
  }

  /** Sends a request that names a workflow, which the server may not know yet. */
  async #onceDeclared<T>({ connection, embedded }: Server, definition: Definition, send: () => Promise<T>): Promise<T> {
    const declare = () =>
      new Transport(endpoints(connection), 15_000).request('PUT', path('tools', definition.name), {
        data: definition.declaration,
        repeat: true,
      })
    const served = this.#test?.serving ?? this.#own
    // A worker that serves only for `run` declares, too, and may still be sending an earlier definition.
    await (served?.ready ?? this.#borrowed?.ready.catch(() => {}))
    // The declarations on a shared server belong to its workers, which may run newer code than this process.
    if (embedded && !served && !this.#declared.has(definition)) {
      await declare()
      this.#declared.add(definition)
    }
    const response = await send().catch(async (error: unknown) => {
      if (!(error instanceof ApiError) || ![404, 422].includes(error.status)) throw error
      // Another caller may have declared it since the refusal.
      if (!(await isDeclared(connection, definition.name))) await declare().catch(() => Promise.reject(error))
      return send()
    })
    if (embedded) await this.#unserved.check(connection, definition.name, () => this.isServing)
    return response
  }

  async handle(definition: Definition, run: RunRef): Promise<Handle<unknown>> {
    const server = await this.#connect()
    const runId = typeof run === 'string' ? run : run.run_id
    if (recording())
      return this.#handle(server, definition, (await this.#handle(server, definition, runId).get()).run_id)
    const found = await outside(() => server.summaries.get(runId))
    return this.#handle(server, definition, found.run_id, currentScope() ? undefined : found)
  }

  thread(name: string, key: string | number, scope: ThreadScope): Thread {
    return new Thread(name, key, scope, async () => (await this.#connect()).summaries.transport)
  }

  /** Takes the place of `run` and `start` in a replay worker. The code behind them expects a run, so it must not go on. */
  #serveReplays({ name }: Definition): Promise<never> {
    const scope = currentScope()
    if (!scope) return (this.#workOnly ??= (this.#own?.done ?? this.serveUntilSignal()).then(() => process.exit()))
    const problem = `a replay cannot start a run of "${name}"; start it in a step, which the record answers`
    scope.attempt.bodies.fail(scope, new Permanent(problem))
    return new Promise(() => {})
  }

  #handle(server: Server, definition: Definition, runId: string, known?: Brief): Handle<unknown> {
    const wait = (signal?: AbortSignal) => {
      const result = async () =>
        this.#result(server, definition, known ?? (await server.summaries.get(runId)), { signal })
      // An embedded node may have no other worker.
      return server.embedded ? this.#whileServing(definition, result) : result()
    }
    const turnOf = definition.thread && definition.name
    return new Handle(runId, server.client, wait, (json) => readResult(definition, json), turnOf)
  }

  #connect(): Promise<Server> {
    if (this.#test) return Promise.resolve(this.#test.server)
    if (isReplayWorker()) return (this.#server ??= (async () => this.#at(replayConnection(this.options)))())
    const { server, dataDir } = this.options
    if (server || process.env.CRANE_SERVER) return (this.#server ??= (async () => this.#at(this.options))())
    const given = this.#isChild && role?.embedded
    return (this.#server ??= outside(async () => (given ? adopt(given) : attach(dataDir, this.log))).then(
      (embedded) => this.#at({ server: embedded.server, token: embedded.token, proxy: '' }, embedded),
      (error: unknown) => {
        this.#server = undefined
        throw error
      },
    ))
  }

  #at({ server, token, proxy }: Connection, embedded?: Embedded, isTest = false): Server {
    const connection = { server, token, proxy }
    const { areUsed } = clients
    const client = new Client(connection)
    // Tools can reach this one only through `client`.
    clients.areUsed = areUsed
    const { dataDir } = this.options
    const flag = embedded ? dataDir && ` --data-dir ${word(dataDir)}` : server && ` --server ${word(server)}`
    const summaries = new Summaries(new Transport(endpoints(connection), 15_000), client)
    const place = { client, summaries, flag: flag ?? '', isPrivate: !!embedded || isTest, isTest }
    return { connection, client, summaries, embedded, isTest, questions: new Questions(place, this.log) }
  }

  #serve(connect: () => Promise<Server>, how: Manner): Serving {
    return outside(() => new Serving(this.#offers(connect, how)))
  }

  /** Returns the function that tells what to serve, at the start and after each change. */
  #offers(connect: () => Promise<Server>, how: Manner): () => Offer {
    let first: Offer | undefined
    const served = new Set<string | undefined>()
    this.#unserved.cancel()
    return () => {
      if (!first) return (first = this.#offer(connect, how, served))
      // Other processes have their own definitions.
      if ((how.processes ?? 1) > 1) return first
      const options = { ...how.options, onReady: undefined }
      return this.#offer(connect, { ...how, isQuiet: true, mayBeEmpty: true, options }, served)
    }
  }

  /** `served` has the servers that have accepted an earlier offer. */
  #offer(connect: () => Promise<Server>, how: Manner, served: Set<string | undefined>): Offer {
    const { replays = false, isQuiet = false, processes = 1 } = how
    const options = { ...this.options, ...how.options }
    const { name = defaultName(), slots = 64, workflowSlots = 1_000, graceMs = 25_000 } = options
    const { tools, workflows, log } = this
    const definitions = this.#definitions
    if (!tools.size && !workflows.size && !how.mayBeEmpty) {
      throw new CraneError('missing tools and workflows; define them, or import their module, before the worker starts')
    }
    checkSlots(options)
    const replaying = isReplayWorker() && { group: replayGroup(), slots: 0, isReplayWorker: true }
    if (replaying && !workers().some((one) => one.workflows.size)) {
      throw new CraneError('missing workflows; a replay worker runs no tools, so start the program that has them')
    }
    const declarations = [...(replaying ? [] : tools), ...workflows].map(
      ([name, { declaration }]): [string, string] => [
        name,
        JSON.stringify(replaying ? withoutTriggers(declaration) : declaration, (_, value: unknown) =>
          typeof value === 'string' ? value.toWellFormed() : value,
        ),
      ],
    )
    const { errors = [], logger = console } = options
    const hasWorkflows = workflows.size > 0
    const code = hasWorkflows && { workflowSlots, version: this.#codeVersion.read(definitions.frames) }
    const refusesNewRuns = !replaying && !this.#codeVersion.takesNewRuns()
    const stays = { ...stayLimits(options), ...(refusesNewRuns && { maxStayMs: 0 }) }
    const around = () => this.options.aroundStep
    const start = async (declared: () => void) => {
      const { connection, embedded, isTest } = await connect()
      const onReady = () => {
        served.add(connection.server)
        declared()
        options.onReady?.()
      }
      if (processes > 1) {
        const next = () => ({ parent: process.pid, worker: this.#number, embedded: embedded && nextSession(embedded) })
        return new Processes({ count: processes, role: next, log, onReady })
      }
      // The prefix tells the node that the runner times the calls of tools.
      const session = `timed-${embedded ? nextSession(embedded).session : randomUUID()}`
      const group =
        embedded?.group ?? (isWorkProcess() && !isTest ? process.env.CRANE_WORKER_GROUP || undefined : undefined)
      const setup = {
        ...connection,
        name,
        slots,
        declarations,
        session,
        group,
        refusesNewRuns,
        isQuiet,
        isEmbedded: !!embedded,
        hasServed: served.has(connection.server),
        parent: role?.parent,
        ...replaying,
        ...code,
      }
      return new Instance(setup, {
        call(task, context, nodes, isOver) {
          const [{ runId, step, attempt }, wrapper] = [context, around()]
          const body = () => definitions.tool(task.tool)!(task.input as never, context)
          const call = wrapper ? () => wrapped(wrapper, { name: task.tool, runId, step, attempt }, body, log) : body
          // Tracking the context slows all promises down, so it is left out where nothing would use it.
          const isTracked = hasWorkflows || isTest || files.isUsed || clients.areUsed || task.labels
          return isTracked ? inTool({ nodes, task: task.task, calling: task, isOver }, call) : call()
        },
        isIdempotent: (tool) => definitions.tool(tool)?.declaration.idempotent !== false,
        errors,
        logger,
        log,
        onReady,
        workflows: {
          ...{ slots: workflowSlots, errors, logger, replays, log, around, shown: this.#shown },
          ...stays,
          definition: (name) => definitions.workflow(name)!,
          onHeld: (task) => this.#onHeld(task),
          onThrow: (task, error) => this.#onThrow(task, error),
        },
      })
    }
    const settings = JSON.stringify([placeOf(options), name, slots, graceMs, code, refusesNewRuns, stays])
    const terms = [settings, logger, ...errors, ...declarations.flat()]
    return { names: new Set(declarations.map(([name]) => name)), hasWorkflows, terms, graceMs, start }
  }

  /** Makes sure that this process serves while `work` is awaited. */
  async #whileServing<T>({ name }: Definition, work: () => Promise<T>): Promise<T> {
    if (!this.workflows.has(name)) {
      throw new CraneError(
        `"${name}" is no longer a workflow, since its module has been executed again; import it anew`,
      )
    }
    const served = this.#test?.serving ?? this.#own
    if (!served) return (this.#isBorrowed ? this.#borrowed! : this.#borrow()).during(work)
    await served.ready
    if (served.names.has(name)) return work()
    throw new CraneError(`workflow "${name}" was defined after the worker had started; define it before`)
  }

  #borrow(): Borrowed {
    const offers = this.#offers(() => this.#connect(), { isQuiet: true })
    const borrowed = (this.#borrowed = outside(() => new Borrowed(offers, () => !!this.#own)))
    const clear = () => this.#borrowed === borrowed && (this.#borrowed = undefined)
    borrowed.done.then(clear, clear)
    return borrowed
  }

  /** Returns the JSON of a run's result. `notes` is set if the script's next process would join the run. */
  async #result(
    server: Server,
    { name }: Definition,
    started: Brief,
    { shows, signal, notes }: { shows?: boolean; signal?: AbortSignal; notes?: Embedded },
  ): Promise<unknown> {
    let run = started
    if (run.status === 'completed') run = await server.summaries.end(run, signal)
    else {
      const held = new AbortController()
      const signals = [signal, server.closed]
      const abort = () => held.abort(signals.find((one) => one?.aborted)?.reason)
      for (const one of signals) one?.throwIfAborted()
      for (const one of signals) one?.addEventListener('abort', abort)
      const onHeld = (description: string) => server.isTest && held.abort(new CraneError(description))
      const unwatch = shows || server.isTest ? outside(() => server.questions.watch(run, onHeld)) : undefined
      try {
        run = await server.summaries.end(run, held.signal)
      } finally {
        for (const one of signals) one?.removeEventListener('abort', abort)
        unwatch?.()
      }
    }
    if (server.raise) server.raise(run)
    else for (const warning of warningsOf(run)) this.#shown.log(run.run_id, warning)
    if (run.status === 'completed') return run.result
    const whole = run as Run
    if (notes && run.status === 'failed' && whole.unknown_outcomes?.length) notes.hasUnknownOutcome = true
    const isKept = !!notes && run.status === 'failed'
    const advice = server.embedded && !this.#own ? retryAdvice(whole, server.questions.place.flag, isKept) : ''
    throw new RunFailed(name, whole, this.#thrown.get(run.run_id), advice)
  }

  #onHeld({ run_id, tool }: Task): void {
    // `run` shows the two calls.
    if (this.#isBorrowed || isReplayWorker()) return
    this.log(
      `workflow ${tool} of run ${run_id} is held, since it differs from its record; see crane runs show ${run_id}`,
    )
  }

  #onThrow({ run_id, tool }: Task, error: unknown): void {
    this.#thrown.delete(run_id)
    this.#thrown.set(run_id, error)
    for (const old of this.#thrown.keys()) {
      if (this.#thrown.size <= KEPT_ERRORS) break
      this.#thrown.delete(old)
    }
    // `run` throws the error itself, and a failed call has been logged where it failed.
    if (this.#isBorrowed || isVerdict(error) || recorded.has(error as object)) return
    this.log(`workflow ${tool} of run ${run_id} has thrown ${inspect(error)}`)
  }
}

/** A result that does not fit its schema comes as JSON. Its run has the warning. */
async function readResult({ output }: Definition, json: unknown): Promise<unknown> {
  return output ? rebuild(output, json, '').catch(() => withFiles(json)) : withFiles(json)
}

/** Whether Crane has started this process with `--work`. */
function isWorkProcess(): boolean {
  return process.env.CRANE_WORK === '1'
}
