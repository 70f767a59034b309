// The program of the session's thread: it declares the tools, and then connects a session to the tools' thread.

import { parentPort, workerData } from 'node:worker_threads'
import { ApiError, embeddedUrls } from '../errors.js'
import { endpoints, path } from '../http.js'
import { Ledger } from './ledger.js'
import { Nodes } from './nodes.js'
import type { Command, Notice, Setup } from './protocol.js'
import { Session } from './session.js'

const PARENT_MS = 500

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
      return session.leave(command.task, command.isReleased, command.isWorking)
    case 'returned':
      return session.returned(command.task)
    case 'drain':
      return session.drain()
    case 'close':
      return void session.close(command.timeoutMs).then(() => send({ type: 'closed' }))
  }
}

async function serve(setup: Setup): Promise<void> {
  // A process whose event loop is blocked does not see the pipe to its parent close.
  if (setup.parent) setInterval(() => process.ppid === setup.parent || process.kill(process.pid, 'SIGKILL'), PARENT_MS)
  if (setup.isEmbedded && setup.server) embeddedUrls.add(setup.server)
  const nodes = new Nodes(endpoints(setup), (message) => send({ type: 'log', message }))
  const tools: (string | { name: string; schema: string })[] = []
  const { version, refusesNewRuns } = setup
  // A node of an earlier release refuses this member, so it is sent only when it matters.
  const newRuns = refusesNewRuns ? { new_runs: false } : {}
  const identity = { worker: setup.name, session: setup.session, group: setup.group, tools, ...newRuns }
  const ledger = new Ledger(identity, setup.slots, setup.workflowSlots, version)
  const session = new Session(nodes, ledger, send)
  parentPort?.on('message', (command: Command) => handle(session, command))
  for (const [name, body] of setup.declarations) {
    declaring = name
    const request = { path: path('tools', name), timeoutMs: 10_000 }
    // The declarations belong to the workers that take new runs.
    const query = refusesNewRuns ? '?new_runs=false' : ''
    const declare = () => nodes.request({ ...request, path: request.path + query, method: 'PUT', body })
    if (setup.isReplayWorker) {
      // The declarations belong to the real workers, so a replay worker polls for its workflows by name alone.
      await nodes.request({ ...request, method: 'GET' }).catch((error: unknown) => {
        return error instanceof ApiError && error.status === 404 ? declare() : Promise.reject(error)
      })
      tools.push(name)
    } else tools.push({ name, schema: JSON.parse(await declare()).schema })
  }
  declaring = undefined
  const names = setup.declarations.map(([name]) => name).join(', ')
  const served = setup.isReplayWorker ? `replays of ${names || 'no workflow'}` : names
  const terms = (version ? ` with code version ${version}` : '') + (refusesNewRuns ? ', taking no new runs' : '')
  if (!setup.isQuiet) nodes.log(`serving ${served} for ${nodes.current.url}${terms}`)
  send({ type: 'ready' })
  // Without any, another worker of this program has the workflows.
  if (tools.length) await session.run()
}

try {
  await serve(workerData as Setup)
} catch (error) {
  if (!(error instanceof ApiError)) throw error
  // An error loses its class on the way between threads.
  send({ type: 'refused', status: error.status, body: error.body, declaring })
}
