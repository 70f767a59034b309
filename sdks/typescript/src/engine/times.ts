// Which recorded time `ctx.now()` gets, also after an edit has added or removed a read.
//
// Reads are numbered. Each wait has a *mark* with the number of reads before it, and a replay counts on from there. A
// read that a recorded wait has no room for gets an id outside of that count.

import { clockNote } from '../compat.js'
import type { Request } from './call.js'
import { MARK, type Mark } from './record.js'
import type { Scope } from './scope.js'
import { warn } from './warnings.js'

const REMOVED_WAIT =
  'new code removed a wait between two reads of ctx.now(), so the second read got the time of the first; ' +
  'check what this run did with that time, and let other runs finish on the old code'

/** The reads and the waits of one scope. */
export class Times {
  /** The recorded waits that may still come, the next one last. */
  readonly #ahead: Mark[]
  #reads = 0
  #rank = 0
  /** How many reads were outside of the count since the rank has changed. */
  #further = 0
  #hasRepeated = false
  /** How many reads are missing before the last wait, if that is a workflow. They may have moved behind it. */
  #moved = 0
  /** The id of the last wait. */
  #wait = ''
  /** The last time of the count since that wait. */
  #last: string | undefined
  /** The mark of that wait, while no time depends on it. */
  #unwritten: [number, number] | undefined
  #hasDrawn = false

  private constructor(readonly scope: Scope) {
    this.#ahead = [...(scope.attempt.record.marks?.get(scope.id) ?? [])].sort((a, b) => b.rank - a.rank)
  }

  /** The times of a scope, which are made at the first need. */
  static of(scope: Scope): Times {
    return (scope.times ??= new Times(scope))
  }

  /** Returns the time of the next read. */
  read(): string {
    const { attempt, id: parent, ids } = this.scope
    const start = ids.equals('value:now', undefined, '').hash
    let id = `${start}.${this.#wait}.${this.#reads}.${this.#further}`
    const isFurther = !!attempt.record.get(id) || (this.#nextWait()?.reads ?? Infinity) <= this.#reads
    if (isFurther) this.#further++
    else id = `${start}.${++this.#reads}`
    // If the edit has removed the wait or moved the read instead, this is the read's own time.
    const own =
      isFurther &&
      (attempt.record.get(`${start}.${this.#reads + this.#further - this.#moved}`)?.value as string | undefined)
    const draw = () => {
      if (this.#unwritten) attempt.remember(MARK + this.#wait, this.#unwritten, parent)
      if (!parent) attempt.remember(...clockNote(start))
      this.#hasDrawn = true
      return (isFurther && attempt.calls.isReplaying && this.#last) || own || new Date().toISOString()
    }
    const time = attempt.value(this.scope, 'now', draw, id)
    if (!isFurther) this.#last = time
    this.#hasRepeated ||= !!own && own !== time
    return time
  }

  /** Follows the mark of a wait that is about to get this id, or writes one. */
  wait({ kind, target, needsApproval }: Request, id: string): void {
    const rank = this.#rank
    this.#wait = id
    this.#moved = 0
    this.#last = this.#unwritten = undefined
    const mark = this.scope.attempt.record.get(MARK + id)?.value as [number, number] | undefined
    if (mark) {
      if (this.#hasRepeated && mark[1] > this.#reads) warn(this.scope, 'changed_value', REMOVED_WAIT)
      if (kind !== 'wait' && !needsApproval) this.#moved = Math.max(mark[1] - this.#reads, 0)
      this.#rank = Math.max(rank, mark[0])
      this.#reads = Math.max(this.#reads, mark[1])
    } else this.#writeMark(target, id)
    if (this.#rank === rank) return
    this.#further = 0
    this.#hasRepeated = false
  }

  /** Notes the end of a call. If that came after the next recorded wait, the last time is too old to repeat. */
  followEnd(seq: number): void {
    const ahead = this.#nextWait()
    if (ahead && (this.scope.attempt.record.get(ahead.id)?.seq ?? seq) < seq) this.#last = undefined
  }

  #writeMark(target: string, id: string): void {
    const { attempt, id: parent } = this.scope
    const [isNew, ahead] = [!attempt.record.get(id), this.#nextWait()]
    if (!ahead) this.#rank++
    else if (isNew && target !== 'sleep' && attempt.record.get(ahead.id)?.target === target)
      this.#takePlace(target, ahead)
    this.#unwritten = [this.#rank, this.#reads]
    // Code that only passes a wait of an earlier release may have counted otherwise than the code that has made it.
    if (this.#reads && (isNew || this.#hasDrawn)) attempt.remember(MARK + id, this.#unwritten, parent)
  }

  /** A new wait stands for a recorded one of its kind, as after an edit of its text, if the reads agree. */
  #takePlace(target: string, { rank, reads }: Mark): void {
    if (reads === this.#reads) this.#rank = rank
    else if (this.#reads) {
      const problem = `new code changed this ${target} and also removed a ctx.now() before it`
      const outcome = `so the next ctx.now() returns a time from before the ${target}`
      const advice = 'check what this run did with that time, and deploy such edits one by one'
      warn(this.scope, 'changed_value', `${problem}, ${outcome}; ${advice}`)
    }
  }

  #nextWait(): Mark | undefined {
    for (let next = this.#ahead.at(-1); next; next = this.#ahead.at(-1)) {
      if (next.rank > this.#rank && this.scope.attempt.record.unreached.has(next.id)) return next
      this.#ahead.pop()
    }
    return undefined
  }
}
