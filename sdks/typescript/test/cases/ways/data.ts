// Parts about data: what steps change, return and throw, and how they are declared.

import { EventEmitter } from 'node:events'
import { readFileSync } from 'node:fs'
import { z } from 'zod'
import { type Any, Declined, effect, gate, happen, step, way } from './kit.js'
import { type Here, line, newState, type Ops, pick } from './parts.js'

const EDITS: ((s: Any, word: string) => unknown)[] = [
  (s, word) => s.history.push({ text: word, role: 'user' }),
  (s, word) => (s.history = [...s.history, { text: word }]),
  (s, word) => s.history.unshift({ text: word }),
  (s) => s.history.splice(0, s.history.length - 1),
  (s) => s.history.sort((a: Any, b: Any) => (a.text < b.text ? -1 : 1)),
  (s, word) => (s.history.at(-1).text += word),
  (s, word) => s.history.forEach((one: Any) => (one.seen ??= []).push(word)),
  (s, word) => (s.account = word),
  (s, word) => s.lines.push(line(word, new Date(1e12))),
  (s) => (s.lines = s.lines.filter(({ name }: Any) => name !== 'rum')),
  (s) => s.lines.reverse(),
  (s) => s.lines.forEach((one: Any) => ((one.price *= 2), one.day?.setUTCDate(1))),
  (s) => (s.chosen = s.lines[0] ?? null),
  (s, word) => s.lines.push((s.chosen = line(word))),
  (s) => s.chosen && s.chosen.count++,
  (s) => s.lines.length && s.done.push(s.lines.shift()) && (s.done.at(-1).count += 10),
  (s, word) => s.tags.add(word).delete('old'),
  (s, word) => (s.notes[word] = [1, new Map([['2', new Set('x')]])]),
  (s) => delete s.notes.a,
  (s) => {
    const { z } = s.notes
    delete s.notes.z
    s.notes.z = z
  },
  (s) => (s.notes = Object.fromEntries(Object.entries(s.notes).sort(([a], [b]) => (a < b ? -1 : 1)))),
  (s) => s.counts.set(`${s.lines.length}`, (s.counts.get('z') ?? 0) + 1).set('z', s.counts.size),
]

export function apply(state: Any, edits: number[], text: string): void {
  for (const number of edits) EDITS[number % EDITS.length]!(state, text.split(' ')[0]!)
}

/** What a user gives a framework as its context. */
class Deps {
  calls = 0
  token = 'old'
  client: unknown = null

  constructor(readonly state: Any) {}
}

const alter = step('alter', async (tag, state, edits, fails) => {
  apply(state, edits, happen(tag))
  if (fails) throw new RangeError('after the change')
})
const alterFields = step('alter_fields', ({ tag, state, edits }) => apply(state, edits, happen(tag)))
const alterAgain = step(
  'alter_again',
  (tag, state, edits) => {
    apply(state, edits, happen(tag))
    if (gate(tag).isOpen) return
    gate(tag).open()
    throw new Error('once')
  },
  { retry: { max_attempts: 2, initial: '1ms' } },
)
const alterContext = step('alter_context', ({ tag, edits }, { experimental_context: deps }) => {
  deps.calls++
  apply(deps.state, edits, happen(tag))
})
const remember = step('remember', (tag, history, notes) => (notes.size = history.push({ text: happen(tag) })))
const alterBetween = step('alter_between', async (tag, state, edits, after) => {
  gate(`${tag} runs`).open()
  await gate(after).passage
  apply(state, edits, happen(tag))
  gate(tag).open()
})
const logIn = step('log_in', ({ tag, name }, { experimental_context: deps }) => {
  const text = happen(tag)
  deps[name] = name === 'token' ? text : new EventEmitter()
})

/** Both steps have begun when the first makes its edits. If the second `isLate`, the first has returned by then. */
async function sideBySide(here: Here, part: Any, first: number[], second: number[], isLate: boolean): Promise<void> {
  const [a, b] = [here.tag(part, 'a'), here.tag(part, 'b')]
  const calls = [
    () => alterBetween(a, here.state, first, `${b} runs`).then(gate(`${a} returned`).open),
    () => alterBetween(b, here.state, second, isLate ? `${a} returned` : a),
  ]
  await Promise.all(pick(part, [calls, [...calls].reverse()], 1000).map((call) => call()))
}

class Money {
  constructor(readonly cents: number) {}
}

const FITTING: [z.ZodType | undefined, unknown][] = [
  [undefined, { z: [1, 2.5, null], a: { y: true, b: '' } }],
  [undefined, new Map([['17', new Set([3])]])],
  [undefined, [new Date(1e12), new URL('https://example.com/a'), { gone: undefined }]],
  [undefined, [1e22, 0.1 + 0.2, 2 ** 53]],
  [undefined, { $packed: 1 }],
  [undefined, { $class: 'a', text: '${input.run} \0 \u{1f600}' }],
  [undefined, newState()],
  [undefined, undefined],
  [z.any(), { z: 1, a: [2] }],
  [z.record(z.string(), z.unknown()), { z: { y: 1, b: null } }],
  [z.object({ due: z.date(), tags: z.set(z.string()) }), { due: new Date(1e12), tags: new Set('ba') }],
  [z.map(z.string(), z.number()), new Map([['z', 1]])],
  [z.union([z.number(), z.string()]), '7'],
  [z.tuple([z.number(), z.string()]).nullable(), [1, 'a']],
]
const UNFIT: [z.ZodType | undefined, unknown][] = [
  [undefined, new Money(5)],
  [z.string(), { refunded: 5 }],
  [z.number(), '7'],
  [z.any(), { when: new Date(1e12) }],
  [z.array(z.number()), [1, null]],
  [z.record(z.string(), z.unknown()), { tags: new Set('a') }],
]
const [fitting, unfit] = [FITTING, UNFIT].map((cases, kind) =>
  cases.map(([output, value], at) =>
    step(`value${kind}_${at}`, (tag) => (happen(tag), value), { output, idempotent: false }),
  ),
) as [Any[], Any[]]

const price = z.object({ cents: z.number() }).transform(({ cents: euros }) => new Money(euros * 100))
const validated = step('validated', (tag) => (happen(tag), price.parse({ cents: 5 })), { output: price })

class Unlisted extends Error {}

function raise(error: unknown): never {
  throw error
}

const RAISERS = [
  () => JSON.parse('{'),
  () => (null as Any).missing,
  () => readFileSync('/nowhere/at/all'),
  () => new URL('no url'),
  () => raise(new Declined(5, 'poor')),
  () => raise(Object.assign(new Error('refused'), { code: 'card_declined', cents: 5 })),
  () => raise(new DOMException('too slow', 'TimeoutError')),
  () => raise(new AggregateError([new Declined(5, 'poor'), new TypeError('t')], 'two')),
  () => Promise.any([Promise.reject(new AggregateError([new RangeError('r')])), Promise.reject(new Error('e'))]),
]
const fail = step('fail', (tag, number) => (happen(tag), number < 0 ? raise(new Unlisted('own')) : RAISERS[number]!()))
const failInside = step('fail_inside', (tag, number) => fail(tag, number))

/** What a `catch` would tell apart, and the fields that it usually reads. */
function handled(error: Any): unknown[] {
  const classes = [Declined, Unlisted, SyntaxError, TypeError, RangeError, DOMException, AggregateError]
  const names = classes.filter((one) => error instanceof one).map(({ name }) => name)
  return [names, error.message, error.code, error.cents, error.errors?.map(handled)]
}

const note = (tag: string, log: unknown[], session?: unknown) => (log.push(!session), happen(tag))
const logged = (fn: Any) =>
  async function (this: unknown, ...args: unknown[]) {
    return fn.apply(this, args)
  }
const withSession = (fn: Any) => (tag: string, log: unknown[]) => fn(tag, log, new EventEmitter())
const service = {
  prefix: 'by method',
  method: step('method', function (this: Any, tag, log) {
    return note(`${tag} ${this.prefix}`, log)
  }),
}
const DECORATED = [
  step('supplied', withSession(note)),
  withSession(step('ignored', note, { ignore: [2] })),
  step('below', logged(note)),
  logged(step('above', note)),
  step('bound', note.bind(null)),
  (tag: string, log: unknown[]) => service.method(tag, log),
  (tag: string, log: unknown[]) => step('inline', note)(tag, log),
]

const take = step('take', happen)
const decline = step('decline', (tag) => (happen(tag), raise(new Declined(5, 'poor'))))
const hasty = step('hasty', (tag) => void effect(tag))
if (way === 'plain') process.on('unhandledRejection', (error) => error instanceof Declined || raise(error))

export const data: Ops = {
  async change(here, part) {
    const [tag, { state }, { edits }] = [here.tag(part), here, part]
    const deps = new Deps(state)
    return pick(part, [
      () => alter(tag, state, edits),
      () => alterFields({ tag, state, edits }),
      () => alter(tag, state, edits, true).catch(handled),
      () => alterAgain(tag, state, edits),
      () => alterContext({ tag, edits }, { toolCallId: part.id, experimental_context: deps }).then(() => deps.calls),
      () => remember(tag, state.history, state.notes),
    ])()
  },
  edit: (here, part) => apply(here.state, part.edits, part.id),
  overlap: (here, part) =>
    sideBySide(
      here,
      part,
      pick(part, [[0], [2, 5], [4], [3], []]),
      pick(part, [[7], [8], [10, 12], [15], [16, 17], []], 10),
      pick(part, [true, false], 100),
    ),
  clash: (here, part) => sideBySide(here, part, [0], [pick(part, [0, 2])], true),
  async secret(here, part) {
    const [deps, name] = [new Deps(here.state), pick(part, ['token', 'client'])]
    await logIn({ tag: here.tag(part), name }, { toolCallId: part.id, experimental_context: deps })
    return [deps.token, !!deps.client]
  },
  value: (here, part) => pick(part, fitting)(here.tag(part)),
  validated: (here, part) => validated(here.tag(part)),
  unfit: (here, part) => pick(part, unfit)(here.tag(part)),
  error: (here, part) => pick(part, [fail, failInside], 100)(here.tag(part), part.pick % RAISERS.length).catch(handled),
  lost_class: (here, part) => fail(here.tag(part), -1).catch(handled),
  // A framework would catch the error, and show it only to its model.
  opaque: (here, part) => take(here.tag(part), new EventEmitter()).catch(() => 'the tool has failed'),
  async decorated(here, part) {
    const log: unknown[] = []
    return [await pick(part, DECORATED)(here.tag(part), log), log]
  },
  async forgotten(here, part) {
    if (pick(part, [true, false])) return hasty(here.tag(part))
    void decline(here.tag(part))
    return effect(here.tag(part, 'shipped'))
  },
}
