// Tells the person at the terminal what the runs of `workflow.run` wait for, and takes the answers.

import { setTimeout as sleep } from 'node:timers/promises'
import type { Client } from '../client/client.js'
import { withoutBar } from '../client/progress-bar.js'
import { ApiError } from '../errors.js'
import { decode } from '../serialization/decode.js'
import { encode } from '../serialization/encode.js'
import type { OpenWait } from '../serialization/values.js'
import type { Brief, Summaries } from './summaries.js'

const POLL_MS = 300
// The node offers a worker's code version to the held runs within this time.
const OFFER_MS = 2_000
// Each costs a request at every look.
const MOST_TURNS = 8
const PROMPTS: Record<string, string | undefined> = {
  approval: 'y or n, and a comment if you like: ',
  ask: 'answer: ',
  outcome: 'assume JSON, repeat, fail or look: ',
}

type DivergentCall = NonNullable<OpenWait['divergence']>['recorded'][number]

/** Where the runs are, and how the command line gets there. */
export interface Place {
  client: Client
  summaries: Summaries
  /** The flag of the commands, with a space before it. */
  flag: string
  /** Whether the server has so few runs that the parents of all that wait can be looked up. */
  isPrivate: boolean
  /** Whether a test runs there, which nobody watches. */
  isTest: boolean
}

/** Watches the waits of some runs and their children, with one request for all of them. */
export class Questions {
  readonly #runs = new Map<string, Set<(description: string) => void>>()
  readonly #roots = new Map<string, string>()
  /** The ids of the watched runs that are turns of threads, and so may wait for another turn. */
  readonly #turns = new Set<string>()
  /** The waits that have been shown. Each is aborted when it is over. */
  readonly #shown = new Map<string, AbortController>()
  /** When the holds began in which runs were joined just now. New code may end those by itself. */
  readonly #earlierHolds = new Set<string>()
  /** Whether the server has not refused `outcomes`, as a node of an earlier release does. */
  #hasOutcomes = true
  #asking = Promise.resolve()
  #polling: AbortController | undefined

  constructor(
    readonly place: Place,
    readonly log: (message: string) => void,
  ) {}

  /** Watches a run until the returned function is called. */
  watch({ run_id: runId, waiting_for: wait, thread }: Brief, onHeld: (description: string) => void): () => void {
    if (wait?.kind === 'diverged' && wait.since) {
      const hold = `${runId} ${wait.since}`
      this.#earlierHolds.add(hold)
      setTimeout(() => this.#earlierHolds.delete(hold), OFFER_MS).unref()
    }
    const watchers = this.#runs.get(runId) ?? new Set()
    this.#runs.set(runId, watchers.add(onHeld))
    if (thread) this.#turns.add(runId)
    if (!this.#polling) void this.#poll((this.#polling = new AbortController()).signal)
    return () => {
      watchers.delete(onHeld)
      if (!watchers.size) for (const all of [this.#runs, this.#turns]) all.delete(runId)
      if (this.#runs.size) return
      this.#polling?.abort()
      this.#polling = undefined
      this.#roots.clear()
      this.#retain(new Set())
    }
  }

  async #poll(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      try {
        await sleep(POLL_MS, undefined, { signal })
        await this.#look(signal)
      } catch (error) {
        // The wait for the result reports a server that is gone.
        if (error instanceof ApiError && error.status === 403) return
      }
    }
  }

  async #look(signal: AbortSignal): Promise<void> {
    const open = new Set<string>()
    const waits = await this.#waits()
    const runs = waits.length ? await this.#withTurnsAhead() : this.#runs
    for (const wait of waits) {
      const watchers = runs.get(wait.run_id) ?? runs.get(await this.#root(wait.run_id))
      if (signal.aborted) return
      if (!watchers || this.#earlierHolds.has(`${wait.run_id} ${wait.since}`)) continue
      const key = `${wait.run_id} ${wait.step} ${wait.since}`
      open.add(key)
      if (wait.kind === 'diverged') for (const onHeld of watchers) onHeld(describe(wait))
      if (this.#shown.has(key) || this.place.isTest) continue
      const over = new AbortController()
      this.#shown.set(key, over)
      const whole = wait.call?.cut && (await this.#wholeArguments(wait))
      const show = () => this.log(`${describe(wait, whole)}\n  ${command(wait, this.place.flag)}`)
      if (!prompt(wait) || !process.stdin.isTTY || !process.stderr.isTTY) show()
      else
        this.#asking = this.#asking.then(() =>
          over.signal.aborted ? undefined : (show(), withoutBar(() => this.#ask(wait, over.signal))),
        )
    }
    this.#retain(open)
  }

  /** The arguments that the list has cut, if they can be read. */
  async #wholeArguments({ run_id: runId, step, since }: OpenWait): Promise<object | undefined> {
    const approvals = await this.place.summaries.approvals(runId, step).catch(() => [])
    return approvals.find((approval) => approval.since === since)?.call?.arguments
  }

  #waits(): Promise<OpenWait[]> {
    const outcomes = this.#hasOutcomes
    return this.place.client.waits({ outcomes, limit: 100 + this.#runs.size }).catch((error: unknown) => {
      if (!outcomes || !(error instanceof ApiError && error.status === 400)) throw error
      this.#hasOutcomes = false
      return this.#waits()
    })
  }

  /** The watchers by run. A message also watches the turn that it waits for, or that has taken it. */
  async #withTurnsAhead(): Promise<Map<string, Set<(description: string) => void>>> {
    if (!this.#turns.size) return this.#runs
    const runs = new Map(this.#runs)
    for (const runId of [...this.#turns].slice(0, MOST_TURNS)) {
      const { joined, waiting_for: wait } = await this.place.summaries.get(runId)
      const ahead = joined ?? wait?.turn
      if (ahead) runs.set(ahead, new Set([...(runs.get(ahead) ?? []), ...(runs.get(runId) ?? [])]))
    }
    return runs
  }

  #retain(open: Set<string>): void {
    for (const [key, over] of this.#shown) {
      if (open.has(key)) continue
      over.abort()
      this.#shown.delete(key)
    }
  }

  async #root(runId: string): Promise<string> {
    if (!this.place.isPrivate || this.#runs.has(runId)) return runId
    if (!this.#roots.has(runId)) {
      const { parent } = await this.place.summaries.get(runId)
      this.#roots.set(runId, parent ? await this.#root(parent) : runId)
    }
    return this.#roots.get(runId) ?? runId
  }

  async #ask(wait: OpenWait, over: AbortSignal): Promise<void> {
    const { createInterface } = await import('node:readline/promises')
    // The terminal's own line editing leaves Ctrl-C a signal.
    const terminal = createInterface({ input: process.stdin, output: process.stderr, terminal: false })
    const closed = new Promise<undefined>((resolve) => terminal.once('close', () => resolve(undefined)))
    try {
      while (!over.aborted) {
        const line = await Promise.race([terminal.question(prompt(wait)!, { signal: over }), closed])
        if (line === undefined) return
        const problem = await this.#answer(wait, line.trim()).catch((error: Error) => error.message)
        if (!problem) return
        this.log(problem)
      }
    } catch {
      // The question was answered elsewhere.
    } finally {
      terminal.close()
    }
  }

  /** Sends what a line means, or returns what is wrong with it. */
  async #answer(wait: OpenWait, line: string): Promise<string | undefined> {
    const { client } = this.place
    if (wait.kind === 'outcome') return settle(client, wait, line)
    if (wait.kind === 'approval') {
      const [, word, comment] = /^(y|yes|n|no)(?:[\s,]+(.*))?$/i.exec(line) ?? []
      if (!word) return 'type y or n'
      await client[/^y/i.test(word) ? 'approve' : 'reject'](wait, wait.step, { comment })
    } else if (!line) return 'type an answer'
    else await client.answer(wait, wait.step, wait.schema?.type === 'string' ? line : typed(line, wait))
    return undefined
  }
}

/** Sends what a line says about a call in doubt, or returns why the question stays. */
async function settle(client: Client, wait: OpenWait, line: string): Promise<string | undefined> {
  if (line === 'look') return client.tryNow(wait, wait.step).then(() => 'looking the call up again')
  const [, json] = /^assume\s+(.+)$/.exec(line) ?? []
  if (json) await client.settle(wait, wait.step, 'assume', { output: decode(json) })
  else if (line === 'repeat' || line === 'fail') await client.settle(wait, wait.step, line)
  else return "type assume and the call's result if it has had its effect, or else repeat or fail"
  return undefined
}

function typed(line: string, { schema }: OpenWait): unknown {
  if (schema?.type === 'boolean' && /^(y|yes|n|no)$/i.test(line)) return /^y/i.test(line)
  try {
    return decode(line)
  } catch {
    return line
  }
}

function describe({ run_id, step, kind, text, divergence, call, outcome, warning }: OpenWait, whole?: object): string {
  const show = ({ target, input }: DivergentCall) => `${target} ${encode(input, 'input') ?? ''}`
  // A question may have paragraphs. They are indented further than its values and the advice.
  const question = (text ?? '').replaceAll('\n', '\n    ')
  const lines = [`${step} of run ${run_id} ${kind === 'signal' ? 'waits for the signal' : 'asks:'} ${question}`]
  if (divergence) {
    lines[0] = `run ${run_id} is held: ${divergence.reason}`
    if (divergence.call) lines.push(`  new call: ${show(divergence.call)}`)
    if (divergence.error) lines.push(`  error:    ${divergence.error}`)
    for (const call of divergence.recorded) lines.push(`  recorded: ${show(call)} (${call.step})`)
  }
  // The question that Crane words itself has the arguments already.
  const { reference, error, problem, late_result: late } = outcome ?? {}
  const values = whole ?? (call?.text ? call.arguments : outcome?.arguments)
  for (const fields of [values ?? {}, { reference, error, 'look-up': problem, 'late result': late }]) {
    const given = Object.entries(fields).filter(([, value]) => value !== undefined)
    lines.push(...given.map(([name, value]) => `  ${name.replaceAll('\n', ' ')}: ${encode(value, name)}`))
  }
  if (call?.cut && !whole) lines.push(`  long arguments are cut; to see them whole: crane runs show ${run_id}`)
  if (warning) lines.push(`  ${warning}`)
  return lines.join('\n')
}

/** The answers that a held run accepts, and when to give each. An unknown outcome has no result to keep. */
function choices({ divergence }: OpenWait): Record<string, string> {
  const fail = 'to fail the workflow'
  if (divergence?.error) return { fail }
  if (!divergence?.call) return { repeat: 'to let the code end without the recorded calls', fail }
  return divergence.may_keep === false
    ? { fail, repeat: 'to make the new call, once you know that the earlier one had no effect' }
    : {
        keep: 'to use the recorded result',
        repeat: 'to make the new call as well, which may repeat an effect',
        fail,
      }
}

function prompt(wait: OpenWait): string | undefined {
  return wait.kind === 'diverged' ? `${Object.keys(choices(wait)).join(' or ')}: ` : PROMPTS[wait.kind]
}

function command(wait: OpenWait, flag: string): string {
  const { run_id, step, kind, text } = wait
  const where = `${run_id} ${word(kind === 'signal' ? (text ?? '') : step)}${flag}`
  if (kind === 'approval') return `to answer: crane runs approve ${where}   # or reject, in place of approve`
  if (kind === 'signal') return `to continue: crane runs signal ${where} --data JSON`
  if (kind === 'outcome') {
    const answer = `crane runs answer ${where}`
    return `if it has had its effect: ${answer} --assume JSON\n  if not: ${answer} --repeat   # or --fail`
  }
  if (kind !== 'diverged') return `to answer: crane runs answer ${where} --data JSON`
  const lines = Object.entries(choices(wait)).map(
    ([answer, why]) => `${why}: crane runs answer ${where} --data ${answer}`,
  )
  return [...lines, `changed code is tried by itself; after another fix: crane runs try-now ${where}`].join('\n  ')
}

/** A text as one word for a shell. */
export function word(text: string): string {
  return /^[\w.:/@=-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`
}
