// Instances of oidc-provider in one process. Each line of the input is an order, and gets one line as its answer.
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import Provider, { interactionPolicy } from 'oidc-provider'

// The provider prints its notices with this, and the output is for answers.
console.info = console.error

const accounts = new Map()
// A native client may use any port of loopback.
const client = { application_type: 'native', redirect_uris: ['http://127.0.0.1/'] }
const clients = [
  { ...client, client_id: 'crane', token_endpoint_auth_method: 'none' },
  { ...client, client_id: 'other', token_endpoint_auth_method: 'none' },
  { ...client, client_id: 'confidential', client_secret: 'HIDDEN+secret:/%' },
  { client_id: 'service', client_secret: 'service', grant_types: ['client_credentials'], response_types: [] },
]
const claims = {
  openid: ['sub', 'org', 'team', 'realm_access', 'kubernetes.io', 'https://example.com/groups'],
  email: ['email', 'email_verified'],
  profile: ['name', 'preferred_username'],
  groups: ['groups'],
}

async function start({ url, keys, methods }) {
  // The console renews its token without a question, as a web client may.
  const policy = interactionPolicy.base()
  policy.get('consent').checks.remove('native_client_prompt')
  const provider = new Provider(url, {
    interactions: { policy },
    clients: clients.map((one) => ({ token_endpoint_auth_method: methods[0], ...one })),
    clientAuthMethods: [...methods, 'none'],
    claims,
    conformIdTokenClaims: false,
    jwks: { keys },
    findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ ...accounts.get(`${url} ${sub}`), sub }) }),
    extraTokenClaims: (_, token) => accounts.get(`${url} ${token.clientId}`),
    features: {
      clientCredentials: { enabled: true },
      resourceIndicators: {
        getResourceServerInfo: (_, resource) => ({
          scope: '',
          audience: resource.replace('urn:', ''),
          accessTokenFormat: 'jwt',
        }),
      },
    },
  })
  const server = provider.listen(0, '127.0.0.1')
  await once(server, 'listening')
  return server.address().port
}

for await (const line of createInterface({ input: process.stdin })) {
  const order = JSON.parse(line)
  if (order.sub) accounts.set(`${order.url} ${order.sub}`, order.claims)
  console.log(JSON.stringify(order.sub ? null : await start(order)))
}
process.exit()
