// A worker's clients of one server: a configured one, the embedded node of the folder, or that of a test.

import { Client } from '../client/client.js'
import type { Embedded } from '../discovery/embedded.js'
import { type Connection, endpoints } from '../http/endpoint.js'
import { Transport } from '../http/transport.js'
import { withoutCredentials } from '../support/redaction.js'
import type { WorkerOptions } from './settings.js'
import { type Brief, Summaries } from './summaries.js'
import { Questions, word } from './terminal.js'

/** A server, and the ways to it. */
export interface ServerAccess {
  connection: Connection
  client: Client
  summaries: Summaries
  questions: Questions
  embedded?: Embedded
  /** Whether it is that of a test. */
  isTest?: boolean
  /** In a test: takes the warnings of each run that has been awaited, and throws a failure of the models' script. */
  raise?: (run: Brief) => void
  /** In a test: ends the waits for runs when the server is gone for good. */
  closed?: AbortSignal
}

/** Makes the clients of a server for a worker. */
export function accessTo(
  worker: { options: WorkerOptions; log(message: string): void },
  { server, token, proxy }: Connection,
  embedded?: Embedded,
  isTest = false,
): ServerAccess {
  const connection = { server, token, proxy }
  const client = new Client(connection)
  const { dataDir } = worker.options
  const flag = embedded
    ? dataDir && ` --data-dir ${word(dataDir)}`
    : server && ` --server ${word(withoutCredentials(server))}`
  const summaries = new Summaries(new Transport(endpoints(connection), 15_000), client)
  const place = { client, summaries, flag: flag ?? '', isPrivate: !!embedded || isTest, isTest }
  return { connection, client, summaries, embedded, isTest, questions: new Questions(place, worker.log) }
}
