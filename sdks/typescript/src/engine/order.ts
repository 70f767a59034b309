// The order of what reaches a scope from outside of the record: answers of models, and timers of the language.
//
// Ends of calls have their order from the node. An *arrival* that races with anything gets a *note*, which names the
// last end that the scope had got before it. Notes are stored as values, and a replay hands the arrivals over at those
// places. A note that holds a replay up, as after a change of the code, is given up.

import type { Call } from './call.js'
import type { Scope } from './scope.js'

const PATIENCE_MS = 1_000
const LOST_MS = 50
const ROWS_PER_VALUE = 1_000
// A loop that polls would write a value in each turn, so later notes wait for something that depends on them.
const EAGER_NOTES = 100
const MOST_TIMER_NOTES = 10_000

/** An answer that is complete, or a timer that is set. */
export interface Arrival {
  name: string
  /** Of a timer, its count among those of its name; of an answer, 0. */
  number: number
  /** Of an answer, the count of its request in the scope; of a timer, 0. */
  request: number
  isCancelled(): boolean
  deliver(): void
  /** Its function has left. A timer still fires, since other code may count on it, but keeps no process alive. */
  abandon?(): void
}

/** The place of an arrival, or of several timers of one name in a row. */
interface Note {
  /** The id of the last call whose end the scope had got. */
  after: string | null
  name: string
  number: number
  count: number
  /** The oldest request that was open, or else the next one. Those before it have not raced with this arrival. */
  oldest: number
  /** How many requests the scope had begun. */
  begun: number
  /** The id of a call that was open, or else whether a request was. */
  rival: string | boolean
}

/** A note, or the id of a call that was added before a replay had passed the notes, and so has no place among them. */
type Row = [string | null, string, number, number, number, number, string | boolean] | string

/** The arrivals and the notes of one scope. */
export class Order {
  /** The member `missed` of entries, once the replay has not met a timer that has decided a race. */
  missed: string | undefined
  readonly #requests = new Set<number>()
  /** The requests whose answers have not begun. */
  readonly #asking = new Set<number>()
  #begun = 0
  readonly #present = new Map<string, Arrival>()
  #mostPresent = 16
  readonly #pending = new Set<Arrival>()
  readonly #counts = new Map<string, number>()
  /** The notes that the replay has not passed, the next one last. */
  readonly #noted: (Note & { seq: number })[] = []
  readonly #names = new Set<string>()
  readonly #added = new Set<string>()
  #unsent: (Note | string)[] = []
  #values = 0
  #written = 0
  #heldSince: number | undefined
  #patience = PATIENCE_MS

  private constructor(readonly scope: Scope) {
    const { record } = scope.attempt
    for (let stored; (stored = record.get(valueId(scope, this.#values + 1))); this.#values++) {
      for (const row of stored.value as Row[]) this.#load(row)
    }
    this.#noted.reverse()
    scope.attempt.arrivals.add(this)
  }

  /** The order of arrivals in an open scope, which is made at the first need. */
  static of(scope: Scope): Order {
    return (scope.arrivals ??= new Order(scope))
  }

  /** Reads the notes of a scope that begins, if it has any. */
  static load(scope: Scope): void {
    const { record } = scope.attempt
    if (record.hasNotes && record.get(valueId(scope, 1))) Order.of(scope)
  }

  /** Whether it has notes that it has not passed. */
  get isReplaying(): boolean {
    return this.#noted.length > 0
  }

  /** Whether further timers get no notes. */
  get isFull(): boolean {
    return this.#written >= MOST_TIMER_NOTES
  }

  /** Whether new calls must wait, since the replay has not passed all arrivals that may come before them. */
  get holdsCalls(): boolean {
    const next = this.#noted.at(-1)
    if (!next) return false
    if (this.#pending.size || this.#requests.size) return true
    return this.#isDue(next) && (!!next.rival || !!this.#find(next))
  }

  /** The timers that will still fire. */
  *timers(): Generator<Arrival> {
    for (const [key, one] of this.#present) {
      if (one.isCancelled()) this.#present.delete(key)
      else if (one.number) yield one
    }
  }

  /** Counts a request to a model, and returns its number. */
  beginRequest(): number {
    this.#requests.add(++this.#begun)
    this.#asking.add(this.#begun)
    return this.#begun
  }

  /** The request has reached the node. */
  answerBegins(request: number): void {
    this.#asking.delete(request)
  }

  endRequest(request: number): void {
    this.#asking.delete(request)
    if (this.#requests.delete(request)) this.scope.attempt.wake()
  }

  /** Gives a timer its number. */
  set(timer: Arrival): void {
    timer.number = (this.#counts.get(timer.name) ?? 0) + 1
    this.#counts.set(timer.name, timer.number)
    this.#present.set(keyOf(timer), timer)
    if (this.#present.size > this.#mostPresent) this.#mostPresent = 16 + 2 * [...this.timers()].length
    if (this.isReplaying) this.scope.attempt.wake()
  }

  /** The time of an arrival has come. Returns whether it may be delivered at once; if not, it waits for its turn. */
  arrive(arrival: Arrival): boolean {
    if (!this.isReplaying && !this.#pending.size && !this.#isContended(arrival)) return !!this.#letThrough(arrival)
    this.#present.set(keyOf(arrival), arrival)
    this.#pending.add(arrival)
    this.scope.attempt.wake()
    return false
  }

  /** Whether the end of a call comes before all noted arrivals. */
  letsPass(call: Call): boolean {
    const next = this.#noted.at(-1)
    return !next || call.end!.seq! <= next.seq || (this.#added.has(call.id) && !this.#ready(next))
  }

  /** Whether the end of this call has no place among the notes. */
  isAside(call: Call): boolean {
    return this.isReplaying && this.#added.has(call.id)
  }

  /** Removes the arrival whose turn it is. */
  take(): Arrival | undefined {
    const next = this.#noted.at(-1)
    const noted = next && this.#ready(next)
    if (noted) return this.#letPass(noted)
    for (const one of this.#pending) {
      if (one.isCancelled()) this.#remove(one)
      else if (!next) return this.#isContended(one) ? this.#note(one) : this.#letThrough(one)
      else if (one.request ? one.request < next.oldest && !this.#names.has(one.name) : !this.#isContended(one)) {
        return this.#letThrough(one)
      }
    }
    return undefined
  }

  /** How much longer the next note may hold the scope up, if it does. `holdsEnd` is whether an end waits. */
  patienceMs(holdsEnd: boolean): number | undefined {
    const { record, traffic, calls } = this.scope.attempt
    const next = this.#noted.at(-1)
    const holdsCall = () => this.holdsCalls && [...calls.unsent].some(({ scope }) => scope === this.scope)
    if (!next || !(holdsEnd || this.#pending.size || holdsCall())) return (this.#heldSince = undefined)
    const now = performance.now()
    if ((this.#asking.size || traffic?.isWorking) && !this.#find(next)) this.#heldSince = now
    return Math.max((this.#heldSince ??= now), record.claimedAt, traffic?.activeAt ?? 0) + this.#patience - now
  }

  /** Gets past what holds the scope up. Returns the arrival to deliver, if it is there. */
  giveUp(): Arrival | undefined {
    const next = this.#noted.at(-1)!
    const found = this.#find(next)
    this.#patience = LOST_MS
    this.#heldSince = undefined
    if (found && (found.request || this.#hasMetRival(next))) return this.#letPass(found)
    // The timer belongs to new code, and the noted one may still come.
    if (found && this.#pending.has(found)) return this.#letThrough(found)
    this.#noted.pop()
    if (next.number && next.rival && this.scope.attempt.hasRules) {
      const id = `${this.scope.id ?? ''}/${next.name.slice(0, 40).replace(/[^ -~]/g, '?')}/${next.number}`
      const reason =
        `a timer set by ${next.name} fired earlier in this run, ` +
        'but the code did not set it again when the run resumed; ' +
        'restore that timer, or continue without it with `crane runs answer ID WORKFLOW --data repeat`'
      this.missed ??= JSON.stringify({ id, reason })
    }
    return undefined
  }

  /** A new call is sent. */
  sends(call: Call): void {
    if (!this.isReplaying || this.#added.has(call.id)) return
    this.#added.add(call.id)
    this.#unsent.push(call.id)
  }

  /** Puts notes into the outbox: all if something may depend on them, and otherwise the first ones of races. */
  flush(isNeeded = true): void {
    if (!this.#unsent.length) return
    const decides = (note: Note | string) => typeof note === 'object' && note.number && note.rival
    if (!isNeeded && (this.#written > EAGER_NOTES || !this.#unsent.some(decides))) return
    while (this.#unsent.length) {
      const rows = this.#unsent.splice(0, ROWS_PER_VALUE).map(rowOf)
      this.scope.attempt.remember(valueId(this.scope, ++this.#values), rows, this.scope.id)
    }
    this.scope.attempt.record.hasNotes = true
  }

  /** Lets all go that waits in a scope which has ended. Nothing depends on the notes that are left. */
  close(): void {
    this.scope.attempt.arrivals.delete(this)
    this.scope.arrivals = undefined
    if (!this.scope.isOver) for (const timer of this.timers()) timer.abandon?.()
    for (const one of this.#pending) one.deliver()
  }

  #load(row: Row): void {
    if (typeof row === 'string') return void this.#added.add(row)
    const [after, name, number, count, oldest, begun, rival] = row
    const seq = after ? this.scope.attempt.record.get(after)?.seq : 0
    this.#written++
    // After a retry of the run, the end before it may be gone, and with it the place.
    if (seq === undefined) return
    this.#noted.push({ after, name, number, count, oldest, begun, rival, seq })
    this.#names.add(name)
  }

  /** Timers alone race only in the function itself. The next attempt of a step is meant to wait anew. */
  #isContended(arrival: Arrival): boolean {
    if (this.scope.open.size || this.#requests.size > Number(this.#requests.has(arrival.request))) return true
    if (this.scope.start && arrival.number) return false
    for (const timer of this.timers()) if (timer !== arrival) return true
    return false
  }

  #find(note: Note): Arrival | undefined {
    const found = this.#present.get(keyOf(note))
    return found?.isCancelled() ? undefined : found
  }

  #hasMetRival({ rival }: Note): boolean {
    return typeof rival !== 'string' || !this.scope.attempt.record.unreached.has(rival)
  }

  #isDue(note: Note & { seq: number }): boolean {
    const { last } = this.scope
    const seq = last ? (last.end?.seq ?? Infinity) : 0
    return seq >= note.seq && this.#begun >= note.begun && this.#hasMetRival(note)
  }

  /** The arrival of a note, if the replay has come to its place. */
  #ready(note: Note & { seq: number }): Arrival | undefined {
    const found = this.#isDue(note) ? this.#find(note) : undefined
    // A request that a timer has cut off has to reach the node first, or a later one would get its answer.
    return found && (found.request || (!this.#asking.size && this.#isContended(found))) ? found : undefined
  }

  #letPass(arrival: Arrival): Arrival {
    const next = this.#noted.at(-1)!
    next.number++
    if (!--next.count) this.#noted.pop()
    this.#heldSince = undefined
    return this.#remove(arrival)
  }

  /** A timer without a note gives its number back, so that adding or removing a pause moves no other. */
  #letThrough(arrival: Arrival): Arrival {
    const { name, number } = arrival
    if (this.#counts.get(name) === number) this.#counts.set(name, number - 1)
    return this.#remove(arrival)
  }

  #note(arrival: Arrival): Arrival {
    const { name, number, request } = this.#remove(arrival)
    if (number && this.isFull) return arrival
    const [[call], [other]] = [this.scope.open, this.#requests]
    const oldest = Math.min(other ?? Infinity, request || this.#begun + 1)
    const place = { after: this.scope.last?.id ?? null, name, oldest, begun: this.#begun, rival: call?.id ?? !!other }
    const last = this.#unsent.at(-1)
    const continues = (note: Note) => Object.entries(place).every(([key, value]) => note[key as keyof Note] === value)
    if (number && typeof last === 'object' && last.number + last.count === number && continues(last)) last.count++
    else {
      this.#unsent.push({ ...place, number, count: 1 })
      this.#written++
    }
    return arrival
  }

  #remove(arrival: Arrival): Arrival {
    if (this.#present.get(keyOf(arrival)) === arrival) this.#present.delete(keyOf(arrival))
    this.#pending.delete(arrival)
    this.#requests.delete(arrival.request)
    return arrival
  }
}

function valueId(scope: Scope, number: number): string {
  return `order.${number}:${scope.id ?? ''}`
}

function keyOf({ name, number }: Arrival | Note): string {
  return `${number} ${name}`
}

function rowOf(note: Note | string): Row {
  if (typeof note === 'string') return note
  return [note.after, note.name, note.number, note.count, note.oldest, note.begun, note.rival]
}
