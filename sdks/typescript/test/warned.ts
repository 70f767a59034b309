// What a run has returned, with the warnings that the testing kit has raised.

import type { Client, Flow, Handle, ReplayWarning } from 'crane-runtime'

/** All that the kit has raised in this process. They are not printed. */
export const raised: ReplayWarning[] = []
process.removeAllListeners('warning').on('warning', (warning) => raised.push(warning as ReplayWarning))

/** The warnings of a run, each as `KIND: MESSAGE`. */
export async function warningsOf(client: Client, run: { run_id: string }): Promise<string[]> {
  const { warnings = [] } = (await client.get(run)) as { warnings?: { kind: string; message: string }[] }
  return warnings.map(({ kind, message }) => `${kind}: ${message}`)
}

/** Returns a function that runs another as a workflow, and returns its result followed by the run's warnings. */
export function watching(client: Client, start: (fn: (ctx: Flow) => unknown) => Promise<Handle<unknown>>) {
  return async (fn: (ctx: Flow) => unknown): Promise<[unknown, ...string[]]> => {
    const handle = await start(fn)
    return [await handle.result(), ...(await warningsOf(client, handle))]
  }
}
