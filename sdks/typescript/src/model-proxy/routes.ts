// Which requests are for a model, and which route of the model proxy serves them. No network.

/** The nodes whose addresses `modelUrl` has returned. */
export const givenOut = new Set<string>()

const OPENAI = 'chat/completions|responses|responses/input_tokens|embeddings'
const ANTHROPIC = 'messages|messages/count_tokens'
const GEMINI = 'models/[^:]+(?::|%3A)(?:generateContent|streamGenerateContent|countTokens)'
const VERSION = 'v\\d+(?:(?:alpha|beta)\\d*)?'
// Besides the routes of the proxy, those of Bedrock, Vertex, Ollama and Vercel's gateway, and the old completions.
const OTHERS =
  'completions|api/chat|api/generate|[^/]+:(?:rawPredict|streamRawPredict|generateContent|streamGenerateContent)' +
  '|model/.+/(?:converse|converse-stream|invoke|invoke-with-response-stream)|ai/language-model'

const ROUTES: Record<string, RegExp | undefined> = {
  openai: new RegExp(`^(?:${OPENAI})$`),
  anthropic: new RegExp(`^(?:${ANTHROPIC})$`),
  gemini: new RegExp(`^(?:${GEMINI})$`),
}
const ANY = new RegExp(`/(?:${OPENAI}|${ANTHROPIC}|${GEMINI}|${OTHERS})$`)
const OWN = /^(.*)\/api\/v1\/proxy\/[0-9a-f]{32}\.[\w-]+\/[\w-]+\/(.+)$/
const AZURE = new RegExp(`^(.*/openai)(?:/deployments/[^/]+)?/(${OPENAI})$`)
const LAST_VERSION = new RegExp(`/${VERSION}$`)
const FIRST_VERSION = new RegExp(`^(${VERSION})/(.+)$`)
const MODEL_MEMBERS = /"(?:model|contents|anthropic_version)"\s*:|"(?:messages|prompt)"\s*:\s*\[.*?"role"/s

/** An entry of `GET /proxy`. */
export interface Provider {
  wire: string
  base_url: string
  /** The headers whose values the provider gets from the client. */
  forward_headers?: string[]
}

/** Where a request goes. */
export interface Route {
  /** What follows the address of a scope, with the query. */
  path: string
  /** The configured base URL that the client has aimed at. */
  origin?: string
  /** The credentials that the node passes on, in lower case. */
  forwarded: string[]
}

/** Whether a POST to this URL is worth a closer look. */
export function mayBeForModel(url: URL): boolean {
  return ANY.test(url.pathname)
}

/** Whether it is a request for a model, and not, say, the `/responses` of a survey. */
export function looksLikeModelCall(url: URL, body: Buffer): boolean {
  return !OWN.test(url.pathname) && MODEL_MEMBERS.test(body.toString())
}

/** The route for an address from `modelUrl`, even if a client has kept it from an earlier attempt. */
export function ownRoute(url: URL, providers: Provider[] = []): Route | undefined {
  const [, server, path] = OWN.exec(normal(url)) ?? []
  const isOwn = [...givenOut].some((one) => normal(new URL(one)) === server)
  return isOwn ? { path: path + query(url), forwarded: providers.flatMap(forwardedOf) } : undefined
}

/** The route for a URL below that of a provider. */
export function configuredRoute(url: URL, providers: Provider[]): Route | undefined {
  const target = normal(url)
  const valid = providers.filter(({ base_url }) => URL.canParse(base_url))
  for (const provider of valid) {
    const { wire, base_url: origin } = provider
    // A client of Gemini chooses the version itself.
    const root = normal(new URL(origin)).replace(LAST_VERSION, wire === 'gemini' ? '' : '$&')
    if (!target.startsWith(`${root}/`)) continue
    const below = target.slice(root.length + 1)
    const found = wire === 'openai' ? null : FIRST_VERSION.exec(below)
    const [, version = wire === 'gemini' ? 'v1beta' : 'v1', rest = below] = found ?? []
    if (ROUTES[wire]?.test(rest))
      return { path: `${wire}/${version}/${rest}${query(url)}`, origin, forwarded: forwardedOf(provider) }
  }
  // The client `AzureOpenAI` takes the older way to a resource whose entry has the newer one.
  const [, resource, rest] = AZURE.exec(target) ?? []
  const azure = valid.find(({ wire, base_url }) => wire === 'openai' && normal(new URL(base_url)) === `${resource}/v1`)
  return azure && { path: `openai/v1/${rest}`, origin: azure.base_url, forwarded: forwardedOf(azure) }
}

function forwardedOf({ forward_headers: names = [] }: Provider): string[] {
  return names.map((name) => name.toLowerCase())
}

function normal({ origin, pathname }: URL): string {
  return origin + pathname.replace(/\/+/g, '/').replace(/\/$/, '')
}

/** Gemini also takes its key in the query. */
function query({ search }: URL): string {
  const kept = search
    .slice(1)
    .split('&')
    .filter((pair) => pair && !pair.startsWith('key='))
  return kept.length ? `?${kept.join('&')}` : ''
}

/** The URL of a request, if it may be one for a model. */
export function candidateUrl(method: string | undefined, target: string): URL | undefined {
  const url = method?.toUpperCase() === 'POST' && URL.canParse(target) ? new URL(target) : undefined
  return url && mayBeForModel(url) ? url : undefined
}
