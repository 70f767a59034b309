// A pool of `pg` as the database of a transaction.

import type { EventEmitter } from 'node:events'
import type { Adapter } from '../engine/transaction-parts.js'
import { Permanent } from '../errors.js'

/** What `transaction` needs of a `pg.Pool`, whose clients are `C`. */
export interface PgPool<C> {
  readonly totalCount: number
  readonly waitingCount?: number
  connect(): Promise<C>
  // TypeScript infers `C` only if the overloads match those of `pg`.
  connect(callback: never): void
}

/** A client that a pool has lent. */
export interface PgClient extends EventEmitter {
  query(sql: unknown, ...more: unknown[]): Promise<{ rows: unknown[]; command: string }>
  release(isBroken: boolean): void
}

// The update of the call's row notices an end that is written in any other way.
const END = /^\s*(commit|end|abort|rollback)(\s+(work|transaction))?[\s;]*$/i
const ALREADY_IN_TRANSACTION = '25001'

/** The database of the transaction that `what` names. */
export function fromPool(pool: PgPool<PgClient>, what: string): Adapter<PgClient> {
  return {
    dialect: 'postgresql',
    isBare: true,
    isQueued: () => !!pool.waitingCount,
    query: async (db, sql, values) => (await db.query(sql, values)).rows,
    async transaction(work, signal) {
      const client = await pool.connect()
      let isReleased = false
      const release = (isBroken: boolean) => {
        if (!isReleased) client.release(isBroken)
        isReleased = true
      }
      const cut = () => release(true)
      // Without a listener, a connection that breaks between two statements would end the process.
      client.on('error', cut)
      signal.addEventListener('abort', cut)
      try {
        await begin(client, what)
        await withoutEnds(client, what, work)
        const { command } = await client.query('COMMIT')
        if (command !== 'COMMIT') throw new Error(`${what} is rolled back, since one of its statements has failed`)
      } catch (error) {
        if (!isReleased) await client.query('ROLLBACK').catch(cut)
        throw error
      } finally {
        release(false)
        client.off('error', cut)
      }
    },
  }
}

async function begin(client: PgClient, what: string): Promise<void> {
  let wasOpen = false
  const listen = ({ code }: { code?: string }) => (wasOpen ||= code === ALREADY_IN_TRANSACTION)
  client.on('notice', listen)
  await client.query('BEGIN').finally(() => client.off('notice', listen))
  if (wasOpen) {
    throw new Permanent(`${what} begins inside an open transaction; end that before its client goes back to the pool`)
  }
}

/** Trying to end the transaction fails the work, even if it catches that error. */
async function withoutEnds(client: PgClient, what: string, work: (db: PgClient) => Promise<void>): Promise<void> {
  let refusal: Error | undefined
  const refuse = () =>
    (refusal ??= new Permanent(
      `${what} must not be ended inside its function; remove COMMIT, ROLLBACK and release() there, since it commits ` +
        'when the function returns, and rolls back when it throws',
    ))
  const query: PgClient['query'] = (sql, ...more) => {
    if (refusal || END.test(typeof sql === 'string' ? sql : ((sql as { text?: string })?.text ?? ''))) throw refuse()
    return client.query(sql, ...more)
  }
  const release = () => {
    throw refuse()
  }
  const get = (_: object, key: PropertyKey) =>
    key === 'query' ? query : key === 'release' ? release : Reflect.get(client, key)
  try {
    await work(new Proxy<PgClient>(client, { get }))
    if (refusal) throw refusal
  } finally {
    // By then the client may be in the transaction of another call.
    refusal = new Permanent(`a query comes after the end of ${what}; await it inside the function`)
  }
}
