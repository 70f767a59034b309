// Which errors prove that an MCP tool did not start or has answered. After any other, an at-most-once call is in doubt.
//
// The node and the Python SDK have the same table, and sdks/tests/frameworks/mcp_errors.json has the cases for all three.

// A server or a gateway turns a request away with these. It may send any other after passing it on, even 408 and 503.
const REFUSING_STATUSES = [400, 401, 402, 403, 404, 405, 406, 413, 415, 429]
// An unknown method, invalid arguments, wrong headers, a missing capability, an unsupported version, and a sign-in that
// has to come first. Clients make up -32600 and -32700 for responses that they cannot read.
const REFUSING_CODES = [-32601, -32602, -32020, -32021, -32022, -32042]
// The SDKs of MCP reject what a tool has returned with these words, and with the code for invalid arguments.
const OUTPUT_REFUSED = [
  'Output validation error',
  'Invalid tools/call result',
  'Structured content does not match',
  'Failed to validate structured content',
]
// The codes of the client, of Node and of Bun for a request that was never sent.
const UNSENT: unknown[] = [
  ...['NOT_CONNECTED', 'NOT_INITIALIZED', 'CAPABILITY_NOT_SUPPORTED'],
  ...['ECONNREFUSED', 'ENOTFOUND', 'EAI_AGAIN', 'UND_ERR_CONNECT_TIMEOUT', 'ConnectionRefused'],
]

type Thrown = Error & { code?: unknown; status?: unknown }

/** Whether an error of `callTool` proves that. */
export function rulesOutDoubt(error: unknown): boolean {
  if (!(error instanceof Error) || isOutputRefused(error.message)) return false
  const [code, status] = [protocolCode(error), httpStatus(error)]
  if (code !== undefined) return isRefusingCode(code)
  if (status !== undefined) return REFUSING_STATUSES.includes(status)
  // Version 1 of the client has no codes for these two.
  if (error.message === 'Not connected' || error.constructor.name === 'UnauthorizedError') return true
  return [error, error.cause].some((one) => UNSENT.includes((one as Thrown | undefined)?.code))
}

/** Whether an error's message, or the text of a failed result, says that the tool has run and its output is lost. */
export function isOutputRefused(message: string): boolean {
  const words = message.replace(/^(MCP error -32602: )+/, '')
  return OUTPUT_REFUSED.some((start) => words.startsWith(start))
}

/** The code of an error of the protocol. The errors of the transport and `DOMException` have numbers there too. */
export function protocolCode({ code, name }: Thrown): number | undefined {
  if (typeof code !== 'number') return undefined
  return code <= -32000 || name === 'McpError' || name === 'ProtocolError' ? code : undefined
}

/** Version 2 of the client has a member for the status. Version 1 has it as the code, or for SSE in the message. */
function httpStatus({ code, status, message }: Thrown): number | undefined {
  const given = status ?? code ?? /^Error POSTing to endpoint \(HTTP (\d+)\)/.exec(message)?.[1]
  return Number(given) || undefined
}

/**
 * A code outside of JSON-RPC's own range is the tool's answer. But servers use 0 for any exception, and gateways use
 * statuses as codes.
 */
function isRefusingCode(code: number): boolean {
  if (code >= -32768 && code <= -32000) return REFUSING_CODES.includes(code)
  return code >= 400 && code <= 599 ? REFUSING_STATUSES.includes(code) : code !== 0
}
