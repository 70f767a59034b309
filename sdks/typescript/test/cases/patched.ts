// Prints what has changed in this process at each stage of using the SDK. With an argument, it adds changes of its own.

import channels from 'node:diagnostics_channel'
import { builtinModules, createRequire, syncBuiltinESMExports } from 'node:module'
import { z } from 'zod'

const require = createRequire(import.meta.url)
const modules = builtinModules.filter((name) => !/^(_|node:|(sys|domain|repl|wasi|punycode|process)$)/.test(name))
const mcp = {
  Client: class {
    callTool() {}
    listTools() {}
  },
}
const subscribed = new Set<string | symbol>()
const { subscribe } = channels
channels.subscribe = (name, listener) => (subscribed.add(name), subscribe(name, listener))
syncBuiltinESMExports()

/** The globals, the functions of Node's modules and classes, the listeners and the subscriptions, by their names. */
function snapshot(): Map<string, unknown> {
  const found = new Map<string, unknown>()
  const seen = new Set<unknown>([globalThis])
  const queue: [path: string, holder: unknown, depth: number][] = modules.map((name) => [name, require(name), 3])
  for (const key of Reflect.ownKeys(globalThis)) {
    const name =
      typeof key === 'string' ? key : `globalThis[Symbol.for('${key.description}')]`.replace(/@[^']+/, '@VERSION')
    found.set(name, Reflect.get(globalThis, key))
    if (typeof key === 'string') queue.push([key, found.get(key), 2])
  }
  queue.push(['undici.getGlobalDispatcher()', Reflect.get(globalThis, Symbol.for('undici.globalDispatcher.1')), 1])
  queue.push(['mcp', mcp, 3])
  for (const [path, holder, depth] of queue) {
    if (!depth || Object(holder) !== holder || seen.has(holder) || path === 'process._events') continue
    seen.add(holder)
    for (const [key, { value, get }] of Object.entries(Object.getOwnPropertyDescriptors(holder))) {
      if (typeof (get ?? value) === 'function' && key !== 'constructor') found.set(`${path}.${key}`, get ?? value)
      queue.push([`${path}.${key}`, value, depth - 1])
    }
  }
  for (const event of process.eventNames()) found.set(`process.on('${String(event)}')`, process.listenerCount(event))
  for (const name of subscribed) if (channels.hasSubscribers(name)) found.set(`subscribe('${String(name)}')`, true)
  return found
}

// Node and zod load some of their parts at the first use.
await Promise.all(modules.map((name) => import(`node:${name}`)))
z.object({}).parse({})
snapshot()
const before = snapshot()

function changes(): string[] {
  const now = snapshot()
  return [...new Set([...before.keys(), ...now.keys()])].filter((name) => !Object.is(before.get(name), now.get(name)))
}

const { instrument, running, workflow } = await import('crane-runtime')
const imported = changes()
const flow = workflow('patched', { run: changes })
const worker = await running()
const serving = await flow.run()
await worker.stop()
const stopped = changes()
instrument({ mcp: mcp.Client })
if (process.argv[2]) {
  require('node:dns').lookupService = () => {}
  process.on('SIGHUP', () => {})
  channels.subscribe('other', () => {})
}
console.log(JSON.stringify({ imported, serving, stopped, instrumented: await flow.run() }))
