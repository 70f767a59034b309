// Which requests are for a model, and which route of the model proxy serves them. No network.

import { UNSPOKEN } from '../support/protocols.js'

/** The nodes whose addresses `modelUrl` has returned. */
export const givenOut = new Set<string>()
/** The routes that older nodes refuse. */
export const ADDED = ['responses/compact', 'interactions']

const OPENAI = 'chat/completions|responses|responses/compact|responses/input_tokens|embeddings'
const ANTHROPIC = 'messages|messages/count_tokens'
const GEMINI = 'models/[^:]+(?::|%3A)(?:generateContent|streamGenerateContent|countTokens)'
const VERSION = 'v\\d+(?:(?:alpha|beta)\\d*)?'
// Other services have a route of this name too, so it counts only where Google has it.
const INTERACTIONS = `(?:${VERSION}|locations/[^/]+)/interactions`
// The old completions, and Gemini's models at other addresses.
const OTHERS = `${UNSPOKEN}|completions|[^/]+:(?:generateContent|streamGenerateContent)`

const ROUTES: Record<string, RegExp | undefined> = {
  openai: new RegExp(`^(?:${OPENAI})$`),
  anthropic: new RegExp(`^(?:${ANTHROPIC})$`),
  gemini: new RegExp(`^(?:${GEMINI}|interactions)$`),
}
const ANY = new RegExp(`/(?:${OPENAI}|${ANTHROPIC}|${GEMINI}|${INTERACTIONS}|${OTHERS})$`)
const OWN = /^(.*)\/api\/v1\/proxy\/[0-9a-f]{32}\.[\w-]+\/[\w-]+\/(.+)$/
const AZURE = new RegExp(`^(.*/openai)(?:/deployments/[^/]+)?/(${OPENAI})$`)
const VERTEX = new RegExp(
  `^(.*)/(v1|v1beta1)((?:/projects/[^/]+/locations/[^/]+)?)/(?:publishers/google/(${GEMINI})|(interactions))$`,
)
const LAST_VERSION = new RegExp(`/${VERSION}$`)
const FIRST_VERSION = new RegExp(`^(${VERSION})/(.+)$`)
const MODEL_MEMBERS = /"(?:model|contents|anthropic_version)"\s*:|"(?:messages|prompt)"\s*:\s*\[.*?"role"/s

/** An entry of `GET /proxy`. */
export interface Provider {
  wire: string
  base_url: string
  /** The headers whose values the provider gets from the client. */
  forward_headers?: string[]
  /** The routes and versions that the node serves, and older ones refuse. */
  accepts?: string[]
}

/** Where a request goes. */
export interface Route {
  /** What follows the address of a scope, with the query. */
  path: string
  /** The configured base URL that the client has aimed at. */
  origin?: string
  /** The credentials that the node passes on, in lower case. */
  forwarded: string[]
  /** Whether older releases have let such a request pass. */
  isAdded?: boolean
  /** Whether the node is of such a release, and so does not serve it. */
  isRefused?: boolean
}

/** Whether a POST to this URL is worth a closer look. */
export function mayBeForModel(url: URL): boolean {
  return ANY.test(url.pathname)
}

/** Whether it is a request for a model, and not, say, the `/responses` of a survey. */
export function looksLikeModelCall(url: URL, body: Buffer): boolean {
  return !OWN.test(url.pathname) && !isOtherInteraction(url, body) && MODEL_MEMBERS.test(body.toString())
}

/** Whether it is an interaction that the proxy cannot count: with an agent, in the background, or with no model. */
export function isOtherInteraction(url: URL, body: Buffer): boolean {
  if (!url.pathname.endsWith('/interactions')) return false
  try {
    const asked = JSON.parse(body.toString()) as Record<string, unknown>
    return !!asked.background || !asked.model || !('input' in asked || 'previous_interaction_id' in asked)
  } catch {
    return true
  }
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
    if (ROUTES[wire]?.test(rest)) return routeOf(provider, `${wire}/${version}/${rest}${query(url)}`, added(rest))
  }
  return atAzure(url, valid) ?? atVertex(url, valid)
}

/** The client `AzureOpenAI` takes the older way to a resource whose entry has the newer one. */
function atAzure(url: URL, providers: Provider[]): Route | undefined {
  const [, resource, rest] = AZURE.exec(normal(url)) ?? []
  const provider = rest ? providerAt(providers, 'openai', [`${resource}/v1`]) : undefined
  return provider && routeOf(provider, `openai/v1/${rest}`, added(rest))
}

/** Vertex AI has its version in the middle of a path, and its interactions beside the URL of an entry. */
function atVertex(url: URL, providers: Provider[]): Route | undefined {
  const [, host, version, location, call, interactions] = VERTEX.exec(normal(url)) ?? []
  const bases = ['v1', 'v1beta1'].map((one) => `${host}/${one}${location}/publishers/google`)
  const provider = host ? providerAt(providers, 'gemini', bases) : undefined
  const path = `gemini/${version}/${call ?? interactions}${query(url)}`
  return provider && routeOf(provider, path, interactions ?? 'v1beta1')
}

function providerAt(providers: Provider[], wire: string, bases: string[]): Provider | undefined {
  return providers.find((one) => one.wire === wire && bases.includes(normal(new URL(one.base_url))))
}

function added(route: string | undefined): string | undefined {
  return ADDED.find((one) => one === route)
}

/** `needs` is what the node must have announced in `accepts`. */
function routeOf(provider: Provider, path: string, needs: string | undefined): Route {
  const route = { path, origin: provider.base_url, forwarded: forwardedOf(provider) }
  return needs ? { ...route, isAdded: true, isRefused: !provider.accepts?.includes(needs) } : route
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
