// Runs the interpreter without Crane. It answers each line of its input with all that happens until nothing is left to do.

import { createInterface } from 'node:readline'
import { setImmediate as idle } from 'node:timers/promises'
import { Failure, type Node, type Outcome, runFunction, type World } from './interpreter.js'
import { capture, FAR_MS, isPending, type Timer } from './timers.js'

type Command =
  | { do: 'enter'; place: string; node: Node }
  | { do: 'end'; place: string; outcome: Outcome }
  | { do: 'fire'; place: string }
  | { do: 'reset' }

/** A call, which is a promise that the oracle ends. */
interface Call {
  place: string
  resolve(value: unknown): void
  reject(error: unknown): void
}

const messages: object[] = []
const open = new Map<string, Call>()
const calls = new WeakMap<object, Call>()
const races = new WeakMap<object, Promise<unknown>[]>()
const timers = new Map<string, Timer>()

function giveUp(call: Call | undefined, kind: 'drop' | 'abort', reason: unknown): void {
  if (!call || !open.delete(call.place)) return
  messages.push({ kind, place: call.place })
  call.reject(reason)
}

/** A loser that is itself a `ctx.race` is dropped with all its calls. */
function drop(promise: Promise<unknown>): void {
  races.get(promise)?.forEach(drop)
  giveUp(calls.get(promise), 'drop', new DOMException('lost', 'AbortError'))
}

async function decide(promises: Promise<unknown>[]): Promise<unknown> {
  try {
    return await Promise.race(promises)
  } finally {
    promises.forEach(drop)
  }
}

function worldOf(ownPlace: string): World {
  return {
    note: (kind, place, content) => void messages.push({ kind, function: ownPlace, place, content }),

    timer(place, ticks, set) {
      messages.push({ kind: 'timer', place, ticks })
      const timer = capture(() => set(FAR_MS))
      timers.set(place, timer)
      return timer.made
    },

    call(node, place, signal) {
      if (signal?.aborted) return Promise.reject(signal.reason)
      messages.push({ kind: 'call', place, node })
      const promise = new Promise((resolve, reject) => open.set(place, { place, resolve, reject }))
      const call = open.get(place)!
      calls.set(promise, call)
      signal?.addEventListener('abort', () => giveUp(call, 'abort', signal.reason))
      return promise
    },

    race(promises) {
      const promise = decide(promises)
      races.set(promise, promises)
      return promise
    },

    shield: async (promise) => await promise,
  }
}

function obey(command: Command): void {
  if (command.do === 'enter') {
    const world = worldOf(command.place)
    void runFunction(world, command.place, command.node).then((outcome) => world.note('end', command.place, outcome))
  } else if (command.do === 'end') {
    const [call, { outcome }] = [open.get(command.place)!, command]
    open.delete(command.place)
    if ('error' in outcome) call.reject(new Failure(outcome.error))
    else call.resolve(outcome.value)
  } else if (command.do === 'fire') {
    const { handle } = timers.get(command.place)!
    handle._onTimeout!()
    clearTimeout(handle)
  } else {
    for (const { handle } of timers.values()) clearTimeout(handle)
    timers.clear()
    open.clear()
  }
}

for await (const line of createInterface(process.stdin)) {
  obey(JSON.parse(line))
  await idle()
  const pending = [...timers].filter(([, timer]) => isPending(timer)).map(([place]) => place)
  console.log(JSON.stringify({ messages: messages.splice(0), timers: pending }))
}
