// Connects a worker to its server: a configured one, the embedded node of the folder, or that of a test.
// It serves there, and starts the runs of workflows.

import { randomUUID } from 'node:crypto'
import { hostname } from 'node:os'
import { parse } from 'node:path'
import { inspect } from 'node:util'
import { Client, type RunRef } from './client.js'
import { CodeVersion } from './code-version.js'
import { ApiError, CraneError, Permanent, recorded, RunFailed } from './errors.js'
import { files, withFiles } from './files/value.js'
import { type Connection, endpoints, path } from './http.js'
import { attach, type Embedded } from './link/embedded.js'
import { Handle } from './link/handle.js'
import { Questions, word } from './link/questions.js'
import {
  explainKey,
  headerKey,
  isDeclared,
  note,
  openRunAdvice,
  retryAdvice,
  runWithSameFiles,
  submission,
} from './link/runs.js'
import { Serving } from './link/serving.js'
import { isReplayWorker, replayConnection, replayGroup, withoutTriggers } from './replay-worker.js'
import { clients, privateKey } from './starter.js'
import { hidden } from './tokens.js'
import type { Tool } from './tool.js'
import { Transport } from './transport.js'
import { isPayload, type Run } from './values.js'
import type { WorkerOptions } from './worker.js'
import { Instance } from './worker/instance.js'
import type { Task } from './worker/protocol.js'
import { isVerdict } from './worker/verdict.js'
import { register, workers } from './workers.js'
import type { Definition, RunOptions, Starter } from './workflow.js'
import { type Errand, recording, recordRequest } from './workflow/others.js'
import { rebuild } from './workflow/outputs.js'
import { currentScope, inTool, isInTask, outside, serving } from './workflow/scope.js'
import { Shown, warningsOf } from './workflow/warnings.js'

// Each request names all held tasks, and must have room for a result beside them.
const MAX_SLOTS = 1_000
const MAX_WORKFLOW_SLOTS = 4_000
// A short run ends within the request that starts it.
const FIRST_WAIT_MS = 250
// The next `run` of a script finds the worker still there.
const LINGER_MS = 25
const EXIT_MS = 1_000
const KEPT_ERRORS = 100

/** A server, and the ways to it. */
interface Server {
  connection: Connection
  client: Client
  questions: Questions
  embedded?: Embedded
  /** Whether it is that of a test. */
  isTest?: boolean
  /** In a test: takes the warnings of each run that has been awaited. */
  raise?: (run: Run) => void
}

/** A worker that serves only because runs are awaited. */
interface Borrowed {
  serving: Serving
  /** Rejects each wait for a run. */
  waiting: Set<(error: unknown) => void>
  linger?: NodeJS.Timeout
}

/** The link of each worker, for the testing kit. */
export const links = new WeakMap<object, Link>()

/** The private part of a `Worker`. */
export class Link implements Starter {
  readonly workflows = new Map<string, Definition>()
  readonly codeVersion: CodeVersion
  #server: Promise<Server> | undefined
  /** The test's server, with the worker that serves there. */
  #test: { server: Server; serving: Serving } | undefined
  /** The worker that the program has started itself. */
  #own: Serving | undefined
  #borrowed: Borrowed | undefined
  #workOnly: Promise<never> | undefined
  readonly #shown = new Shown((line) => this.log(line))
  readonly #declared = new Set<Definition>()
  /** What the functions of the latest failed runs have thrown. */
  readonly #thrown = new Map<string, unknown>()

  constructor(
    readonly options: WorkerOptions,
    readonly tools: Map<string, Tool<never, unknown>>,
  ) {
    this.codeVersion = new CodeVersion(options)
    register(this)
  }

  get isServing(): boolean {
    return !!(this.#test ?? this.#own ?? this.#borrowed)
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

  /** Starts to serve, at the program's request. A worker without workflows gets no embedded node unless it `embeds`. */
  serve(embeds = this.workflows.size > 0): Serving {
    const own = this.#serve(
      embeds || isReplayWorker() ? () => this.#connect() : async () => this.#at(this.options),
      this.options,
    )
    this.#own = own
    this.#count(own)
    const clear = () => this.#own === own && (this.#own = undefined)
    own.done.then(clear, clear)
    return own
  }

  /** Serves until SIGTERM or Ctrl-C. */
  async serveUntilSignal(): Promise<void> {
    const own = this.serve()
    await own.untilSignal()
    setTimeout(() => own.isIdle || process.exit(), EXIT_MS).unref()
  }

  stop(): void {
    this.#own?.stop()
  }

  /** Serves for the server of a test, which gets the runs of the workflows meanwhile. */
  serveTest(url: string, replays: boolean, raise: (run: Run) => void): Serving {
    const server = { ...this.#at({ server: url, token: this.options.token, proxy: '' }, undefined, true), raise }
    const serving = this.#serve(async () => server, { ...this.options, graceMs: 0, onReady: undefined }, { replays })
    const test = (this.#test = { server, serving })
    this.#count(serving)
    const clear = () => this.#test === test && (this.#test = undefined)
    serving.done.then(clear, clear)
    return serving
  }

  async run(definition: Definition, input: unknown, options: RunOptions): Promise<unknown> {
    if (isReplayWorker()) return this.#serveReplays(definition)
    const isScript = !isInTask() && !this.#test
    if (isScript && isWorkProcess() && (this.#workOnly || !this.#own)) {
      // The code behind this call expects a result, and so it must not run.
      return (this.#workOnly ??= this.serveUntilSignal().then(() => process.exit()))
    }
    const isNoted = isScript && !this.#own && options.key === undefined
    const server = await this.#connect()
    const { embedded } = server
    const notes = isNoted ? embedded : undefined
    const nextKey = () => headerKey(options) ?? (notes ? note(notes, definition, input, options) : privateKey())
    const firstKey = nextKey()
    return this.#whileServing(definition, async () => {
      const mayJoin = notes?.resumed
      const more = { workerGroup: embedded?.group, wait: mayJoin ? undefined : FIRST_WAIT_MS }
      const submit = (key: string) =>
        server.client.submit({ ...submission(definition, input, options), ...more, key }).catch((error: unknown) => {
          const earlier = mayJoin ? runWithSameFiles(error, input) : undefined
          return earlier ? server.client.get(earlier) : explainKey(error, options)
        })
      let run = await submit(firstKey)
      // A person has given up a run with an unknown outcome.
      while (mayJoin && run.status === 'failed' && (await server.client.get(run)).outcomes_checked) {
        run = await submit(nextKey())
      }
      if (mayJoin && Date.parse(run.created_at) < notes.attachedAt) {
        this.log(`joining run ${run.run_id} of ${definition.name}, which this script had started before it was stopped`)
        notes.mentioned.add(run.run_id)
      } else if (mayJoin) {
        const { flag } = server.questions.place
        for (const advice of await openRunAdvice(server.connection, notes, definition.name, flag)) this.log(advice)
      }
      return readResult(definition, await this.#result(server, definition, run, { shows: true, notes }))
    })
  }

  start(definition: Definition, input: unknown, options: RunOptions): Promise<Handle<unknown>> {
    const scope = recording()
    if (!scope) return this.#start(definition, input, options)
    const start = async ({ key, input: recorded }: Errand) =>
      (await this.#start(definition, recorded.input, { ...options, key: options.key ?? key })).runId
    const read = async (runId: unknown) => this.#handle(await this.#connect(), definition, runId as string)
    return recordRequest(scope, 'start', { workflow: definition.name, input, key: options.key }, start, { read })
  }

  async #start(definition: Definition, input: unknown, options: RunOptions): Promise<Handle<unknown>> {
    if (isReplayWorker()) return this.#serveReplays(definition)
    const server = await this.#connect()
    const { client, connection, embedded } = server
    const submit = () =>
      client.submit({ ...submission(definition, input, options), key: headerKey(options) ?? privateKey() })
    const declare = () =>
      new Transport(endpoints(connection), 15_000).request('PUT', path('tools', definition.name), {
        data: definition.declaration,
        repeat: true,
      })
    const served = this.#test?.serving ?? this.#own
    await served?.ready
    // The declarations on a shared server belong to its workers, which may run newer code than this process.
    if (embedded && !served && !this.#declared.has(definition)) {
      await declare()
      this.#declared.add(definition)
    }
    const run = await submit().catch(async (error: unknown) => {
      if (!(error instanceof ApiError) || ![404, 422].includes(error.status)) return explainKey(error, options)
      if (await isDeclared(connection, definition.name)) throw error
      await declare().catch(() => Promise.reject(error))
      return submit()
    })
    return this.#handle(server, definition, run.run_id, run)
  }

  async handle(definition: Definition, run: RunRef): Promise<Handle<unknown>> {
    const server = await this.#connect()
    const runId = typeof run === 'string' ? run : run.run_id
    const found = await this.#handle(server, definition, runId).get()
    return this.#handle(server, definition, found.run_id, currentScope() ? undefined : found)
  }

  /** Takes the place of `run` and `start` in a replay worker. The code behind them expects a run, so it must not go on. */
  #serveReplays({ name }: Definition): Promise<never> {
    const scope = currentScope()
    if (!scope) return (this.#workOnly ??= (this.#own?.done ?? this.serveUntilSignal()).then(() => process.exit()))
    const problem = `a replay cannot start a run of "${name}"; start it in a step, which the record answers`
    scope.attempt.bodies.fail(scope, new Permanent(problem))
    return new Promise(() => {})
  }

  #handle(server: Server, definition: Definition, runId: string, known?: Run): Handle<unknown> {
    const wait = (signal?: AbortSignal) => {
      const result = async () => this.#result(server, definition, known ?? (await server.client.get(runId)), { signal })
      // An embedded node may have no other worker.
      return server.embedded ? this.#whileServing(definition, result) : result()
    }
    return new Handle(runId, server.client, wait, (json) => readResult(definition, json))
  }

  #connect(): Promise<Server> {
    if (this.#test) return Promise.resolve(this.#test.server)
    if (isReplayWorker()) return (this.#server ??= (async () => this.#at(replayConnection(this.options)))())
    const { server, dataDir } = this.options
    if (server || process.env.CRANE_SERVER) return (this.#server ??= (async () => this.#at(this.options))())
    return (this.#server ??= outside(() => attach(dataDir, this.log)).then(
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
    const place = { client, flag: flag ?? '', isPrivate: !!embedded || isTest, isTest }
    return { connection, client, embedded, isTest, questions: new Questions(place, this.log) }
  }

  /** Steps that need a workflow refuse to run without one for as long as this worker serves. */
  #count({ done }: Serving): void {
    if (!this.workflows.size) return
    serving.count++
    const end = () => serving.count--
    done.then(end, end)
  }

  #serve(connect: () => Promise<Server>, options: WorkerOptions, { replays = false, isQuiet = false } = {}): Serving {
    const { name = defaultName(), slots = 64, workflowSlots = 1_000, graceMs = 25_000 } = options
    const { tools, workflows, log } = this
    if (!tools.size && !workflows.size) {
      throw new CraneError('missing tools; call worker.tool or worker.workflow before the worker starts')
    }
    checkSlots('slots', slots, MAX_SLOTS)
    checkSlots('workflowSlots', workflowSlots, MAX_WORKFLOW_SLOTS)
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
    const code = hasWorkflows && { workflowSlots, version: this.codeVersion.read() }
    const refusesNewRuns = !replaying && !this.codeVersion.takesNewRuns()
    const start = async (onReady: () => void) => {
      const { connection, embedded, isTest } = await connect()
      const session = embedded ? embedded.session + (embedded.sessions++ ? `.${embedded.sessions}` : '') : randomUUID()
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
        ...replaying,
        ...code,
      }
      return new Instance(setup, {
        call(task, context, nodes) {
          const call = () => tools.get(task.tool)!(task.input as never, context)
          // Tracking the context slows all promises down, so it is left out where nothing would use it.
          const isTracked = hasWorkflows || files.isUsed || clients.areUsed || task.labels
          return isTracked ? inTool({ nodes, task: task.task, calling: task }, call) : call()
        },
        isIdempotent: (tool) => tools.get(tool)?.declaration.idempotent !== false,
        errors,
        logger,
        log,
        onReady() {
          onReady()
          options.onReady?.()
        },
        workflows: {
          ...{ slots: workflowSlots, errors, logger, replays, log, shown: this.#shown },
          code: (attempt) => workflows.get(attempt.task.tool)!.code(attempt),
          onHeld: (task) => this.#onHeld(task),
          onThrow: (task, error) => this.#onThrow(task, error),
        },
      })
    }
    return outside(() => new Serving(new Set(declarations.map(([name]) => name)), graceMs, start))
  }

  /** Makes sure that this process serves while `work` is awaited. */
  async #whileServing<T>({ name }: Definition, work: () => Promise<T>): Promise<T> {
    const size = this.tools.size + this.workflows.size
    const served = this.#test?.serving ?? this.#own
    if (served) {
      if (!served.names.has(name)) {
        throw new CraneError(`workflow "${name}" was defined after the worker had started; define it before`)
      }
      await served.ready
      return work()
    }
    if (!this.#borrowed || (this.#borrowed.serving.names.size !== size && !this.#borrowed.serving.signal)) {
      this.#borrowed = this.#borrow()
    }
    const borrowed = this.#borrowed
    clearTimeout(borrowed.linger)
    serving.count++
    let leave!: () => void
    try {
      // A race with a promise that lives as long as the worker would keep every result.
      return await new Promise<T>((resolve, reject) => {
        borrowed.waiting.add(reject)
        leave = () => borrowed.waiting.delete(reject)
        if (!borrowed.serving.signal) borrowed.serving.ready.then(work).then(resolve, reject)
      })
    } finally {
      leave()
      serving.count--
      if (!borrowed.waiting.size) borrowed.linger = setTimeout(() => this.#giveBack(borrowed), LINGER_MS)
    }
  }

  #borrow(): Borrowed {
    const serving = this.#serve(() => this.#connect(), this.options, { isQuiet: true })
    const borrowed: Borrowed = { serving, waiting: new Set() }
    const end = (error: unknown) => {
      if (this.#borrowed === borrowed) this.#borrowed = undefined
      for (const reject of borrowed.waiting) reject(error)
    }
    serving.untilSignal().then(() => {
      const { signal } = serving
      // The steps have had their time, and the signal has its usual effect.
      if (signal && !process.listenerCount(signal)) process.kill(process.pid, signal)
      end(new CraneError(`${signal} has stopped the worker; the run continues when a worker serves its workflow again`))
    }, end)
    return borrowed
  }

  #giveBack(borrowed: Borrowed): void {
    if (borrowed.serving.signal) return
    if (this.#borrowed === borrowed) this.#borrowed = undefined
    borrowed.serving.stop()
  }

  /** Returns the JSON of a run's result. `notes` is set if the script's next process would join the run. */
  async #result(
    server: Server,
    { name }: Definition,
    started: Run,
    { shows, signal, notes }: { shows?: boolean; signal?: AbortSignal; notes?: Embedded },
  ): Promise<unknown> {
    let run = started
    if (run.status !== 'completed' || isPayload(run.result)) {
      const held = new AbortController()
      const abort = () => held.abort(signal?.reason)
      signal?.throwIfAborted()
      signal?.addEventListener('abort', abort)
      const onHeld = (description: string) => server.isTest && held.abort(new CraneError(description))
      const unwatch = shows || server.isTest ? outside(() => server.questions.watch(run, onHeld)) : undefined
      try {
        run = await server.client.wait(run, { signal: held.signal })
      } finally {
        signal?.removeEventListener('abort', abort)
        unwatch?.()
      }
    }
    if (server.raise) server.raise(run)
    else for (const warning of warningsOf(run)) this.#shown.log(run.run_id, warning)
    if (run.status === 'completed') return run.result
    if (notes && run.status === 'failed' && run.unknown_outcomes?.length) notes.hasUnknownOutcome = true
    const isKept = !!notes && run.status === 'failed'
    const advice = server.embedded && !this.#own ? retryAdvice(run, server.questions.place.flag, isKept) : ''
    throw new RunFailed(name, run, this.#thrown.get(run.run_id), advice)
  }

  #onHeld({ run_id, tool }: Task): void {
    // `run` shows the two calls.
    if (this.#borrowed || isReplayWorker()) return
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
    if (this.#borrowed || isVerdict(error) || recorded.has(error as object)) return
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

function checkSlots(name: string, slots: number, most: number): void {
  if (Number.isInteger(slots) && slots >= 1 && slots <= most) return
  throw new CraneError(`invalid ${name} ${slots}; use 1 to ${most}, and more processes for more`)
}

function defaultName(): string {
  // A label has at most 128 bytes.
  const script = Buffer.from(parse(process.argv[1] ?? 'node').name).toString('utf8', 0, 48)
  return `${script}@${hostname().slice(0, 64)}:${process.pid}`
}
