// A server in front of a node, which sees and may rewrite what an SDK and the node say.

import { once } from 'node:events'
import { createServer, type IncomingMessage, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { after } from 'node:test'

interface Hooks {
  /** Holds a request back until its promise resolves. */
  delay?(incoming: IncomingMessage, body: string): Promise<void>
  /** Returns another body for a request. */
  onRequest?(incoming: IncomingMessage, body: string): string | void
  /** Returns the answer in place of the node's; `null` is a stream on which nothing comes. */
  answer?(path: string): object | null | void
  /** Returns another body for the node's answer to a worker. */
  onAnswer?(body: string): string
}

/** Returns its address. */
export async function startSpy(node: { url: string }, hooks: Hooks): Promise<string> {
  const spy = createServer(async (incoming, outgoing) => {
    const { method, url = '' } = incoming
    const given = await text(incoming).catch(() => '')
    await hooks.delay?.(incoming, given)
    const [body, own] = [hooks.onRequest?.(incoming, given) ?? given, hooks.answer?.(url)]
    if (own === null) return outgoing.flushHeaders()
    if (own) return outgoing.end(JSON.stringify(own))
    const headers = { ...incoming.headers, 'content-length': Buffer.byteLength(body) }
    request(node.url + url, { method, headers }, async (answer) => {
      if (!hooks.onAnswer || !url.endsWith('/work')) {
        return answer.pipe(outgoing.writeHead(answer.statusCode!, answer.headers))
      }
      const changed = hooks.onAnswer(await text(answer).catch(() => ''))
      outgoing
        .writeHead(answer.statusCode!, { ...answer.headers, 'content-length': Buffer.byteLength(changed) })
        .end(changed)
    })
      .on('error', () => outgoing.destroy())
      .end(body)
  })
  await once(spy.listen(0, '127.0.0.1').unref(), 'listening')
  after(() => spy.close().closeAllConnections())
  return `http://127.0.0.1:${(spy.address() as AddressInfo).port}`
}
