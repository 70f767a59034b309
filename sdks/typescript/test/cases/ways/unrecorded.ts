// Parts about what no call's arguments or result show: reads between steps, hidden changes, and foreign contexts.

import { randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import { apply } from './data.js'
import { type Any, current, happen, step } from './kit.js'
import { type Ops, pick, settle } from './parts.js'

const agentry = await import(pathToFileURL('node_modules/agentry/index.mjs').href)

const READS: (() => unknown)[] = [() => Date.now(), () => Math.random(), () => randomUUID(), () => crypto.randomUUID()]
const readInside = step('read_inside', (_, at) => READS[at]!())

const lookUp = step('look_up', function (this: Any, tag) {
  this.account = happen(tag)
})
const withIgnored = step('with_ignored', (tag, desk) => void (desk.account = happen(tag)), { ignore: [1] })
const withIgnoredPath = step('with_ignored_path', ({ tag, desk }) => void (desk.account = happen(tag)), {
  ignore: ['desk.account'],
})
const foreignTool = step('foreign_tool', ({ tag, edits }, { memory }) => {
  memory.set('account', happen(tag))
  apply(memory.get('state'), edits, memory.get('account'))
})

export const unrecorded: Ops = {
  read: (_, part) => !!pick(part, READS)(),
  async safe_read(here, part) {
    const style = pick(part, ['step', 'now', 'uuid', 'random', 'harmless'])
    if (style === 'harmless') return !!(performance.now() && process.hrtime() && readFileSync(process.argv[1]!))
    const at = pick(part, [...READS.keys()], 10)
    return settle(here, part, style === 'step' ? await readInside(here.tag(part), at) : current()[style]())
  },
  async hidden_change(here, part) {
    const desk = { account: 'DEFAULT', lookUp }
    await (pick(part, [true, false]) ? desk.lookUp(here.tag(part)) : withIgnored(here.tag(part), desk))
    return desk.account
  },
  ignored_path: (here, part) => withIgnoredPath({ tag: here.tag(part), desk: { account: 'DEFAULT' } }),
  async foreign(here, part) {
    const [memory, input] = [new Map([['state', here.state]]), { tag: here.tag(part), edits: part.edits }]
    return [await agentry.use(foreignTool, memory, input, pick(part, [true, false])), memory.get('account')]
  },
}
