// Reads the address of a server, which may have a user and a password for a proxy in front of the node.

import { unescape } from 'node:querystring'
import { CraneError } from '../errors.js'

// A URL reads the beginning of such a password as a port, and the rest as a path.
const UNESCAPED_PASSWORD = /^\w+:\/\/[^/?#]*:[^/?#]*[/?#].*(?<!\/)@/

/** Returns the addresses in a list with commas. The error for an invalid one shows no password. */
export function splitServers(servers: string): string[] {
  const urls = servers.split(',').map((url) => url.trim().replace(/\/+$/, ''))
  const invalid = urls.find((url) => !/^https?:\/\//.test(url) || !URL.canParse(url) || UNESCAPED_PASSWORD.test(url))
  if (invalid === undefined) return urls
  // A comma may be a part of the password.
  const [shown, advice] = servers.includes('@')
    ? [servers.replace(/^(\w+:\/\/)?.*@/s, '$1***@'), ', with special characters of the password percent-encoded']
    : [invalid, '']
  throw new CraneError(`invalid server "${shown}"; use a URL such as http://127.0.0.1:8080${advice}`)
}

/** The value of an authorization header for the user and the password of a URL, if it has any. */
export function basicAuthorization({ username, password }: URL): string | undefined {
  return username || password
    ? `Basic ${Buffer.from(unescape(`${username}:${password}`)).toString('base64')}`
    : undefined
}
