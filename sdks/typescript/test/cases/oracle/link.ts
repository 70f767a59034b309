// What the oracle's workers share. They report on a socket, and are told there when bodies and timers end.

import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { createInterface } from 'node:readline'
import { step, type Workflow } from 'crane-runtime'
import { z } from 'zod'
import { settings, worker } from '../world.js'
import { capture, FAR_MS, hurry, type Timer } from './timers.js'

/** Where a step or a note belongs. */
export const origin = z.object({ trial: z.int(), function: z.string(), place: z.string() })
export type Origin = z.infer<typeof origin>

/** What the worker keeps for a trial. */
class Trial {
  readonly gates = new Map<string, (word: string) => void>()
  readonly timers = new Map<string, Timer>()
  isDismissed = false
}

export const lease = settings.lease * 1000
const link = connect({ host: '127.0.0.1', port: settings.port, noDelay: true })
const connected = once(link, 'connect')
const trials = new Map<number, Trial>()
const fired = new Set<string>(settings.fired)

function trialOf(number: number): Trial {
  return trials.get(number) ?? trials.set(number, new Trial()).get(number)!
}

export function report({ trial, function: own, place }: Origin, kind: string, content: unknown = ''): void {
  link.write(`${JSON.stringify({ trial, kind, function: own, place, content })}\n`)
}

/** Waits until the oracle tells a body what to do. That is `dismiss` if the trial is over. */
export function wordFor(number: number, place: string): Promise<string> {
  const trial = trialOf(number)
  return trial.isDismissed ? Promise.resolve('dismiss') : new Promise((open) => trial.gates.set(place, open))
}

/** Calls what sets a timer of the language, which the oracle can then fire. */
export function setTimer<T>(trial: number, place: string, set: (ms: number) => T): T {
  // In a replay, it is up to the SDK to hold back a timer that has fired until its turn comes.
  const timer = capture(() => set(fired.has(`${trial}/${place}`) ? 1 : FAR_MS))
  trialOf(trial).timers.set(place, timer)
  return timer.made
}

export async function serve(): Promise<void> {
  await connected
  createInterface(link).on('line', (line) => obey(JSON.parse(line)))
  await (settings.replays ? serveWithReplays() : worker.run())
}

function obey(command: { trial: number; do: string; place: string }): void {
  const trial = trialOf(command.trial)
  if (command.do === 'fire') {
    fired.add(`${command.trial}/${command.place}`)
    const timer = trial.timers.get(command.place)
    if (timer) hurry(timer)
  } else if (command.do === 'dismiss') {
    trial.isDismissed = true
    for (const open of trial.gates.values()) open('dismiss')
    for (const { handle } of trial.timers.values()) clearTimeout(handle)
    trial.gates.clear()
    trial.timers.clear()
  } else trial.gates.get(command.place)?.(command.do)
}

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

const tick = step('tick', () => {})
const beat: Workflow<{ depth: number }, unknown> = worker.workflow(`${settings.flow}_beat`, {
  input: z.object({ depth: z.int() }),
  lease,
  run: ({ depth }): Promise<unknown> => (depth ? beat.options({ child: true })({ depth: depth - 1 }) : tick()),
})
