// The program of the session's thread: it declares the tools, and then connects a session to the tools' thread.

import { parentPort, workerData } from 'node:worker_threads'
import { ApiError, embeddedUrls } from '../errors.js'
import { endpoints, path } from '../http.js'
import { Ledger } from './ledger.js'
import { Nodes } from './nodes.js'
import type { Command, Notice, Setup } from './protocol.js'
import { Session } from './session.js'

/** The tool or workflow whose declaration is on its way. */
let declaring: string | undefined

function send(notice: Notice): void {
  parentPort?.postMessage(notice)
}

function handle(session: Session, command: Command): void {
  switch (command.type) {
    case 'finish':
      return session.finish(command.task, command)
    case 'progress':
      return session.progress(command.task, command.item)
    case 'leave':
      return session.leave(command.task, command.isReleased)
    case 'drain':
      return session.drain()
    case 'close':
      return void session.close(command.timeoutMs).then(() => send({ type: 'closed' }))
  }
}

async function serve(setup: Setup): Promise<void> {
  if (setup.isEmbedded && setup.server) embeddedUrls.add(setup.server)
  const nodes = new Nodes(endpoints(setup), (message) => send({ type: 'log', message }))
  const tools: { name: string; schema: string }[] = []
  const identity = { worker: setup.name, session: setup.session, group: setup.group, tools }
  const ledger = new Ledger(identity, setup.slots, setup.workflowSlots)
  const session = new Session(nodes, ledger, send)
  parentPort?.on('message', (command: Command) => handle(session, command))
  for (const [name, body] of setup.declarations) {
    declaring = name
    const response = await nodes.request({ method: 'PUT', path: path('tools', name), body, timeoutMs: 10_000 })
    tools.push({ name, schema: JSON.parse(response).schema })
  }
  declaring = undefined
  if (!setup.isQuiet) nodes.log(`serving ${tools.map(({ name }) => name).join(', ')} for ${nodes.current.url}`)
  send({ type: 'ready' })
  await session.run()
}

try {
  await serve(workerData as Setup)
} catch (error) {
  if (!(error instanceof ApiError)) throw error
  // An error loses its class on the way between threads.
  send({ type: 'refused', status: error.status, body: error.body, declaring })
}
