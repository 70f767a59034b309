// Runs the interpreter in Crane, with steps that pay into the oracle's ledger. Each note names its run and claim.

import { randomUUID } from 'node:crypto'
import { current, type Handle, Permanent, step, type Workflow } from 'crane-runtime'
import { z } from 'zod'
import { settings, worker } from '../world.js'
import { type Node, runFunction, type World } from './interpreter.js'
import { lease, report, serve, setTimer, wordFor } from './link.js'

const HOUR_MS = 3_600_000
const timeout = settings.timeout * 1000

const request = z.object({ trial: z.int(), claim: z.string() })
type Request = z.infer<typeof request>

/** `code` is the JSON of the function's node. */
const input = request.extend({ code: z.string() })
type Input = z.infer<typeof input>

/** A node, with what the ledger's programs add. */
type PayingNode = Node & { safeguards: string[]; approve: boolean; own_timeout: boolean }

function tell({ trial, claim }: Request, kind: string, content: object, run = current().runId): void {
  report({ trial, function: run, place: claim }, kind, content)
}

/** Like a request that is under way, it goes on when it is told to stop. */
function askOracle(given: Request, kind: string, content: object = {}): Promise<string> {
  const ticket = randomUUID()
  tell(given, kind, { ticket, ...content })
  return wordFor(given.trial, ticket)
}

function resultOf(word: string): string {
  if (word === 'lose') throw new Error('[[lost]]')
  if (word === 'decline') throw new Permanent('[[declined]]')
  return 'receipt'
}

async function search(given: Request): Promise<string | undefined> {
  const word = await askOracle(given, 'search', { reference: current().reference })
  return ['nothing', 'dismiss'].includes(word) ? undefined : resultOf(word)
}

const refund = step(
  `${settings.flow}_refund`,
  (given: Request) => tell(given, 'refund', { key: current().key, reference: current().reference }),
  { input: request },
)
const mail = step('mail', async (given: Request) => resultOf(await askOracle(given, 'mail')))

const OPTIONS = {
  none: {},
  reference: {},
  once: { idempotent: false },
  ask: { reconcile: 'ask' },
  search: { reconcile: search },
} as const
const SAFEGUARDS = Object.keys(OPTIONS) as (keyof typeof OPTIONS)[]

/** Successive versions of the code take turns in giving the step the first safeguard and the second. */
function paymentStep(safeguards: typeof SAFEGUARDS) {
  const safeguard = safeguards[settings.generation % 2]!
  const pay = async (given: Request) => {
    // Crane notices that a step reads its reference.
    const reference = safeguard === 'none' ? '' : current().reference
    return resultOf(await askOracle(given, 'pay', { key: current().key, safeguard, reference }))
  }
  return step(['pay', ...safeguards].join('_'), pay, settings.without === 'safeguards' ? {} : OPTIONS[safeguard])
}

const pairs = SAFEGUARDS.flatMap((first) => SAFEGUARDS.map((second) => [first, second]))
const payments = new Map(pairs.map((pair) => [pair.join(), paymentStep(pair)]))

/** What a function has kept of a call. A call that it has dropped, or that has failed, is `over`. */
interface Kept {
  state: 'open' | 'read' | 'over'
  signal: AbortSignal | undefined
}

/** Makes the calls of one attempt of a function. */
class PayingWorld implements World {
  private readonly ctx = current()
  private readonly runs = new Map<string, Handle<unknown>>()
  private readonly counts = new Map<string, number>()
  private readonly kept = new Map<string, Kept[]>()
  private readonly byPromise = new Map<Promise<unknown>, Kept>()

  constructor(private readonly own: Request) {}

  /** The ledger is the judge, and outcomes do not matter. */
  note(): void {}

  shield(call: Promise<unknown>): Promise<unknown> {
    return this.ctx.shield(call)
  }

  race(calls: Promise<unknown>[]): Promise<unknown> {
    const race = this.ctx.race(calls)
    const dropLosers = () => {
      for (const kept of calls.map((call) => this.byPromise.get(call))) if (kept?.state === 'open') kept.state = 'over'
    }
    race.then(dropLosers, dropLosers)
    return race
  }

  timer<T>(place: string, ticks: number, set: (ms: number) => T): T {
    return setTimer(this.own.trial, this.report('timer', this.requestAt(place), { ticks }), set)
  }

  call(node: Node, place: string, signal: AbortSignal | undefined): Promise<unknown> {
    const given = this.requestAt(place)
    const equal = this.kept.get(given.claim) ?? []
    const isKept = (one: Kept) => one.state === 'read' || (one.state === 'open' && !one.signal?.aborted)
    // An abort rejects the promise, but the call goes on, and its caller does not hear of its end.
    const mayRun = (one: Kept) => one.state === 'open' || (one.state === 'over' && one.signal?.aborted)
    this.report('call', given, {
      op: node.op,
      ticks: node.ticks ?? 0,
      key: this.ctx.key,
      number: equal.length + 1,
      kept: equal.filter(isKept).length,
      is_running: equal.some(mayRun),
    })
    const promise = this.make(node as PayingNode, given, signal)
    const kept: Kept = { state: 'open', signal }
    promise.then(
      () => (kept.state = 'read'),
      () => (kept.state = 'over'),
    )
    this.kept.set(given.claim, [...equal, kept])
    this.byPromise.set(promise, kept)
    return promise
  }

  private requestAt(place: string): Request {
    return { trial: this.own.trial, claim: `${this.own.claim}/${place}` }
  }

  /** Returns a name for what is reported, which is the same in a replay. */
  private report(kind: string, given: Request, content: object): string {
    const count = (this.counts.get(given.claim) ?? 0) + 1
    this.counts.set(given.claim, count)
    const name = `${this.ctx.key}:${given.claim}#${count}`
    tell(given, kind, { name, ...content }, this.ctx.runId)
    return name
  }

  private make(node: PayingNode, given: Request, signal: AbortSignal | undefined): Promise<unknown> {
    const cancelling = { signal, ...(node.interruptible && { interruptible: true }) }
    const inputOf = () => ({ ...given, code: JSON.stringify(node) })
    switch (node.op) {
      case 'step': {
        if (!node.pays) return mail.options(cancelling)(given)
        const options = { signal, ...(node.undo && { undo: refund }), ...(node.approve && { approve: true }) }
        return payments.get(node.safeguards.join())!.options(options)(given)
      }
      case 'sleep':
        return this.ctx.sleep(node.ticks * HOUR_MS, { signal })
      case 'signal':
        return this.ctx.signal(node.name, z.string(), { signal })
      case 'start':
        return flow.start(inputOf()).then((run) => void this.runs.set(node.name, run))
      case 'result':
        return this.runs.get(node.name)!.result({ signal })
      default: {
        const isOwn = node.timeout > 0 && node.own_timeout
        const limit = node.timeout > 0 && !isOwn && { timeout }
        return (isOwn ? timedFlow : flow).options({ ...cancelling, ...limit, child: node.child })(inputOf())
      }
    }
  }
}

async function run(given: Input): Promise<unknown> {
  const node: Node = JSON.parse(given.code)
  // A claim has the places of the calls around it, so the turns begin anew.
  const outcome = await runFunction(new PayingWorld(given), String(node.id), node)
  if ('error' in outcome) throw new Permanent(`[[${outcome.error}]]`)
  return outcome.value
}

const flow: Workflow<Input, unknown> = worker.workflow(settings.flow, { input, lease, run })
const timedFlow: Workflow<Input, unknown> = worker.workflow(`${settings.flow}_timed`, { input, lease, timeout, run })

await serve()
