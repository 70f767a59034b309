// The client's methods for a server with many customers: tenants, caps, subscriptions and hooks.

import { jsonOf, path, query } from '../http/endpoint.js'
import type { Call, Transport } from '../http/transport.js'
import { encode } from '../serialization/encode.js'
import { type Cap, type Duration, duration, type HookResponse, type RefusedHook } from '../serialization/values.js'
import type { Run, Subscription, Tenant } from '../serialization/values.js'

const PAGE = 100

/** Which tenants to list. */
export interface TenantFilter {
  /** Default: 'name'. The other orders begin with the highest value. */
  sort?: 'name' | 'wait' | 'runs' | 'cost'
  /** Default: 1,000. */
  limit?: number
}

/** A limit over all nodes, with at least one of `parallel`, `rate` and `tokens`. */
export interface CapOptions {
  /** Tools or patterns, 'model:NAME', 'http:HOST', or 'runs'. */
  on: string | string[]
  /** Default: 'cluster'. */
  per?: 'cluster' | 'tenant'
  /** The most calls at a time. */
  parallel?: number
  /** How many calls may start, such as '500/1m'. */
  rate?: string
  /** How many may start at once. Default: a second's worth. */
  burst?: number
  /** How many tokens models may use, such as '400000/1m'. */
  tokens?: string
  tokenBurst?: number
}

/** What a subscription can be told of. */
export type EventName =
  | 'run.completed'
  | 'run.failed'
  | 'run.cancelled'
  | 'run.outcome_unknown'
  | 'wait.opened'
  | 'wait.closed'
  | 'outcome.asked'
  | 'outcome.settled'

/** A subscription, with one of `url` and `plan`. */
export interface SubscriptionOptions {
  url?: string
  /** A stored plan that each message starts. */
  plan?: string
  events: EventName | EventName[]
  /** Only runs with all of these labels are reported. */
  labels?: Record<string, string>
  /** Whether the message about a wait has the link that answers it. */
  links?: boolean
}

/** A part of `Client`. Changes need the role `admin`. */
export abstract class Administration {
  readonly #transport: Transport

  protected constructor(transport: Transport) {
    this.#transport = transport
  }

  /** Returns the tenants with their load, oldest wait and today's cost. */
  tenants({ sort, limit }: TenantFilter = {}): Promise<Tenant[]> {
    return this.#json('GET', `/tenants${query({ sort, limit })}`)
  }

  /** Returns one tenant. One that the server has never seen has the weight 1 and no load. */
  tenant(name: string): Promise<Tenant> {
    return this.#json('GET', path('tenants', name))
  }

  /** Sets a tenant's share of the places that are short, from 1 (the default) to 1,000. */
  putTenant(name: string, data: { weight: number }): Promise<Tenant> {
    return this.#json('PUT', path('tenants', name), { data, repeat: true })
  }

  /** Starts to cancel and erase all runs of a tenant, for good. Returns the run that does it: `wait` for that. */
  eraseTenant(name: string): Promise<Run> {
    return this.#json('POST', path('tenants', name, 'erase'))
  }

  /** Returns all caps, by name. */
  caps(): Promise<Cap[]> {
    return this.#json('GET', '/caps')
  }

  /** Returns one cap. Throws `ApiError` (404) if there is none. */
  cap(name: string): Promise<Cap> {
    return this.#json('GET', path('caps', name))
  }

  /** Creates or replaces a limit over all nodes, such as `{ on: 'model:smart', rate: '500/1m' }`. */
  putCap(name: string, { on, tokenBurst, ...rest }: CapOptions): Promise<Cap> {
    const unnamed: unknown = [on].flat().find((one) => typeof one === 'function')
    if (unnamed)
      return Promise.reject(new TypeError(`invalid target of cap "${name}"; use its name, as in on: 'charge'`))
    const data = { ...rest, on: [on].flat(), token_burst: tokenBurst }
    return this.#json('PUT', path('caps', name), { data, repeat: true })
  }

  /** Removes a cap, so that the calls which wait for it start. Throws `ApiError` (404) if there is none. */
  async deleteCap(name: string): Promise<void> {
    await this.#transport.request('DELETE', path('caps', name))
  }

  /** Returns all subscriptions by name, without their secrets. */
  subscriptions(): Promise<Subscription[]> {
    return this.#pages('/subscriptions', Infinity)
  }

  /** Returns one subscription, without its secret. Throws `ApiError` (404) if there is none. */
  subscription(name: string): Promise<Subscription> {
    return this.#json('GET', path('subscriptions', name))
  }

  /**
   * Has the events of runs sent to a URL, or start a stored plan. Storing a paused subscription resumes it.
   *
   * A new subscription with a `url` has its `secret`, which the server never returns again.
   */
  putSubscription(name: string, { events, ...rest }: SubscriptionOptions): Promise<Subscription> {
    return this.#json('PUT', path('subscriptions', name), { data: { ...rest, events: [events].flat() } })
  }

  /** Returns the subscription with a new `secret`. The old one also signs for another 24 hours. */
  rotateSubscription(name: string): Promise<Subscription> {
    return this.#json('POST', path('subscriptions', name, 'rotate'))
  }

  /** Sends a sample message once. Returns the delivery when it has ended, or when `wait` (20 s) is over. */
  testSubscription(name: string, { wait = '20s' }: { wait?: Duration } = {}): Promise<Run> {
    return this.#json('POST', path('subscriptions', name, 'test') + query({ wait: duration(wait) }))
  }

  /** Removes a subscription. Throws `ApiError` (404) if there is none. */
  async deleteSubscription(name: string): Promise<void> {
    await this.#transport.request('DELETE', path('subscriptions', name))
  }

  /**
   * Has the server sign a sample and pass it to the hook of a stored plan or a workflow. That starts a real run.
   *
   * A `body` that is not a string is sent as JSON.
   */
  async tryHook(
    name: string,
    body: unknown,
    options: { headers?: Record<string, string> } = {},
  ): Promise<HookResponse> {
    const data = { ...options, body: typeof body === 'string' ? body : encode(body, 'body') }
    return this.#json('POST', path('plans', name, 'try-hook'), { data })
  }

  /** Returns the latest requests that all hooks, or one `hook`, have refused. Strangers choose their text. */
  refusedHooks({ hook, limit = 100 }: { hook?: string; limit?: number } = {}): Promise<RefusedHook[]> {
    return this.#pages('/refused-hooks', limit, { hook })
  }

  async #pages<T>(target: string, most: number, filter: Record<string, string | undefined> = {}): Promise<T[]> {
    const items: T[] = []
    let before: string | undefined
    while (items.length < most) {
      const page = query({ ...filter, before, limit: Math.min(most - items.length, PAGE) })
      const response = await this.#transport.request('GET', target + page)
      items.push(...(jsonOf(response) as T[]))
      before = response.headers['x-next']?.toString()
      if (!before) break
    }
    return items
  }

  async #json<T>(method: string, target: string, call?: Call): Promise<T> {
    return jsonOf(await this.#transport.request(method, target, call)) as T
  }
}
