// Carries out a program of sdks/tests/workflows/oracle with the language's own constructs. Whatever would need Crane
// goes to a `World`.

/** A node of a program. Each kind has only some of these members. */
export interface Node {
  op: string
  id: number | string
  name: string
  error: string
  ticks: number
  turns: number
  timeout: number
  pays: boolean
  interruptible: boolean
  undo: boolean
  clean_up: boolean
  fails: boolean
  child: boolean
  /** Whether the tries of a `retry` have the same places, and so make equal calls. */
  equal?: boolean
  branches: Node[][]
  body: Node[]
  meanwhile: Node[]
  handler: Node[]
  cleanup: Node[]
}

export type Outcome = { value: unknown } | { error: string }

/** One attempt of a function. */
export interface World {
  note(kind: string, place: string, content: unknown): void
  /** Calls what sets a timer of the language, with its delay. */
  timer<T>(place: string, ticks: number, set: (ms: number) => T): T
  call(node: Node, place: string, signal: AbortSignal | undefined): Promise<unknown>
  /** `ctx.race`. */
  race(calls: Promise<unknown>[]): Promise<unknown>
  /** `ctx.shield`. */
  shield(call: Promise<unknown>): Promise<unknown>
}

/** Where a node runs. Each call gets the `signal`. */
interface Scope {
  world: World
  turns: string
  signal?: AbortSignal
}

/** An error of a program. Its text survives any wrapping on the way from a step or from another run. */
export class Failure extends Error {
  constructor(text: string) {
    super(`[[${text}]]`)
  }
}

const ERRORS: Record<string, string> = {
  AbortError: 'cancelled',
  TimeoutError: 'timeout',
  OutcomeUnknown: 'unknown outcome',
}

/** Runs the function of a program, a workflow or a started run. */
export async function runFunction(world: World, place: string, node: Node): Promise<Outcome> {
  const scope = { world, turns: place.slice(String(node.id).length) }
  try {
    const sleep = { op: 'sleep', id: `${node.id}.begin`, ticks: node.ticks } as Node
    if (node.ticks) await world.call(sleep, placeOf(sleep, scope), undefined)
    return { value: (await run(node.body, scope)) ?? null }
  } catch (error) {
    return { error: describe(error) }
  }
}

/** A text that is the same with and without Crane. */
function describe(error: unknown): string {
  if (error instanceof AggregateError) return error.errors.map(describe).sort().join(' and ')
  const { name, message, kind } = error as Error & { kind?: string }
  if (kind === 'timeout') return 'out of time'
  return /\[\[(.*?)\]\]/.exec(message)?.[1] ?? ERRORS[name] ?? `${name}: ${message}`
}

function placeOf(node: Node, scope: Scope): string {
  return `${node.id}${scope.turns}`
}

function turn(scope: Scope, number: number): Scope {
  return { ...scope, turns: `${scope.turns}.${number}` }
}

function under(scope: Scope, signal: AbortSignal): Scope {
  return { ...scope, signal: scope.signal ? AbortSignal.any([scope.signal, signal]) : signal }
}

/** The value of a single node, or else the list of all values. A single call keeps its own promise, for `ctx.race`. */
function run(body: Node[], scope: Scope): Promise<unknown> {
  if (body.length === 1) return perform(body[0]!, scope)
  const promise = sequence(body, scope)
  promise.catch(() => {})
  return promise
}

async function sequence(body: Node[], scope: Scope): Promise<unknown> {
  const values = []
  for (const node of body) values.push(await perform(node, scope))
  return values
}

function perform(node: Node, scope: Scope): Promise<unknown> {
  const [{ world, signal }, place] = [scope, placeOf(node, scope)]
  const promise = constructs[node.op]?.(node, scope) ?? world.call(node, place, signal)
  promise.then(
    (value) => world.note('outcome', place, { value: value ?? null }),
    (error) => world.note('outcome', place, { error: describe(error) }),
  )
  return promise
}

function branches(node: Node, scope: Scope): Promise<unknown>[] {
  return node.branches.map((branch) => run(branch, scope))
}

const constructs: Record<string, (node: Node, scope: Scope) => Promise<unknown>> = {
  async loop(node, scope) {
    const values = []
    for (let number = 0; number < node.turns; number++) values.push(await run(node.body, turn(scope, number)))
    return values
  },

  async retry(node, scope) {
    for (let number = 0; ; number++) {
      try {
        return await run(node.body, node.equal ? scope : turn(scope, number))
      } catch (error) {
        if (number === node.turns - 1) throw error
      }
    }
  },

  async attempt(node, scope) {
    try {
      return await run(node.body, scope)
    } catch (error) {
      return [describe(error), await run(node.handler, scope)]
    }
  },

  /** A clean-up does not get the signal that may have been the reason for it. */
  async always(node, scope) {
    try {
      return await run(node.body, scope)
    } finally {
      await run(node.cleanup, { ...scope, signal: undefined })
    }
  },

  throw: (node) => Promise.reject(new Failure(node.error)),
  'Promise.all': (node, scope) => Promise.all(branches(node, scope)),
  'Promise.any': (node, scope) => Promise.any(branches(node, scope)),
  'Promise.race': (node, scope) => Promise.race(branches(node, scope)),
  'ctx.race': (node, scope) => scope.world.race(branches(node, scope)),
  'ctx.shield': (node, scope) => scope.world.shield(run(node.body, scope)),
  'without the signal': async (node, scope) => run(node.body, { ...scope, signal: undefined }),
  spawn: async (node, scope) => void run(node.body, scope),

  async 'Promise.allSettled'(node, scope) {
    const ends = await Promise.allSettled(branches(node, scope))
    return ends.map((end) => (end.status === 'fulfilled' ? end.value : describe(end.reason)))
  },

  async 'Promise.race, abort the rest'(node, scope) {
    const controller = new AbortController()
    try {
      return await Promise.race(branches(node, under(scope, controller.signal)))
    } finally {
      controller.abort()
    }
  },

  async 'Promise.race in a loop'(node, scope) {
    const open = branches(node, turn(scope, 0))
    const values = []
    for (let number = 1; ; number++) {
      const winner = await Promise.race(open.map((promise, index) => promise.then(() => index)))
      values.push(await open[winner], await run(node.body, turn(scope, number)))
      if (number === node.turns) return values
      open[winner] = run(node.branches[winner]!, turn(scope, number))
    }
  },

  async 'Promise.race with setTimeout'(node, scope) {
    let timer: NodeJS.Timeout | undefined
    const late = new Promise((resolve) => {
      timer = scope.world.timer(placeOf(node, scope), node.ticks, (ms) =>
        setTimeout(() => resolve('still running'), ms),
      )
    })
    try {
      return await Promise.race([run(node.body, scope), late])
    } finally {
      clearTimeout(timer)
    }
  },

  async 'AbortSignal.timeout'(node, scope) {
    const signal = scope.world.timer(placeOf(node, scope), node.ticks, (ms) => AbortSignal.timeout(ms))
    return run(node.body, under(scope, signal))
  },

  async AbortController(node, scope) {
    const controller = new AbortController()
    const started = run(node.body, under(scope, controller.signal))
    try {
      await run(node.meanwhile, scope)
    } finally {
      controller.abort()
    }
    return started.catch(describe)
  },
}
