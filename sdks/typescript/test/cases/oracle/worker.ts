// Runs the interpreter in Crane, and reports all that it does to the oracle.

import { current, type Handle, Permanent, step, type Workflow } from 'crane-runtime'
import { z } from 'zod'
import { settings, worker } from '../world.js'
import { type Node, runFunction, type World } from './interpreter.js'
import { lease, type Origin, origin, report, serve, setTimer, wordFor } from './link.js'

// Longer than any timer of a trace, so that it is never the one that is skipped.
const UNKNOWN_SECONDS = 5000 * 3600

/** `code` is the JSON of the function's node, and of the seconds that each timer takes. */
const input = z.object({ trial: z.int(), place: z.string(), code: z.string() })
type Input = z.infer<typeof input>

/** The body of each step. Like a request that is under way, it goes on when it is told to stop. */
async function work(origin: Origin & { fails: boolean }): Promise<string> {
  const { abortSignal } = current()
  const interrupt = () => report(origin, 'interrupt')
  report(origin, 'begin')
  abortSignal.addEventListener('abort', interrupt)
  await wordFor(origin.trial, origin.place)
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
    timer: (place, _ticks, set) => setTimer(trial, place, set),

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
await serve()
