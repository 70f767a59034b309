// The addresses of the model proxy, for clients that `instrument` does not reach.

import { currentScope } from '../engine/scope.js'
import { Traffic } from '../engine/traffic.js'
import { CraneError } from '../errors.js'
import { givenOut } from './routes.js'

const ROOTS = { openai: '/openai/v1', 'openai-responses': '/openai/v1', anthropic: '/anthropic', gemini: '/gemini' }

const PLACEHOLDER = 'crane-adds-the-key'

/**
 * The base URL at which Crane records model calls, for a client that `instrument` does not reach.
 *
 * It belongs to the calling workflow or step, and ends with this attempt, so ask for it wherever you make the client.
 * It contains a token: do not log it or return it. Throws outside of a workflow.
 */
export function modelUrl(wire: keyof typeof ROOTS): string {
  if (!Object.hasOwn(ROOTS, wire)) throw new TypeError(`unknown wire "${wire}"; use 'openai', 'anthropic' or 'gemini'`)
  return address('modelUrl()') + ROOTS[wire]
}

/** The variables that lead the model clients of a child process to `modelUrl`, with placeholders for the keys. */
export function modelEnv(): Record<string, string> {
  const root = address('modelEnv()')
  return {
    OPENAI_BASE_URL: root + ROOTS.openai,
    OPENAI_API_BASE: root + ROOTS.openai,
    OPENAI_API_KEY: PLACEHOLDER,
    ANTHROPIC_BASE_URL: root + ROOTS.anthropic,
    ANTHROPIC_API_KEY: PLACEHOLDER,
    GOOGLE_GEMINI_BASE_URL: root + ROOTS.gemini,
    GEMINI_API_KEY: PLACEHOLDER,
  }
}

function address(caller: string): string {
  const scope = currentScope()
  if (!scope) {
    throw new CraneError(
      `${caller} is called outside of a workflow; call it in the function of a workflow, or in one of its steps`,
    )
  }
  const traffic = Traffic.of(scope.attempt)
  traffic.isExposed = true
  const { url, urlWithCredentials } = scope.attempt.surroundings.nodes.current
  givenOut.add(url)
  return `${urlWithCredentials}/api/v1${traffic.address(scope)}`
}
