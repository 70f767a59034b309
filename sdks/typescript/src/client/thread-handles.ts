// A thread from the outside: its state and its turns, and the ways to stop and to erase it.

import { inspect } from 'node:util'
import type { z } from 'zod'
import { warnIfChanged } from '../engine/changed-values.js'
import { exactJson, exactValue } from '../engine/lenient-outputs.js'
import { checkOptions } from '../engine/options.js'
import { rebuild } from '../engine/recorded-outputs.js'
import { jsonOf, path, query } from '../http/endpoint.js'
import type { Call, Transport } from '../http/transport.js'
import { decode } from '../serialization/decode.js'
import type { Run, ThreadSummary, ThreadView, Turn } from '../serialization/values.js'
import { isInTask, outside } from '../support/context.js'
import type { RunRef } from './client.js'
import { brief, recording, recordRequest, type RequestAttempt, type Verb } from './recorded-requests.js'
import { callingTask, privateKey } from './starter.js'
import { keyFor, withoutKey } from './transaction-requests.js'

const PAGE = 100
const STATE_WAIT = '10s'

/** Whose thread it is. */
export interface ThreadScope {
  /** Only where the server has tenants. Default: inside a run, the tenant of that run. */
  tenant?: string
}

/** Which threads to list. */
export interface ThreadFilter extends ThreadScope {
  name?: string
  /** Default: 100. */
  limit?: number
}

/** Which turns to list. */
export interface TurnFilter {
  /** Only turns with a lower `number`. */
  before?: number
  /** How many of the latest. Default: 100. */
  limit?: number
}

/** What `stop` cancels. */
export interface StopOptions {
  /** The running turn is cancelled only if it is this one. */
  turn?: RunRef
  /** Whether the waiting and the delayed messages are cancelled too. */
  all?: boolean
}

/** A line of runs that hands on a state. It needs no worker. In a workflow's own code, each method is recorded. */
export class Thread {
  readonly name: string
  readonly key: string
  readonly #tenant: string | undefined
  readonly #connect: () => Promise<Transport>

  /** @internal */
  constructor(name: string, key: string | number, scope: ThreadScope, connect: () => Promise<Transport>) {
    checkOptions(scope, ['tenant'], `thread "${name}"`)
    if (typeof key !== 'string' && !Number.isFinite(key)) {
      throw new TypeError(`invalid key ${inspect(key)} of thread "${name}"; use the value of its key, such as 'c-7'`)
    }
    this.name = name
    this.key = String(key)
    this.#tenant = scope.tenant
    this.#connect = connect
  }

  /** Returns the state, which is null until a turn has set one, and the running, waiting and delayed turns. */
  get<S = unknown>(schema?: z.ZodType<S>): Promise<ThreadView<NoInfer<S>>> {
    const read = async (view: ThreadView) => {
      const state = exactValue(view.state ?? null)
      const problem = `the state of thread "${this.name}" does not fit its schema: `
      return { ...view, state: schema && state !== null ? await rebuild(schema, state, problem) : (state as S | null) }
    }
    return this.#request('get', {}, (ask) => ask<ThreadView>('GET', []), read)
  }

  /** Returns the latest turns, oldest first, also those that have not ended and those whose runs are gone. */
  turns({ before, limit = PAGE }: TurnFilter = {}): Promise<Turn[]> {
    return this.#request('turns', { before, limit }, async (ask) => {
      let [turns, cursor] = [[] as Turn[], before]
      do {
        const parameters = { before: cursor, limit: Math.min(limit - turns.length, PAGE) }
        const page = await ask<{ turns: Turn[]; before?: number | null }>('GET', ['turns'], parameters)
        ;[turns, cursor] = [[...page.turns, ...turns], page.before ?? undefined]
      } while (cursor !== undefined && turns.length < limit)
      return turns
    })
  }

  /** Cancels the running turn, and returns the ids of the runs that it has cancelled. The state stays as it was. */
  async stop(options: StopOptions = {}): Promise<string[]> {
    // A misspelled `turn` would cancel another turn.
    checkOptions(options, ['turn', 'all'], `stop of thread "${this.name}"`)
    const data = { turn: typeof options.turn === 'object' ? options.turn.run_id : options.turn, all: options.all }
    const send = (ask: Ask) => ask<{ stopped: string[] }>('POST', ['stop'], {}, { data })
    return this.#request('stop', data, async (ask) => (await send(ask)).stopped)
  }

  /**
   * Erases the state and all turns for good. Needs the role `admin`. Returns the run that does it: `wait` for that.
   *
   * With `turn`, it erases only that turn and the messages that have joined it.
   */
  async erase(options: { turn?: RunRef } = {}): Promise<Run> {
    // A misspelled `turn` would erase all turns.
    checkOptions(options, ['turn'], `erase of thread "${this.name}"`)
    const turn = typeof options.turn === 'object' ? options.turn.run_id : options.turn
    const send = (ask: Ask) => ask<Run>('POST', ['erase'], { turn })
    return this.#request('erase', { turn }, async (ask, inStep) => kept(await send(ask), inStep))
  }

  /**
   * Replaces the state, as a turn of its own, and returns that run. Needs the role `operate`.
   *
   * It waits up to 10 s for the turns before it, but not inside a run.
   */
  async setState(state: unknown): Promise<Run> {
    const exact = exactJson(state ?? null)
    if (exact === undefined)
      void warnIfChanged(state, { name: 'state', what: `thread "${this.name}"`, receiver: 'unknown' })
    const input = { state: exact === undefined ? state : decode(exact) }
    const wait = isInTask() ? undefined : STATE_WAIT
    const key = keyFor('sets the state of a thread', this.#named(input))
    return this.#request('state', input, async (ask, inStep) => {
      const call = { data: { state: (inStep?.input ?? input).state }, key: inStep?.key ?? key ?? privateKey() }
      return kept(await ask<Run>('PUT', ['state'], { wait }, call), inStep)
    })
  }

  #request<J, T = J>(
    verb: keyof typeof VERBS,
    input: object,
    send: (ask: Ask, inStep?: RequestAttempt) => Promise<J>,
    read: (json: J) => T | Promise<T> = (json) => json as unknown as T,
  ): Promise<T> {
    const { name, key } = this
    const tenant = this.#tenant ?? callingTask()?.tenant
    const ask: Ask = async (method, segments, parameters, call) => {
      const target = path('threads', name, ...segments) + query({ key, tenant, ...parameters })
      return json(await this.#connect(), method, target, call)
    }
    const [scope, named, action] = [recording(), this.#named(input), WITHOUT_KEY[verb]]
    const plain = () => outside(() => send(ask))
    if (!scope) return (action ? withoutKey(action, named, plain) : plain()).then(read)
    return recordRequest(scope, VERBS[verb], named, (inStep) => send(ask, inStep), { read: (one) => read(one as J) })
  }

  #named(input: object): object {
    return { thread: this.name, key: this.key, tenant: this.#tenant, ...input }
  }
}

const VERBS = {
  get: 'get_thread',
  turns: 'list_turns',
  stop: 'stop_thread',
  erase: 'erase_thread',
  state: 'set_thread_state',
} satisfies Record<string, Verb>

const WITHOUT_KEY: Partial<Record<keyof typeof VERBS, string>> = { stop: 'stops a thread', erase: 'erases a thread' }

/** Sends a request to a route below the thread's own. */
type Ask = <T>(
  method: string,
  segments: string[],
  parameters?: Record<string, string | number | undefined>,
  call?: Call,
) => Promise<T>

/** Returns the threads that have been written to. */
export async function listThreads(transport: Transport, filter: ThreadFilter): Promise<ThreadSummary[]> {
  const { name, tenant, limit = PAGE } = filter
  const threads: ThreadSummary[] = []
  let after: string | undefined
  do {
    const target = `/threads${query({ name, tenant, after, limit: Math.min(limit - threads.length, PAGE) })}`
    const page = await json<{ threads: ThreadSummary[]; next?: string | null }>(transport, 'GET', target)
    threads.push(...page.threads)
    after = page.next ?? undefined
  } while (after && threads.length < limit)
  return threads
}

function kept(run: Run, inStep: RequestAttempt | undefined): Run {
  return inStep ? brief(run) : run
}

async function json<T>(transport: Transport, method: string, target: string, call?: Call): Promise<T> {
  return jsonOf(await transport.request(method, target, call)) as T
}
