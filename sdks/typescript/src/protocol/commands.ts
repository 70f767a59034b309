// One start of a worker in the session's thread: it declares the tools, and then connects a session to the tools' thread.

import type { MessagePort } from 'node:worker_threads'
import { lookUpTool } from '../compat.js'
import { ApiError, embeddedUrls, Unrecognized } from '../errors.js'
import { endpoints, path } from '../http/endpoint.js'
import { Nodes } from '../http/nodes.js'
import { Lease } from './lease.js'
import { Ledger } from './ledger.js'
import { type Command, LOOK_UP_SLOTS, type Notice, type Setup } from './messages.js'
import { Session } from './session.js'

const PARENT_MS = 500

interface SessionState {
  session?: Session
  /** Polls for look-ups, with slots of its own, so that tools which hang cannot keep them waiting. */
  lookUps?: Session
  /** The tool or workflow whose declaration is on its way. */
  declaring?: string
  isOver: boolean
  send(notice: Notice): void
}

/** Does what a service commands. Several services may follow each other. */
export function obey(port: MessagePort): void {
  let state: SessionState
  port.on('message', (command: Command) => {
    if (command.type === 'start') state = start(command.setup, new Lease(command.lease), port)
    else if (state.session) handle(state.session, command, state)
  })
}

function start(setup: Setup, lease: Lease, port: MessagePort): SessionState {
  const own: SessionState = {
    isOver: false,
    send(notice) {
      if (!own.isOver) port.postMessage(notice)
      own.isOver ||= notice.type === 'closed'
    },
  }
  serve(setup, lease, own).catch((error: unknown) => {
    // An error loses its class on the way between threads.
    if (error instanceof ApiError) {
      own.send({ type: 'refused', status: error.status, body: error.body, declaring: own.declaring })
    } else if (error instanceof Unrecognized) {
      own.send({ type: 'unrecognized', message: error.message })
    } else if (!own.isOver) {
      // Unlike a rejection, this ends the thread under any flags.
      setImmediate(() => {
        throw error
      })
    }
  })
  return own
}

function handle(main: Session, command: Command, { lookUps, send }: SessionState): void {
  const session = lookUps && 'task' in command && lookUps.ledger.running.has(command.task) ? lookUps : main
  switch (command.type) {
    case 'finish':
      return session.finish(command.task, command)
    case 'progress':
      return session.progress(command.task, command.item, command.step)
    case 'referenced':
      return session.noteReference(command.task)
    case 'leave':
      return session.leave(command.task, command.isReleased, command.isWorking)
    case 'goingOn':
      return void session.ledger.goingOn.set(command.task, command.calls)
    case 'returned':
      return session.returned(command.task)
    case 'timeout':
      return session.late.timeOut(command.task)
    case 'late':
      // What a look-up returns is not the result of its call.
      return session === main ? session.keepLate(command) : undefined
    case 'settle':
      return void session.settle().then(() => send({ type: 'settled' }))
    case 'drain':
      lookUps?.drain()
      return session.drain()
    case 'close':
      return void Promise.all([main, lookUps].map((one) => one?.close(command.timeoutMs))).then(() =>
        send({ type: 'closed' }),
      )
  }
}

async function serve(setup: Setup, lease: Lease, own: SessionState): Promise<void> {
  const { send } = own
  // A process whose event loop is blocked does not see the pipe to its parent close.
  if (setup.parent) setInterval(() => process.ppid === setup.parent || process.kill(process.pid, 'SIGKILL'), PARENT_MS)
  if (setup.isEmbedded && setup.server) embeddedUrls.add(setup.server)
  const nodes = new Nodes(endpoints(setup), (message) => send({ type: 'log', message }), setup.hasServed)
  const tools: (string | { name: string; schema: string })[] = []
  const { version, refusesNewRuns } = setup
  // A node of an earlier release refuses this member, so it is sent only when it matters.
  const newRuns = refusesNewRuns ? { new_runs: false } : {}
  const identity = { worker: setup.name, session: setup.session, group: setup.group, tools, ...newRuns }
  const ledger = new Ledger(identity, setup.slots, setup.workflowSlots, version)
  const session = (own.session = new Session(nodes, ledger, send, lease))
  if (setup.lookUps.length) {
    const names = setup.lookUps.map(lookUpTool)
    const looking = { worker: setup.name, session: `${setup.session}.0`, group: setup.group, tools: names }
    own.lookUps = new Session(nodes, new Ledger(looking, LOOK_UP_SLOTS), send)
  }
  for (const [name, body] of setup.declarations) {
    own.declaring = name
    const request = { path: path('tools', name), timeoutMs: 10_000 }
    // The declarations belong to the workers that take new runs.
    const query = refusesNewRuns ? '?new_runs=false' : ''
    const declare = () =>
      nodes.request({ ...request, path: request.path + query, method: 'PUT', body }, () => own.isOver)
    if (setup.isReplayWorker) {
      // The declarations belong to the real workers, so a replay worker polls for its workflows by name alone.
      await nodes.request({ ...request, method: 'GET' }).catch((error: unknown) => {
        return error instanceof ApiError && error.status === 404 ? declare() : Promise.reject(error)
      })
      if ('workflow' in JSON.parse(body)) tools.push(name)
    } else {
      const stored = JSON.parse(await declare()) as { schema: string }
      warnOfKept(name, stored, body, nodes)
      tools.push({ name, schema: stored.schema })
    }
  }
  own.declaring = undefined
  nodes.hasServed = true
  const names = setup.declarations.map(([name]) => name).join(', ')
  const served = setup.isReplayWorker ? `replays of ${names || 'no workflow'}` : names || 'later definitions'
  const terms = (version ? ` with code version ${version}` : '') + (refusesNewRuns ? ', taking no new runs' : '')
  if (!setup.isQuiet) nodes.log(`serving ${served} for ${nodes.current.url}${terms}`)
  send({ type: 'ready' })
  // Without any, another worker of this program has the workflows, or a later service will.
  if (tools.length) await Promise.all([session.run(), own.lookUps?.run()])
}

/** The node keeps the protections of a tool, so that an old worker which restarts does not drop them. */
function warnOfKept(name: string, stored: Record<string, unknown>, declared: string, { log }: Nodes): void {
  for (const option of ['approve', 'reconcile']) {
    if (!stored[option] || option in JSON.parse(declared)) continue
    log(
      `warning: tool "${name}" keeps the option \`${option}\` that earlier code set; ` +
        `to remove it, set ${option}: false`,
    )
  }
}
