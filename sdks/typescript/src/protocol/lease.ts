// What a worker knows about its lease, so that it begins nothing which the node may have given up.
//
// The node keeps a task for one lease after it has handed the task out, and after each later request. A worker does not
// know when either happened, since a response can lie in a buffer while the process is paused. So it counts from when
// it *sent* a request that was answered.

const HEARTBEATS = 3

// The places in the shared memory.
const LENGTH = 0
/** When the last request was sent that the node has answered. */
const RENEWED_AT = 1
/** When a response last came too late to prove that the lease had lasted. */
const RESUMED_AT = 2

/**
 * The clock of leases. Only the time of day runs while the machine is suspended, and is the same in all threads. This is
 * the function as it was before any patch or fake timer.
 */
export const leaseTime: () => number = Date.now

/** The lease of one session. Its thread renews it, and the tools' thread sees that even while its loop is blocked. */
export class Lease {
  constructor(readonly shared: BigInt64Array = new BigInt64Array(new SharedArrayBuffer(3 * 8))) {}

  /** Notes the response to a request that was sent at `sentAt`. */
  renew(sentAt: number, heartbeatMs: number, now = leaseTime()): void {
    const [length, renewedAt] = [HEARTBEATS * heartbeatMs, this.#get(RENEWED_AT)]
    // A clock that was set back may hide a gap.
    const hasLasted = renewedAt <= now && now < renewedAt + length
    this.#set(LENGTH, length)
    if (!hasLasted) this.#set(RESUMED_AT, now)
    this.#set(RENEWED_AT, Math.min(hasLasted ? Math.max(renewedAt, sentAt) : sentAt, now))
  }

  /** Whether the lease has certainly not run out for work whose request was sent at `askedAt`. */
  covers(askedAt: number, now = leaseTime()): boolean {
    const length = this.#get(LENGTH)
    if (now < askedAt + length) return true
    // These are read in the opposite order of `renew`, so that a renewal never shows without the gap before it.
    return now < this.#get(RENEWED_AT) + length && this.#get(RESUMED_AT) < askedAt + length
  }

  #get(place: number): number {
    return Number(Atomics.load(this.shared, place))
  }

  #set(place: number, ms: number): void {
    Atomics.store(this.shared, place, BigInt(Math.floor(ms)))
  }
}
