// Each `callTool` of the official MCP client as a step, with the delivery that the tool's hints allow.

import { createRequire } from 'node:module'
import { resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { Request } from '../engine/call.js'
import { make } from '../engine/calls.js'
import { afterPreparing } from '../engine/drops.js'
import { canonical } from '../engine/identity.js'
import { encodeInput, members } from '../engine/options.js'
import type { Scope } from '../engine/scope.js'
import { OutcomeUnknown, Permanent } from '../errors.js'
import { isReplayWorker, refuseUnrecorded } from '../protocol/replay-worker.js'
import { withoutEffect } from '../protocol/verdicts.js'
import type { Invocation } from '../support/callables.js'
import { isOutputRefused, protocolCode, rulesOutDoubt } from './mcp-proofs.js'

const MODULES = ['@modelcontextprotocol/sdk/client/index.js', '@modelcontextprotocol/client']
const MOST_PAGES = 100

interface Hints {
  readOnlyHint?: boolean
  idempotentHint?: boolean
}

interface Params {
  name: string
  arguments?: object
}

interface Result {
  isError?: boolean
  content?: { text?: string }[]
}

interface McpClient {
  callTool(params: Params, ...rest: unknown[]): Promise<unknown>
  listTools(params?: { cursor: string }): Promise<{
    tools: { name: string; annotations?: Hints }[]
    nextCursor?: string
  }>
  getServerVersion?(): { name: string } | undefined
}

/** The class `Client` of the MCP SDK, or one with the same two methods. */
export interface McpClientClass {
  prototype: { callTool(...args: never[]): unknown; listTools(...args: never[]): unknown }
}

/** The server or the tool has refused the call with an error of the protocol. */
class McpError extends Permanent {
  override name = 'McpError'
}

const hints = new WeakMap<McpClient, Map<string, Hints>>()

/** The classes of clients that `instrument` was given or has found, until they are patched. */
export const mcpClasses = new Set<McpClientClass>()

/** Makes a call of `callTool` a step. */
export function onCallTool(
  { original, self, args }: Invocation<McpClient['callTool']>,
  scope: Scope,
): Promise<unknown> {
  const [client, params] = [self as McpClient, args[0]]
  // A replay gets every result from the record, so it need not ask the server for hints.
  const found = isReplayWorker() ? Promise.resolve({}) : hintsOf(client, params)
  return afterPreparing<Hints>(found, (known) =>
    make(scope, () => request(client, params, known, () => original.apply(client, args))),
  )
}

/** Rejects a call outside of a workflow in a replay worker, which must have no effects. */
export function refuseInReplayWorker({ args }: Invocation<McpClient['callTool']>): Promise<void> | undefined {
  return isReplayWorker() ? Promise.resolve(`MCP tool "${args[0].name}"`).then(refuseUnrecorded) : undefined
}

/** Adds the classes that the program or this package can import. A module cannot be patched without loading it. */
export async function findMcpClasses(): Promise<void> {
  const require = createRequire(resolve(process.argv[1] ?? 'index.js'))
  const attempts = MODULES.flatMap((name) => [
    () => import(name),
    // The package has one build for `require`, and one beside it for `import`.
    async () => require.cache[require.resolve(name)]?.exports,
    async () =>
      import(
        pathToFileURL(require.resolve(name))
          .href.replace('/cjs/', '/esm/')
          .replace(/\.cjs$/, '.mjs')
      ),
  ])
  for (const attempt of attempts) {
    const { Client } = ((await attempt().catch(() => undefined)) ?? {}) as { Client?: McpClientClass }
    if (Client) mcpClasses.add(Client)
  }
}

/** Without a list of the tools there are no hints, which is the careful choice. */
async function hintsOf(client: McpClient, { name }: Params): Promise<Hints> {
  const known = hints.get(client) ?? new Map<string, Hints>()
  hints.set(client, known)
  let cursor: string | undefined
  for (let pages = 0; !known.has(name) && pages < MOST_PAGES && (!pages || cursor); pages++) {
    const page = await client.listTools(cursor ? { cursor } : undefined).catch(() => undefined)
    for (const tool of page?.tools ?? []) known.set(tool.name, tool.annotations ?? {})
    cursor = page?.nextCursor
  }
  return known.get(name) ?? {}
}

function request(client: McpClient, params: Params, known: Hints, call: () => Promise<unknown>): Request {
  const { name, arguments: input = {} } = params
  const pure = known.readOnlyHint === true
  const isIdempotent = pure || known.idempotentHint === true
  const json = encodeInput(input, `MCP tool "${name}"`)
  const run = () => judged(call, isIdempotent)
  return {
    kind: 'step',
    target: name,
    name: undefined,
    // Two servers may have tools of one name.
    identity: canonical([input, client.getServerVersion?.()?.name]),
    members: members('step', name, json, { pure: pure || undefined, idempotent: isIdempotent }),
    keeps: false,
    isGuarded: !pure,
    signal: undefined,
    read: (output) => output,
    remedy: 'use one client of the MCP server for both, or put each agent into a step of its own',
    body: { run, write: JSON.stringify, isIdempotent, timeoutMs: undefined, fn: client, self: undefined },
  }
}

async function judged(call: () => Promise<unknown>, isIdempotent: boolean): Promise<unknown> {
  const result = await call().catch((error: unknown) => Promise.reject(classified(error, isIdempotent)))
  const { isError, content = [] } = (result ?? {}) as Result
  const text = isError ? content.flatMap((part) => part.text ?? []).join('\n') : ''
  if (!isIdempotent && isOutputRefused(text)) throw new OutcomeUnknown(text)
  return result
}

function classified(error: unknown, isIdempotent: boolean): unknown {
  if (!rulesOutDoubt(error)) {
    return isIdempotent
      ? error
      : new OutcomeUnknown(error instanceof Error ? error.message : String(error), { cause: error })
  }
  const refusal = error as Error & { data?: unknown }
  const code = protocolCode(refusal)
  if (code === undefined) return withoutEffect(refusal)
  return Object.assign(new McpError(refusal.message), { code, data: refusal.data })
}
