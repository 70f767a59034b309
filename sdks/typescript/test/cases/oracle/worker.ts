// Runs the interpreter in Crane. It reports to the oracle on a socket, and is told there when bodies and timers end.

import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { createInterface } from 'node:readline'
import { current, type Handle, Permanent, step, type Workflow } from 'crane-runtime'
import { z } from 'zod'
import { settings, worker } from '../world.js'
import { type Node, runFunction, type World } from './interpreter.js'
import { capture, FAR_MS, hurry, type Timer } from './timers.js'

// Longer than any timer of a trace, so that it is never the one that is skipped.
const UNKNOWN_SECONDS = 5000 * 3600

/** Where a step or a note belongs. */
const origin = z.object({ trial: z.int(), function: z.string(), place: z.string() })
type Origin = z.infer<typeof origin>

/** What the worker keeps for a trial. */
class Trial {
  readonly gates = new Map<string, () => void>()
  readonly timers = new Map<string, Timer>()
  isDismissed = false
}

/** `code` is the JSON of the function's node, and of the seconds that each timer takes. */
const input = z.object({ trial: z.int(), place: z.string(), code: z.string() })
type Input = z.infer<typeof input>

const lease = settings.lease * 1000
const link = connect({ host: '127.0.0.1', port: settings.port, noDelay: true })
const trials = new Map<number, Trial>()
const fired = new Set<string>(settings.fired)

function trialOf(number: number): Trial {
  return trials.get(number) ?? trials.set(number, new Trial()).get(number)!
}

function report({ trial, function: own, place }: Origin, kind: string, content: unknown = ''): void {
  link.write(`${JSON.stringify({ trial, kind, function: own, place, content })}\n`)
}

function obey(command: { trial: number; do: string; place: string }): void {
  const trial = trialOf(command.trial)
  if (command.do === 'finish') trial.gates.get(command.place)?.()
  else if (command.do === 'fire') {
    fired.add(`${command.trial}/${command.place}`)
    const timer = trial.timers.get(command.place)
    if (timer) hurry(timer)
  } else {
    trial.isDismissed = true
    for (const open of trial.gates.values()) open()
    for (const { handle } of trial.timers.values()) clearTimeout(handle)
    trial.gates.clear()
    trial.timers.clear()
  }
}

/** The body of each step. Like a request that is under way, it goes on when it is told to stop. */
async function work(origin: Origin & { fails: boolean }): Promise<string> {
  const [trial, { abortSignal }] = [trialOf(origin.trial), current()]
  const interrupt = () => report(origin, 'interrupt')
  report(origin, 'begin')
  abortSignal.addEventListener('abort', interrupt)
  if (!trial.isDismissed) await new Promise<void>((open) => trial.gates.set(origin.place, open))
  abortSignal.removeEventListener('abort', interrupt)
  report(origin, 'finish')
  if (origin.fails) throw new Permanent('[[declined]]')
  return origin.place
}

const undo = step(`${settings.flow}_undo`, (origin: Origin) => report(origin, 'undo'), { input: origin })
const mail = step('mail', work)
const pay = step('pay', work, { idempotent: false })

/** Makes the calls of one attempt of a function. */
function worldOf({ trial, place: own }: Input, seconds: Record<string, number>): World {
  const ctx = current()
  const runs = new Map<string, Handle<unknown>>()
  const inputOf = (node: Node, place: string) => ({ trial, place, code: JSON.stringify([node, seconds]) })
  return {
    note: (kind, place, content) => report({ trial, function: own, place }, kind, content),
    race: (calls) => ctx.race(calls),
    shield: (call) => ctx.shield(call),

    timer(place, _ticks, set) {
      // In a replay, it is up to the SDK to hold back a timer that has fired until its turn comes.
      const timer = capture(() => set(fired.has(`${trial}/${place}`) ? 1 : FAR_MS))
      trialOf(trial).timers.set(place, timer)
      return timer.made
    },

    call(node, place, signal) {
      const duration = (seconds[place] ?? UNKNOWN_SECONDS) * 1000
      const cancelling = { signal, ...(node.interruptible && { interruptible: true }) }
      switch (node.op) {
        case 'step': {
          const undoing = node.undo ? { undo } : node.clean_up ? { cleanUp: undo } : {}
          const target = (node.pays ? pay : mail).options({ ...cancelling, ...undoing })
          return target({ trial, function: own, place, fails: node.fails })
        }
        case 'sleep':
          return ctx.sleep(duration, { signal })
        case 'signal':
          return ctx.signal(node.name, z.string(), {
            signal,
            ...(node.timeout > 0 && { timeout: duration, default: 'nothing' }),
          })
        case 'start':
          return flow.start(inputOf(node, place)).then((run) => void runs.set(node.name, run))
        case 'result':
          return runs.get(node.name)!.result({ signal })
        default: {
          const limit = node.timeout > 0 && { timeout: duration }
          return flow.options({ ...cancelling, ...limit, child: node.child })(inputOf(node, place))
        }
      }
    },
  }
}

const flow: Workflow<Input, unknown> = worker.workflow(settings.flow, {
  input,
  lease,
  async run(given) {
    const [node, seconds]: [Node, Record<string, number>] = JSON.parse(given.code)
    const world = worldOf(given, seconds)
    if (node.op !== 'workflow' || node.child) world.note('enter', given.place, current().runId)
    const outcome = await runFunction(world, given.place, node)
    if ('error' in outcome) throw new Permanent(`[[${outcome.error}]]`)
    return outcome.value
  },
})

const tick = step('tick', () => {})
const beat: Workflow<{ depth: number }, unknown> = worker.workflow(`${settings.flow}_beat`, {
  input: z.object({ depth: z.int() }),
  lease,
  run: ({ depth }): Promise<unknown> => (depth ? beat.options({ child: true })({ depth: depth - 1 }) : tick()),
})

/** Starts a function over after each call, as the testing kit does, and suspends it whenever it only waits. */
async function serveWithReplays(): Promise<void> {
  const { Server } = await import('crane-runtime/testing')
  const { Upkeep } = await import('../../../dist/engine/upkeep.js')
  const { rest } = Upkeep.prototype
  Upkeep.prototype.rest = function (since) {
    rest.call(this, Math.min(since, performance.now() - 5_000))
  }
  await Object.assign(new Server(''), { url: process.env.CRANE_SERVER }).attach(worker, { replay: true })
  writeFileSync(settings.ready, '')
}

/** A negative control: the SDK lets the body of `result()` run to its end, like that of any step. */
async function makeResultsOrdinary(): Promise<void> {
  const { Calls } = await import('../../../dist/engine/calls.js')
  const { make } = Calls.prototype
  Calls.prototype.make = function (scope, request) {
    if (request.target === 'result_run') Object.assign(request.body!, { onlyWaits: false })
    return make.call(this, scope, request)
  }
}

if (settings.without === 'result_as_wait') await makeResultsOrdinary()
await once(link, 'connect')
createInterface(link).on('line', (line) => obey(JSON.parse(line)))
await (settings.replays ? serveWithReplays() : worker.run())
