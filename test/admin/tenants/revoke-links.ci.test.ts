import { expect, it, onTestFinished } from 'vitest'
import pg from 'pg'
import type { App } from '../../../src/app/entries/node-app.ts'
import { createClient, type Client } from '../../../src/client/client.ts'
import { createToken } from '../../../src/server/http/token.ts'
import { call, rootKey, useApps } from '../../app/support/apps.ts'

const apps = useApps()
const stream = 'orders'

function createServer() {
  const app = apps.create()
  return { app, orders: app.stream(stream), upload: app.job('upload', {}, () => {}) }
}

function clientOf(app: App, key = rootKey): Client {
  return createClient({
    url: 'http://app.test/millrace',
    key,
    fetch: (input, init) => app.fetch(new Request(input, init)),
  })
}

type Access = [path: string, key: string]
const events = `/v1/streams/${stream}/events`
const tokenOf = ({ url }: { url: string }): string => url.split('#token=')[1]!

async function statuses(app: App, all: Access[]): Promise<number[]> {
  return Promise.all(all.map(async ([path, key]) => (await call(app, path, undefined, key)).status))
}

async function begin(): Promise<pg.Client> {
  const tx = new pg.Client({ connectionString: apps.url() })
  await tx.connect()
  onTestFinished(() => tx.end())
  await tx.query('begin')
  return tx
}

/** A key of the tenant, and every kind of token that the tenant can have. */
async function accessOf({ app, orders, upload }: ReturnType<typeof createServer>, tenant: string) {
  const scopes = ['read', 'manage'] as const
  const { key } = await app.store.keys.create({ name: 'own', scopes, tenant, streams: [stream] })
  const own = clientOf(app, key)
  const run = await upload.send(undefined, { tenant })
  const tx = await begin()
  const early = await upload.token((await upload.send(undefined, { tenant, tx })).id)
  await tx.query('commit')
  const tokens: Access[] = [
    ['/v1/webhooks', tokenOf(await app.portalLink(tenant))],
    ['/v1/webhooks', tokenOf(await own.createPortalLink({ tenant, stream }))],
    [events, (await orders.token({ tenant })).token],
    [events, (await own.createToken({ stream, tenant })).token],
    ['/v1/run', (await upload.token(run.id)).token],
    ['/v1/run', early.token],
  ]
  return { tokens, key: ['/v1/webhooks', key] as Access, run }
}

it('a refusal says that a link or a token was revoked, has expired, or is not valid', async () => {
  const server = createServer()
  const { tokens } = await accessOf(server, 'umbrella')
  await server.app.store.tenants.revokeLinks('umbrella')
  const expired = await createToken(
    { issuer: 'root', until: 1, stream, tenantKey: null, portal: { readOnly: false } },
    rootKey,
  )
  const refused: Access[] = [
    tokens[0]!,
    tokens[2]!,
    tokens[4]!,
    [events, expired],
    [events, `${expired}x`],
    [events, 'mr_key_x'],
  ]
  const details = []
  for (const [path, key] of refused)
    details.push((await (await call(server.app, path, undefined, key)).json()).detail)
  expect(details).toEqual([
    'the portal link was revoked: get a new one',
    'the token was revoked: get a new one',
    'the token was revoked: get a new one',
    'the portal link has expired: get a new one',
    'the token or portal link is not valid',
    'the API key is not valid',
  ])
})

it("H9: ends every kind of a tenant's tokens and nothing else, and later ones work", async () => {
  const server = createServer()
  const { app, orders, upload } = server
  const [acme, globex] = [await accessOf(server, 'acme'), await accessOf(server, 'globex')]
  const { id } = await app.store.webhooks.create({ stream, tenant: 'acme', url: 'http://127.0.0.1:1/' })
  const others: Access[] = [
    ...globex.tokens,
    acme.key,
    [events, (await orders.token({ allTenants: true })).token],
    ['/v1/run', (await upload.token((await upload.send(undefined)).id)).token],
  ]
  let { tokens } = acme
  for (const keys of [1, 2]) {
    expect(await statuses(app, tokens)).toEqual(tokens.map(() => 200))
    expect(await clientOf(app).tenants.revokeLinks('acme')).toMatchObject({ webhooks: 1, keys })
    const later = await accessOf(server, 'acme')
    expect(await statuses(app, tokens)).toEqual(tokens.map(() => 401))
    tokens = [...later.tokens, ['/v1/run', (await upload.token(acme.run.id)).token]]
  }
  expect(await statuses(app, [...others, ...tokens])).toEqual([...others, ...tokens].map(() => 200))
  expect(await app.store.webhooks.get(id)).toMatchObject({ state: 'active', suspended: false })
  expect(await clientOf(app).job('upload').get(acme.run.id)).not.toHaveProperty('linksRevokedAt')
  await expect(clientOf(app, globex.key[1]).tenants.revokeLinks('acme')).rejects.toMatchObject({
    code: 'NOT_FOUND',
  })
})

it('H9: refuses a misspelled tenant, but not one that only has a run', async () => {
  const { app, upload } = createServer()
  const { token } = await upload.token((await upload.send(undefined, { tenant: 'hooli' })).id)
  await expect(app.store.tenants.revokeLinks('holi')).rejects.toMatchObject({ code: 'NOT_FOUND' })
  await expect(app.store.tenants.get('holi')).rejects.toMatchObject({ code: 'NOT_FOUND' })
  await app.store.tenants.revokeLinks('hooli')
  expect(await statuses(app, [['/v1/run', token]])).toEqual([401])
})

it('H9: ends the open requests of another server when its transaction commits, and none after a rollback', async () => {
  const [server, other] = [createServer(), createServer()]
  const { tokens } = await accessOf(server, 'initech')
  await other.app.start({ jobs: [] })
  async function open([path, key]: Access): Promise<Response> {
    const headers = { authorization: `Bearer ${key}`, accept: 'text/event-stream' }
    const response = await other.app.fetch(new Request(`http://app.test/millrace${path}`, { headers }))
    expect(response.headers.get('content-type')).toContain('text/event-stream')
    return response
  }
  const undone = await begin()
  await server.app.store.tenants.revokeLinks('initech', { tx: undone })
  await undone.query('rollback')
  const responses = [await open(tokens[2]!), await open(['/v1/run?after=0', tokens[4]![1]])]
  const ended = Promise.all(responses.map((response) => response.text()))

  const tx = await begin()
  await server.app.store.tenants.revokeLinks('initech', { tx })
  await tx.query('commit')
  const since = performance.now()
  await ended
  // the wake ends them, long before the check that comes without one
  expect(performance.now() - since).toBeLessThan(5_000)
  expect(await statuses(other.app, tokens)).toEqual(tokens.map(() => 401))
})
