// Parts that reach beyond the function's own calls: other runs and requests.

import { z } from 'zod'
import { type Any, askModel, current, effect, happen, post, step, way, workflow } from './kit.js'
import { type Ops, pick } from './parts.js'

const fill = step('fill', (tag, row) => row.push(happen(tag)))

const inbox = workflow('inbox', async () => {
  const letters: string[] = []
  for (let letter; (letter = await current().signal('letter', z.string())) !== 'end';) letters.push(letter)
  return letters
})

/** What the plain way has in place of a run. */
class Inbox {
  status = 'running'
  readonly #letters: string[] = []
  signal = (_: string, letter: string) => this.#letters.push(letter)
  cancel = () => (this.status = 'cancelled')
  get = () => this

  async result(): Promise<string[]> {
    if (this.status === 'cancelled') throw new Error()
    return this.#letters.slice(0, -1)
  }
}

export const outside: Ops = {
  /** What a pool is here: a few loops that take jobs from one queue. */
  async pool(here, part) {
    const rows = [[], [], []]
    const jobs = rows.entries()
    async function work(): Promise<void> {
      for (const [at, row] of jobs) await fill(here.tag(part, at), row)
    }
    await Promise.all([work(), work()])
    return rows
  },
  async other_run(here, part) {
    const handle: Any = way === 'plain' ? new Inbox() : await inbox.start({ tag: here.tag(part) })
    await handle.signal('letter', here.last)
    await effect(here.tag(part, !['completed', 'cancelled'].includes((await handle.get()).status)))
    await (pick(part, [true, true, false]) ? handle.signal('letter', 'end') : handle.cancel())
    return handle.result().catch(async () => (await handle.get()).status)
  },
  request: async (here, part) => !!(await post('/notify', { text: here.tag(part) })),
  fresh_prompt: async (here, part) => !!(await askModel(here.tag(part, way === 'replayed' && process.hrtime.bigint()))),
  async unfit_signal(_, { id }) {
    // The test sends its signals first, and during the wait an unfit one would be refused.
    await current().ask(id, z.boolean())
    return current().signal(id, z.string())
  },
}
