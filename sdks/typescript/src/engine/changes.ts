// What a step changes outside of its result: in its arguments, and in the user's state inside a framework's context.
// That is stored beside its outcome, and made again wherever the record answers the call.

import { isDeepStrictEqual } from 'node:util'
import { Assignments, type Change, isMade } from '../mutations/assignments.js'
import { holdersIn, isOwnData, isShared, noteUse } from '../mutations/holders.js'
import { wordsOf } from '../mutations/mentions.js'
import { Comparison, type Opens, Snapshot } from '../mutations/snapshots.js'
import { encode } from '../serialization/encode.js'
import { isKnownMember, stateOf } from '../serialization/frameworks.js'
import { dotted, type Path, unpack } from '../serialization/packing.js'
import { type Call, nameOf } from './call.js'
import { Given, type Shown } from './given.js'
import { type Arguments, type Ignored, isIgnored } from './identity.js'
import type { Scope } from './scope.js'
import { warn } from './warnings.js'

const MOST_REASONS = 4
const MOST_BESIDE = 16
const MOST_COMPARED = 1_000
const IN_TURN = 'let steps return what they add, or call them one after the other'

/** The arguments of one call that its body can change. */
export class Watch {
  given!: Given
  #snapshot: Snapshot | undefined
  /** The changes of its attempts so far. */
  #recorded: Change[] = []
  #last: Comparison | undefined
  /** What the calls have changed that have ended while this one ran, with some of the same objects. */
  #rivals: { call: Call; comparison: Comparison }[] | undefined
  #hasOverlapped = false
  /** The instances inside a context, by the names of their roots. */
  #holders: Map<unknown, object> | undefined
  #opens: Opens | undefined

  private constructor(
    readonly roots: Map<string, object>,
    readonly ignore: Ignored[],
  ) {}

  /** Nothing if no argument can change. */
  static of({ own, contexts }: Arguments, ignore: Ignored[] = []): Watch | undefined {
    if (!contexts.length && !own.some(isMutable)) return undefined
    const roots = new Map<string, object>()
    for (const argument of own) {
      if (isMutable(argument)) roots.set(`args[${argument.index}]`, argument.value as object)
    }
    for (const [name, state] of contexts.flatMap(stateOf)) {
      if (!ignore.includes(name) && !roots.has(name)) roots.set(name, state)
    }
    return new Watch(roots, ignore)
  }

  /** Also watches the plain data in the context of a framework that the SDK does not know. */
  addContext(context: object, runId: string): void {
    this.#opens = (root, instance, depth) => !root.startsWith('ctx') || isOwnData(instance, depth, runId)
    const skips = (path: string[]) => isKnownMember(context, path[0]!) || this.ignore.includes(path.join('.'))
    for (const { path, object, data } of holdersIn(context, skips)) {
      const name = ['ctx', ...path].join('.')
      this.roots.set(name, data)
      if (!path.length) continue
      noteUse(object, runId)
      ;(this.#holders ??= new Map()).set(name, object)
    }
  }

  /** Whether the changes of this object are recorded. */
  covers(value: object): boolean {
    return (this.#snapshot?.seen.get(value) ?? value) !== value
  }

  /** Keeps the arguments as they are at the call. A framework's context is not recorded, and so is not kept. */
  hold(args: unknown[], changes: number, shown?: Shown): this {
    const own = new Map([...this.roots].filter(([name]) => name.startsWith('args[')))
    this.given = new Given(args, own, (path) => this.#isIgnored(path), changes, shown)
    return this
  }

  /** Takes the snapshot before the body first runs here, and goes on from where a failed attempt has ended. */
  begin(call: Call, running: Iterable<{ scope: Scope }>): void {
    if (call.scope.attempt.record.overlapped?.delete(call.id)) {
      const problem = 'ran again on objects that a concurrent step had changed, so it may make its own changes twice'
      this.#warn(call, `${problem}; give each step its own object, or let it return what it adds`)
    }
    if (!this.#snapshot) {
      this.#recorded = call.changes ?? []
      this.#make(call, this.#capture(call))
    }
    this.given.restore(call, () => [...running].some(({ scope }) => this.#shares(call, scope.call!)))
  }

  /** Returns the JSON of the changes since `begin`, if there are any. `running` has the steps that have not ended. */
  end(call: Call, running: Iterable<{ scope: Scope }>): string | undefined {
    const earlier = this.given.copies ? this.#handBack(call) : []
    try {
      this.#last = this.#comparison(this.#snapshot!).compare()
      if (this.#holders) this.#checkShared(call, this.#holders)
    } catch (error) {
      return void this.#warn(
        call,
        `got arguments that Crane could not check for changes (${String(error)}); ` +
          'pass plain data, or return what the step changes',
      )
    }
    const { lost } = this.#last
    const changes = (this.#recorded = [...earlier, ...this.#last.changes])
    if (changes.length || lost.length) call.scope.attempt.changes++
    for (const reason of lost.length ? [...new Set(lost)].slice(0, MOST_REASONS) : lost) {
      this.#warn(
        call,
        `made a change that is lost when the run resumes: ${reason}; ` +
          `list that path in the step's \`ignore\` if no later code needs it. Otherwise return plain data from the ` +
          'step, and make the change in the workflow',
      )
    }
    if (!changes.length) return undefined
    if (!call.scope.attempt.hasRules) {
      return void this.#warn(
        call,
        `changed ${general(changes[0]!)}, which the server is too old to save; upgrade the server`,
      )
    }
    this.#checkRivals(call, this.#last)
    const beside = this.#tellOthers(call, this.#last, running)
    return encode(beside.length ? changes.with(0, { ...changes[0]!, beside }) : changes, 'changes')
  }

  /** Warns if the caller stops waiting for a body that has changed something. A replay has that only at its end. */
  leave(call: Call): void {
    const [change] = this.#present() ?? []
    if (!change || this.given.copies) return
    const problem =
      `changed ${general(change)} before its caller stopped waiting for it, ` +
      'but a replay sees that change only when the step ends'
    this.#warn(call, `${problem}; let it return the value, or give it a \`timeout\` instead of racing it`)
  }

  /** Warns if the arguments have changed while a body went on after its timeout. */
  outlive(call: Call): void {
    const [recorded, present] = [this.#last?.changes, this.#present()]
    if (!recorded || !present || isDeepStrictEqual(recorded, present)) return
    const change = present.find((one, index) => !isDeepStrictEqual(one, recorded[index])) ?? recorded.at(-1)!
    const problem = `kept running after its timeout while ${general(change)} changed, which is not recorded`
    this.#warn(call, `${problem}; let it stop when ctx.abortSignal is aborted`)
  }

  /** The call's end is handed over. Makes its recorded changes, unless its body has made them here. */
  settle(call: Call): void {
    if (!this.#snapshot) return call.changes && this.#make(call)
    const last = this.#last
    const overwritten = last?.changes.find((change) => !change.if && !change.last && !isMade(change, this.roots, last))
    if (!overwritten || this.#hasOverlapped || !call.scope.attempt.hasRules) return
    const problem = `ran while other code changed ${general(overwritten)}, so a replay may see an older value there`
    this.#warn(call, `${problem}; ${IN_TURN}`)
  }

  #capture(call: Call): Snapshot {
    try {
      return (this.#snapshot = new Snapshot(this.roots, this.given.flatSnapshotOf(this.roots), this.#opens))
    } catch (error) {
      this.#warn(
        call,
        `got arguments that Crane could not check for changes (${String(error)}); ` +
          'pass plain data, or return what the step changes',
      )
      return (this.#snapshot = new Snapshot(new Map()))
    }
  }

  /** Ends an attempt that had copies. Returns the earlier changes, which the new snapshot already contains. */
  #handBack(call: Call): Change[] {
    const before = this.#snapshot!.snapshots
    const { snapshots } = this.#capture(call)
    // A framework's context is not copied.
    for (const [at, snapshot] of before.entries()) if (!snapshot[0].startsWith('args[')) snapshots[at] = snapshot
    try {
      const [path] = this.given.handBack()
      const problem = `changed ${path}, and overwrote a value that other code had set since the call`
      if (path) this.#warn(call, `${problem}; give the step its own object, or let it return the value`)
    } catch (error) {
      this.#warn(
        call,
        `changed a copy of its arguments, but could not change the originals (${String(error)}); ` +
          'return the new values instead',
      )
    }
    return this.#recorded
  }

  /** Whether another running call works on some of the same objects. */
  #shares(call: Call, other: Call): boolean {
    const watch = other.request.body?.watch
    if (!watch || watch === this || watch.given.copies || isInside(call, other)) return false
    return [...this.#snapshot!.seen.keys()].some((one) => watch.#snapshot?.seen.has(one))
  }

  #make(call: Call, snapshot?: Snapshot): void {
    const changes = call.changes ?? []
    call.changes = undefined
    if (changes.length) call.scope.attempt.changes++
    let assignments: Assignments | undefined
    for (const change of changes) {
      try {
        assignments ??= new Assignments(
          this.roots,
          this.#comparison(snapshot ?? new Snapshot(this.roots, undefined, this.#opens)),
        )
        assignments.make(change)
      } catch (error) {
        this.#warn(
          call,
          `changed ${general(change)}, but Crane could not reapply that when the run resumed (${String(error)}); ` +
            'let the step return the new value instead',
        )
      }
    }
  }

  /** The changes since `begin`. Nothing if they cannot be read, which `end` reports. */
  #present(): Change[] | undefined {
    try {
      return this.#comparison(this.#snapshot!).compare().changes
    } catch {
      return undefined
    }
  }

  #comparison(snapshot: Snapshot): Comparison {
    return new Comparison(snapshot, (path) => this.#isIgnored(path))
  }

  #isIgnored(path: Path): boolean {
    // The data of other runs must not get into this one's record.
    const holder = this.#holders?.get(path[0])
    return (!!holder && isShared(holder)) || isIgnored(path, this.ignore)
  }

  /** Warns of a change in a shared instance if the step names its place. Any other may be the framework's own. */
  #checkShared(call: Call, holders: Map<unknown, object>): void {
    const shared = [...holders].filter(([, holder]) => isShared(holder)).map(([root]) => root)
    if (!shared.length) return
    const words = wordsOf(call.request.body?.fn)
    const isNamed = ([root, key]: Path) => {
      if (!shared.includes(root) || !words.has(String(root).split('.').at(-1))) return false
      return key === undefined || words.has(key) || (words.has('set') && 'set' in holders.get(root)!)
    }
    const { changes } = new Comparison(
      this.#snapshot!,
      (path) => !isNamed(path) || isIgnored(path, this.ignore),
    ).compare()
    const [root] = changes.map(({ at }) => unpack(at) as Path).find(isNamed) ?? []
    if (typeof root !== 'string') return
    const advice = `create it inside the workflow; if no later code needs the change, add '${root.replace('ctx.', '')}' to \`ignore\``
    this.#warn(call, `changed ${root}, which other runs share, so the change is lost when the run resumes; ${advice}`)
  }

  /** Returns the ids of the running calls that have one of the changed objects. */
  #tellOthers(call: Call, comparison: Comparison, running: Iterable<{ scope: Scope }>): string[] {
    const beside: string[] = []
    let compared = 0
    for (const { scope } of running) {
      if (beside.length === MOST_BESIDE || ++compared > MOST_COMPARED) break
      const [other, watch] = [scope.call!, scope.call!.request.body?.watch]
      if (!watch || watch === this || scope.isOver || isInside(call, other) || isInside(other, call)) continue
      if (!comparison.places.some(([holder]) => watch.#snapshot?.seen.has(holder))) continue
      beside.push(other.id)
      if ((watch.#rivals ??= []).length < MOST_BESIDE) watch.#rivals.push({ call, comparison })
    }
    return beside
  }

  /** Each sees the changes of the other too, so only a different end shows that both have made some. */
  #checkRivals(call: Call, { changes, places }: Comparison): void {
    for (const { call: other, comparison } of this.#rivals?.splice(0) ?? []) {
      const shared = changes.find((change, index) => {
        const [holder, key] = places[index]!
        const theirs = comparison.changes[comparison.places.findIndex((one) => one[0] === holder && one[1] === key)]
        return theirs && !(isDeepStrictEqual(change.set, theirs.set) && isDeepStrictEqual(change.items, theirs.items))
      })
      if (!shared) continue
      this.#hasOverlapped = other.request.body!.watch!.#hasOverlapped = true
      const outcome = 'so a replay may see other values until both end'
      const problem = `both changed ${general(shared)} at the same time, ${outcome}`
      this.#warn(call, `and step "${other.request.target}" ${problem}; ${IN_TURN}`)
    }
  }

  #warn(call: Call, text: string): void {
    warn(call.scope, 'unrecorded_change', `${nameOf(call.request)} ${text}`, call.step)
  }
}

function isMutable({ value }: { value: unknown }): boolean {
  return typeof value === 'object' && value !== null
}

function general({ at }: Change): string {
  return dotted(unpack(at) as Path, true)
}

function isInside(inner: Call, outer: Call): boolean {
  for (let call = inner.scope.call; call; call = call.scope.call) if (call === outer) return true
  return false
}
