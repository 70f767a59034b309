// Helpers for tests: call a tool without a server, or start a real server.

import { type ChildProcess, spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve, sep } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { Client } from './client.js'
import { CraneError } from './errors.js'
import { type Context, testContext, type Tool } from './tool.js'
import { Worker } from './worker.js'

const START_MS = 60_000
/** The program, in a package that was built with it. */
const CARRIED = fileURLToPath(new URL('../bin/crane', import.meta.url))

/** Calls a tool as a worker does, with checked input and a context. */
export function call<I, O>(tool: Tool<I, O>, input: I, context: Partial<Context> = {}): Promise<O> {
  return tool(input, { ...testContext(), ...context })
}

/**
 * Starts a server on a free port with temporary data, and `workers` for it. Call `close` at the end.
 *
 * The program `crane` is found by CRANE_BIN, in this package, or on the PATH. `config` is the content of its
 * crane.toml.
 */
export async function server({
  workers = [],
  config = '',
}: { workers?: Worker[]; config?: string } = {}): Promise<Server> {
  const node = new Server(await mkdtemp(join(tmpdir(), 'crane-')))
  try {
    await writeFile(join(node.directory, 'crane.toml'), config)
    await node.start()
    for (const worker of workers) await node.attach(worker)
    return node
  } catch (error) {
    await node.close()
    throw error
  }
}

/** A `crane serve` on loopback, at `url`. Its settings and data are in `directory`. */
export class Server {
  url = 'http://127.0.0.1:0'
  #process: ChildProcess | undefined
  #ended: Promise<unknown> | undefined
  readonly #workers = new Map<Worker, Promise<void>>()

  constructor(readonly directory: string) {}

  /** Returns a client of this server. */
  client(): Client {
    return new Client({ server: this.url, proxy: '' })
  }

  /** Starts the server. After `kill` it has the same address and data as before. */
  async start(): Promise<void> {
    const named = process.env.CRANE_BIN || (existsSync(CARRIED) ? CARRIED : 'crane')
    // The developer's own settings could point a test at a real database.
    const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('CRANE_')))
    const program = named.includes(sep) ? resolve(named) : named
    const child = spawn(program, ['serve', '--listen', new URL(this.url).host], { cwd: this.directory, env })
    const kill = () => child.kill('SIGKILL')
    const watchdog = setTimeout(kill, START_MS)
    process.on('exit', kill)
    this.#process = child
    this.#ended = new Promise((done) => child.on('close', done)).then(() => process.off('exit', kill))
    let log = ''
    child.stderr.on('data', (piece) => (log = (log + piece).slice(-2_000)))
    this.url = await new Promise<string>((done, fail) => {
      child.on('error', (error) => fail(new CraneError(`${error.message}; set CRANE_BIN or add crane to the PATH`)))
      child.on('close', () => fail(new CraneError(`crane did not start: ${log}`)))
      createInterface(child.stdout).on('line', (line) => {
        const found = /https?:\/\/127\.0\.0\.1:\d+/.exec(line)
        if (found) done(found[0])
      })
    }).finally(() => clearTimeout(watchdog))
  }

  /** Serves a worker's tools for this server, and resolves when plans can name them. */
  attach(original: Worker): Promise<void> {
    return new Promise((onReady, fail) => {
      const worker = new Worker({ ...original.options, server: this.url, proxy: '', graceMs: 0, onReady })
      for (const [name, tool] of original.tools) worker.tools.set(name, tool)
      this.#workers.set(worker, worker.serve().catch(fail))
    })
  }

  /** Ends the server as a crash does. */
  async kill(): Promise<void> {
    this.#process?.kill('SIGKILL')
    await this.#ended
  }

  /** Stops the workers and the server, and removes the data. */
  async close(): Promise<void> {
    for (const worker of this.#workers.keys()) worker.stop()
    await Promise.all(this.#workers.values())
    await this.kill()
    await rm(this.directory, { recursive: true, force: true })
  }
}
