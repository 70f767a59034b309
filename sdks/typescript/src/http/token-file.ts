// The token that the environment gives: CRANE_TOKEN, or the file CRANE_TOKEN_FILE, which another program renews.

import { readFileSync, statSync } from 'node:fs'
import { resolve } from 'node:path'
import { CraneError } from '../errors.js'

/** It is read for each request, so no open connection goes on with an old token. */
export class TokenFile {
  /** Whether a request with one of its tokens has succeeded. If none has, it may be the wrong file. */
  wasAccepted = false
  readonly #path: string
  readonly #isRenewed: boolean
  #last: string

  constructor(path: string) {
    this.#path = path
    try {
      // A pipe can be read only once.
      this.#isRenewed = statSync(path).isFile()
      this.#last = tokenIn(path)
    } catch (error) {
      // The path is not shown, since it may be the token itself.
      const { code, message } = error as Error & { code?: string }
      throw new CraneError(`CRANE_TOKEN_FILE must name a file with a token: ${code ?? message}`)
    }
  }

  /** Returns the present token. */
  read(): string {
    try {
      if (this.#isRenewed) this.#last = tokenIn(this.#path)
    } catch {
      // While the file is being replaced, the token before still counts.
    }
    return this.#last
  }
}

const files = new Map<string, TokenFile>()

/** Returns the token of the environment, or ''. Throws for a file that has never held one. */
export function defaultToken(): string | TokenFile {
  const token = process.env.CRANE_TOKEN?.trim() ?? ''
  if (token || !process.env.CRANE_TOKEN_FILE) return token
  const path = resolve(process.env.CRANE_TOKEN_FILE)
  if (!files.has(path)) files.set(path, new TokenFile(path))
  return files.get(path)!
}

function tokenIn(path: string): string {
  const bytes = readFileSync(path)
  // Windows PowerShell writes UTF-16. `trim` also removes a byte order mark.
  if (bytes[0] === 0xfe && bytes[1] === 0xff && bytes.length % 2 === 0) bytes.swap16()
  const token = bytes.toString(bytes[0] === 0xff && bytes[1] === 0xfe ? 'utf16le' : 'utf8').trim()
  if (!/^[!-~]+$/.test(token)) throw new Error(token ? 'it must hold one word of visible ASCII' : 'it is empty')
  return token
}
