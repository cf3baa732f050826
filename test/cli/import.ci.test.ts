import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { runInNewContext } from 'node:vm'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { createClient, type Client } from '../../src/client/client.ts'
import { migrationScript } from '../project/docs/support/run-recipe.ts'
import { startApiServer, type ApiServer } from '../support/api-server.ts'
import { envOf, run } from './support/run.ts'
import { sealer } from '../support/encryption.ts'

let server: ApiServer
let client: Client
let folder: string
beforeAll(async () => {
  server = await startApiServer()
  client = createClient({ url: server.url, key: server.rootKey })
  folder = mkdtempSync(join(tmpdir(), 'millrace-import-'))
})
afterAll(async () => {
  rmSync(folder, { recursive: true })
  await server.close()
})

function save(name: string, entries: object[]): string {
  const file = join(folder, name)
  writeFileSync(file, entries.map((entry) => JSON.stringify(entry)).join('\n'))
  return file
}

interface Line {
  result: string
  tenant: string | null
  id?: string
  problem?: string
  warnings?: string[]
}

async function runImport(...args: string[]): Promise<{ code: number; lines: Line[] }> {
  const { code, out } = await run(['import', 'events', ...args, '--json'], { env: envOf(server) })
  const lines = out.split('\n').filter((line) => line !== '')
  return { code, lines: lines.map((line) => JSON.parse(line) as Line) }
}

const secret = `whsec_${Buffer.from('an imported secret of 32 bytes..').toString('base64')}`
const svix = {
  ...{
    id: 'ep_1',
    uid: null,
    version: 1,
    createdAt: '2026-01-15T12:00:00Z',
    updatedAt: '2026-01-15T12:00:00Z',
  },
  ...{ url: 'https://acme.example/hooks', description: 'Orders', channels: null, disabled: false },
  ...{ filterTypes: ['order.paid'], metadata: { team: 'a' }, throttleRate: 5 },
  ...{ app: 'acme', secret, headers: { 'x-key': 'k' } },
}
const outpost = {
  ...{ id: 'des_1', type: 'webhook', topics: ['*'], disabled_at: null, metadata: null, filter: null },
  ...{ created_at: '2026-01-15T12:00:00Z', updated_at: '2026-01-15T12:00:00Z', tenant: 'globex' },
  ...{ config: { url: 'https://globex.example/', custom_headers: '{"x-key":"k"}' }, credentials: { secret } },
}

it('imports the endpoints of Svix with all that they have, and a repeat only what is missing', async () => {
  const disabled = { ...svix, id: 'ep_2', disabled: true, filterTypes: null }
  const file = save('svix.ndjson', [svix, disabled])
  expect(await runImport(file, '--dry-run')).toMatchObject({
    code: 0,
    lines: [{ result: 'new' }, { result: 'new' }],
  })
  expect((await client.webhooks.list({ stream: 'events' })).webhooks).toEqual([])
  const { code, lines } = await runImport(file)
  expect({ code, results: lines.map(({ result }) => result) }).toEqual({
    code: 0,
    results: ['created', 'created'],
  })
  const [first, second] = await Promise.all(lines.map(({ id }) => client.webhooks.get(id!)))
  expect(first).toMatchObject({
    ...{
      url: svix.url,
      tenant: 'acme',
      types: ['order.paid'],
      rateLimit: 5,
      state: 'active',
      headerPrefix: 'svix',
      // receivers get the body that they got before
      format: 'raw',
    },
    ...{
      headers: { 'x-key': 'k' },
      description: 'Orders',
      metadata: { team: 'a', importedFrom: 'svix:ep_1' },
    },
  })
  expect(second).toMatchObject({ types: null, state: 'paused' })
  const sealed = await server.db.drizzle.select().from(server.db.tables.webhookSecrets)
  expect(sealed.map((one) => sealer.open(one.sealed, one.webhookId))).toEqual(
    [0, 1].map(() => expect.stringContaining(secret) as string),
  )
  const again = await runImport(save('more.ndjson', [svix, disabled, { ...svix, id: 'ep_3' }]), '--paused')
  expect(again.lines.map(({ result }) => result)).toEqual(['exists', 'exists', 'created'])
  expect((await client.webhooks.get(again.lines[2]!.id!)).state).toBe('paused')
})

it('imports an endpoint although another customer says that a webhook of its own comes from it', async () => {
  const webhook = { stream: 'events', url: 'https://example.com/', tenant: 'mallory' }
  await client.webhooks.create({ ...webhook, metadata: { importedFrom: 'svix:ep_claimed' } })
  const { lines } = await runImport(save('claimed.ndjson', [{ ...svix, id: 'ep_claimed' }]))
  expect(lines).toMatchObject([{ result: 'created', tenant: 'acme' }])
})

it('imports the destinations of Outpost, and names what it leaves to people', async () => {
  const file = save('outpost.ndjson', [
    outpost,
    { ...outpost, id: 'des_2', type: 'aws_sqs', config: {} },
    { ...outpost, id: 'des_3', filter: { data: { amount: { $gte: 100 } } } },
    { ...svix, id: 'ep_4', channels: ['a'] },
    { ...svix, id: 'ep_5', url: 'not a url' },
    { ...svix, id: 'ep_6', sensitive: ['Authorization', 'X-Key'] },
    { ...outpost, id: 'des_5', delivery_metadata: { region: 'eu' } },
    { ...outpost, id: 'des_4', credentials: { secret: 'ab'.repeat(32) } },
  ])
  const failed = Array.from({ length: 6 }, () => 'failed')
  const tried = await runImport(file, '--dry-run')
  expect(tried.lines.map(({ result }) => result)).toEqual(['new', ...failed, 'new'])
  const { code, lines } = await runImport(file)
  expect(code).toBe(1)
  expect(lines.map(({ result }) => result)).toEqual(['created', ...failed, 'created'])
  expect(lines.slice(1, 7).map(({ problem }) => problem)).toEqual([
    expect.stringContaining('aws_sqs'),
    expect.stringContaining('filter'),
    expect.stringContaining('channels'),
    expect.stringContaining('url'),
    expect.stringMatching(/Authorization:/),
    expect.stringContaining('delivery_metadata'),
  ])
  expect(lines[0]).toMatchObject({ tenant: 'globex' })
  expect(await client.webhooks.get(lines[0]!.id!)).toMatchObject({
    ...{
      url: 'https://globex.example/',
      tenant: 'globex',
      types: null,
      headers: { 'x-key': 'k' },
      format: 'raw',
    },
  })
})

it('prints problems in a column of their own', async () => {
  const file = save('table.ndjson', [
    { ...svix, id: 'ep_fine' },
    { ...svix, id: 'ep_7', channels: ['a'] },
  ])
  const { out } = await run(['import', 'events', file], { env: envOf(server) })
  expect(out.trim().split('\n')).toEqual([
    expect.stringMatching(/^result +tenant +url +webhook +problem$/),
    expect.stringMatching(/^created +acme +https:\S+ +wh_\w+ +–$/),
    expect.stringMatching(/^failed +acme +https:\S+ +– +it has channels: /),
  ])
})

it('says that a page of the list of Svix is no endpoint', async () => {
  const { code, lines } = await runImport(save('page.json', [{ data: [svix], iterator: null, done: true }]))
  expect(code).toBe(1)
  expect(lines).toMatchObject([
    { result: 'failed', problem: expect.stringContaining('one endpoint per line') },
  ])
})

it('says when there is no such file', async () => {
  const { code, err } = await run(['import', 'events', join(folder, 'nowhere')], { env: envOf(server) })
  expect([code, err]).toEqual([
    1,
    expect.stringContaining('nowhere cannot be read: there is no such file') as string,
  ])
})

it("reads Outpost's own field for the tenant, unless the line names another", async () => {
  const file = save('tenant-id.ndjson', [
    { ...outpost, id: 'des_own', tenant: undefined, tenant_id: 'initech' },
    { ...outpost, id: 'des_renamed', tenant_id: 'initech' },
    { ...svix, id: 'ep_named', app: undefined, tenant: 'initech' },
  ])
  const webhooks = await Promise.all((await runImport(file)).lines.map(({ id }) => client.webhooks.get(id!)))
  expect(webhooks.map(({ tenant }) => tenant)).toEqual(['initech', 'globex', 'initech'])
})

it('creates webhooks for all tenants only when asked, and never from an empty or misspelled tenant', async () => {
  const file = save('no-tenant.ndjson', [
    { ...svix, id: 'ep_none', app: undefined },
    { ...outpost, id: 'des_none', tenant: null },
    { ...svix, id: 'ep_empty', app: '' },
    { ...svix, id: 'ep_misspelled', app: undefined, appId: 'acme' },
    { ...outpost, id: 'des_misspelled', tenant: undefined, tenantId: 'acme' },
  ])
  const failed = (text: string): object => ({ result: 'failed', problem: expect.stringContaining(text) })
  const wrong = [failed('app must not be empty'), failed('appId'), failed('tenantId')]
  const refused = { code: 1, lines: [failed('--allow-no-tenant'), failed('--allow-no-tenant'), ...wrong] }
  expect(await runImport(file, '--dry-run')).toMatchObject(refused)
  expect(await runImport(file)).toMatchObject(refused)
  const created = { result: 'created', tenant: null }
  expect((await runImport(file, '--allow-no-tenant')).lines).toMatchObject([created, created, ...wrong])
})

it('warns of each webhook for all tenants, and of signs that it was meant for one', async () => {
  const file = save('for-all', [
    { ...svix, id: 'all_1', app: undefined, metadata: null },
    { ...svix, id: 'all_2', app: null, metadata: { tenant: 'acme' } },
    { ...outpost, id: 'all_3', tenant: undefined, tenant_id: null, metadata: { customerId: 'acme' } },
  ])
  const forAll = expect.stringContaining('the events of all tenants')
  expect((await runImport(file, '--allow-no-tenant', '--dry-run')).lines).toMatchObject([
    { warnings: [forAll] },
    { warnings: [forAll, '"app" is null', expect.stringContaining('"metadata.tenant"')] },
    { warnings: [forAll, '"tenant_id" is null', expect.stringContaining('"metadata.customerId"')] },
  ])
})

it.each([[[]], [['--dry-run']]])('calls an invalid field what the file calls it (%j)', async (flags) => {
  const config = (custom_headers: object): object => ({ url: svix.url, custom_headers })
  const cases: [string, object][] = [
    ['topics', { ...outpost, topics: [] }],
    ['topics', { ...outpost, topics: ['a\n'] }],
    ['tenant_id', { ...outpost, tenant: undefined, tenant_id: '' }],
    ['config.url', { ...outpost, config: { url: 'nowhere' } }],
    ['config.url', { ...outpost, config: { url: 1 } }],
    ['config.custom_headers', { ...outpost, config: config({ host: 'a' }) }],
    ['credentials.secret', { ...outpost, credentials: { secret: 'whsec_!' } }],
    ['eventTypes', { ...svix, filterTypes: null, eventTypes: [''] }],
    ['filter_types', { ...svix, filterTypes: null, filter_types: 'a' }],
    ['throttleRate', { ...svix, throttleRate: -1 }],
    ['headers', { ...svix, headers: { host: 'a' }, sensitive: ['host'] }],
  ]
  const file = save(
    'names',
    cases.map(([, entry], index) => ({ ...entry, id: `name_${index}` })),
  )
  expect((await runImport(file, ...flags)).lines.map(({ problem }) => problem)).toEqual(
    cases.map(([name]) => expect.stringMatching(`^${name}\\b`)),
  )
})

it("names the webhook through which an earlier import sends everybody's events to an endpoint", async () => {
  const metadata = { importedFrom: 'svix:ep_open' }
  const { id } = await client.webhooks.create({ stream: 'events', url: svix.url, metadata, allTenants: true })
  const line = { ...svix, id: 'ep_open' }
  const file = save('earlier.ndjson', [line, { ...line, app: undefined }])
  const named = { result: 'failed', problem: expect.stringContaining(`webhooks delete ${id}`) }
  expect(await runImport(file)).toMatchObject({ code: 1, lines: [named, named] })
  expect((await runImport(file, '--allow-no-tenant')).lines).toMatchObject([named, { result: 'exists' }])
  await client.webhooks.delete(id)
  expect((await runImport(file)).lines[0]).toMatchObject({ result: 'created', tenant: 'acme' })
})

it('refuses an endpoint of Svix that an earlier import gave to another tenant', async () => {
  const line = { ...svix, id: 'ep_corrected', url: 'https://ada:pw@ACME.example' }
  const [wrong] = (await runImport(save('wrong', [{ ...line, app: 'globex' }]))).lines
  const file = save('corrected', [line])
  const problem = expect.stringMatching(`"globex".*webhooks delete ${wrong!.id}`)
  for (const flags of [['--dry-run'], []])
    expect(await runImport(file, ...flags)).toMatchObject({ code: 1, lines: [{ result: 'failed', problem }] })
  await client.webhooks.delete(wrong!.id!)
  expect((await runImport(file)).lines).toMatchObject([{ result: 'created', tenant: 'acme' }])
})

it('only warns where an endpoint may serve two tenants, and not of an id that is just repeated', async () => {
  const shared = { ...svix, id: 'shared' }
  const lines = [{ ...outpost, id: 'shared' }, { ...shared, id: undefined }, shared]
  const before = (await runImport(save('one', lines))).lines
  const others = lines.map((line) => ({ ...line, app: undefined, tenant: 'initech' }))
  const file = save('other', [shared, ...others, { ...shared, app: 'hooli', url: 'https://hooli.example/' }])
  const warned = before.map(({ id }) => [expect.stringContaining(`webhooks delete ${id}`)])
  const { code, lines: after } = await runImport(file)
  expect([code, after.map(({ warnings }) => warnings)]).toEqual([0, [undefined, ...warned, undefined]])
  expect((await runImport(save('again', [shared]))).lines).toMatchObject([
    { result: 'exists', warnings: [expect.stringContaining('"initech"')] },
  ])
})

it('tells endpoints without ids apart by their URLs, also one that an earlier release imported', async () => {
  const [a, b, c] = ['a', 'b', 'c'].map((host) => ({ app: 'no-ids', url: `https://${host}.example` }))
  const metadata = { importedFrom: 'svix:undefined' }
  await client.webhooks.create({ stream: 'events', tenant: 'no-ids', url: a!.url, metadata })
  const file = save('no-ids', [a!, b!, c!, c!, { ...c, filterTypes: ['x'] }])
  const results = async (...flags: string[]): Promise<string> =>
    (await runImport(file, ...flags)).lines.map(({ result }) => result).join(' ')
  expect(await results('--dry-run')).toBe('exists new new exists failed')
  expect(await results()).toBe('exists created created exists failed')
  expect(await results()).toBe('exists exists exists exists failed')
})

it('reads null as missing, and reports each line, whatever its fields hold', async () => {
  const nulls = save('nulls', [{ ...svix, id: 'ep_null', headers: null, metadata: null, disabled: null }])
  expect((await runImport(nulls)).lines).toMatchObject([{ result: 'created' }])
  const entries = [svix, outpost].flatMap((entry) =>
    Object.keys(entry).flatMap((name) =>
      [null, 7, 'x', [1], { url: 1, secret: 1 }].map((value) => ({
        ...entry,
        id: crypto.randomUUID(),
        [name]: value,
      })),
    ),
  )
  const { lines } = await runImport(save('odd', entries), '--dry-run')
  expect(lines).toMatchObject(entries.map((_, index) => ({ line: index + 1 })))
})

it.each([
  ['uses mTLS', { ...svix, mtls: true }],
  ['secret', { ...svix, secret: 'whsec_!' }],
  ['filterTypes must be a list', { ...svix, filterTypes: {} }],
  ['webhook of Millrace', { ...svix, stream: 'a', ordering: 'key' }],
  ['topics must be', { ...outpost, topics: 'order.*' }],
  ['custom_headers must be', { ...outpost, config: { url: svix.url, custom_headers: '{' } }],
])('refuses an endpoint with "%s"', async (words, entry) => {
  const { lines } = await runImport(save('refused', [{ ...entry, id: words }]))
  expect(lines).toMatchObject([{ result: 'failed', problem: expect.stringContaining(words) }])
})

it.each([
  ['no secret', { ...svix, secret: undefined }],
  ['no secret', { ...outpost, credentials: null }],
  ['ignored: labels', { ...svix, labels: ['a'] }],
  ['"tenant" names another tenant', { ...svix, tenant: 'other' }],
  ['"tenant_id" names another tenant', { ...outpost, tenant_id: 'other' }],
  ['whitespace', { ...svix, app: 'acme ' }],
  ['not a Standard Webhooks key', { ...outpost, credentials: { secret: 'ab'.repeat(32) } }],
  ['default mode', { ...outpost, credentials: { secret: `whsec_${'ab'.repeat(32)}` } }],
  ['previous secret', { ...outpost, credentials: { secret, previous_secret: secret } }],
])('imports an endpoint with the warning "%s"', async (words, entry) => {
  expect(await runImport(save('warned', [{ ...entry, id: words }]))).toMatchObject({
    code: 0,
    lines: [{ result: 'created', warnings: [expect.stringContaining(words)] }],
  })
})

it('turns the credentials of a URL into Basic authentication', async () => {
  const { lines } = await runImport(save('basic', [{ app: 'basic', url: 'https://ada:p%40ss@a.example/in' }]))
  expect(await client.webhooks.get(lines[0]!.id!)).toMatchObject({
    url: 'https://a.example/in',
    auth: { type: 'basic' },
  })
})

it('keeps the headers secret that Svix hides', async () => {
  const headers = { 'x-team': 'billing', AUTHORIZATION: 'Bearer hush' }
  const entry = { ...svix, id: 'sensitive', headers, sensitive: ['Authorization'] }
  const { lines } = await runImport(save('sensitive', [entry]))
  const webhook = await client.webhooks.get(lines[0]!.id!)
  expect([webhook.headers, webhook.secretHeaderNames]).toEqual([{ 'x-team': 'billing' }, ['authorization']])
})

it('imports an endpoint with OAuth once its line has the credentials', async () => {
  const auth = { type: 'oauth2', tokenUrl: 'https://a.example/token', clientId: 'a' }
  const entry = { ...svix, id: 'oauth', oauth: true, auth: { ...auth, clientSecret: 'b' } }
  const { lines } = await runImport(save('oauth', [entry]))
  expect((await client.webhooks.get(lines[0]!.id!)).auth).toEqual(auth)
})

it.each([[[]], [['--json']]])('prints no password, and stops at invalid JSON (%j)', async (flags) => {
  const starts = ['https://a:§§', 'https://§§', 'https://a:§/§#§', 'https://a:§@§/§', 'a:§§', ' ftp://a:§ §']
  const lines = starts.map((start) => JSON.stringify({ app: 'hidden', url: `${start}@a.example/` }))
  const stdin = [...lines, '{"url":a:§§@a.example}'].join('\n')
  const { code, out, err } = await run(['import', 'events', '-', ...flags], { env: envOf(server), stdin })
  expect([code, out.split('***@a.example').length - 1]).toEqual([1, 6])
  expect(err).toMatch(/Stopped after 6 endpoints.*\n.*line 7 is not valid JSON/)
  expect(out + err).not.toContain('§')
})

/** Runs a script of the guide, and returns the lines that it prints. */
async function exportWith(name: string, fetch: unknown, env: object): Promise<object[]> {
  const entries: object[] = []
  await runInNewContext(`(async () => {${migrationScript(name)}})()`, {
    fetch,
    process: { env },
    console: { log: (line: string) => entries.push(JSON.parse(line) as object) },
  })
  return entries
}

it("exports the destinations from all pages of Outpost's tenants with the guide's script", async () => {
  const responses: Record<string, object> = {
    '/api/tenants?limit=100': { models: [{ id: 'a' }], pagination: { next: 'more' } },
    '/api/tenants?limit=100&next=more': { models: [{ id: 'b' }], pagination: { next: null } },
    '/api/tenants/a/destinations': [{ id: 'one' }],
    '/api/tenants/b/destinations': [{ id: 'two' }],
  }
  const fetch = async (url: string) => Response.json(responses[url])
  expect(await exportWith('outpost-destinations.mjs', fetch, { OUTPOST_URL: '/api' })).toEqual([
    { id: 'one', tenant: 'a' },
    { id: 'two', tenant: 'b' },
  ])
})

/** Svix's API, with the required fields of its OpenAPI document. A number is a status, and other paths get 404. */
function svixApi(answers: Record<string, object | object[] | number>) {
  const stamps = { createdAt: '2026-01-01T00:00:00Z', updatedAt: '2026-01-01T00:00:00Z', metadata: {} }
  const usual: Record<string, object> = {
    secret: { key: secret },
    headers: { headers: {}, sensitive: [] },
    transformation: { enabled: false, code: null },
    oauth: { enabled: false },
    mtls: { enabled: false },
    ca: { cert: null },
  }
  return async (url: string): Promise<Response> => {
    const path = url.replace('https://api.eu.svix.com/api/v1/', '').replace(/\/?(\?.*)?$/, '')
    const answer = answers[path] ?? usual[path.split('/').at(-1)!] ?? 404
    if (typeof answer === 'number') return Response.json({ code: 'error', detail: path }, { status: answer })
    if (!Array.isArray(answer)) return Response.json(answer)
    // one item on each page
    const at = Number(new URL(url).searchParams.get('iterator'))
    const data = answer.slice(at, at + 1).map((item: object) => ({ ...stamps, ...item }))
    return Response.json({ data, iterator: String(at + 1), done: at + 1 >= answer.length })
  }
}

const svixEndpoint = (id: string, more = {}): object => ({ id, url: svix.url, description: '', ...more })

it("reports what the guide's script finds in the region of a Svix token", async () => {
  const fetch = svixApi({
    app: [{ id: 'eu', name: 'EU', throttleRate: 5 }],
    'app/eu/endpoint': [
      ...['a', 'b', 'c', 'd'].map((id) => svixEndpoint(id, { channelsQuery: null, expiry: null })),
      svixEndpoint('e', { channelsQuery: 'project_1' }),
      svixEndpoint('f', { expiry: '2026-02-01T00:00:00Z' }),
    ],
    'app/eu/endpoint/a/transformation': { enabled: true, code: 'code' },
    'app/eu/endpoint/b/oauth': { enabled: true, config: { clientId: 'id' } },
    'app/eu/endpoint/c/transformation': { enabled: false, code: 'code' },
    'app/eu/endpoint/c/mtls': 403,
    'app/eu/endpoint/d/ca': { cert: 'PEM' },
  })
  const entries = await exportWith('svix-endpoints.mjs', fetch, { SVIX_TOKEN: 'token.eu' })
  expect((await runImport(save('script', entries))).lines).toMatchObject([
    { problem: expect.stringContaining('transformation') },
    { problem: expect.stringContaining('OAuth') },
    { result: 'created', warnings: [expect.stringContaining('rate limit'), expect.stringContaining('mtls')] },
    { problem: expect.stringContaining('certificate authority') },
    { problem: expect.stringContaining('add a "filter"') },
    { problem: expect.stringContaining('no events after 2026-02-01') },
  ])
})

it('names each receiver that Svix lists as a destination, and imports none of them', async () => {
  const usual = { status: 'enabled', currentIterator: '0', batchSize: 100, maxWaitSecs: 1 }
  const config = { url: svix.url, headers: { headers: {}, sensitive: [] } }
  const fetch = svixApi({
    app: [{ id: 'app_1', uid: 'sinks', name: 'Sinks' }],
    'app/app_1/endpoint': [svixEndpoint('plain')],
    'app/app_1/destination': [
      { ...usual, id: 'fifo', type: 'fifoEndpoint', config },
      { ...usual, id: 'poller', type: 'pollingEndpoint' },
      { ...usual, id: 'bucket', type: 'amazonS3', config: { bucket: 'b' } },
    ],
  })
  const entries = await exportWith('svix-endpoints.mjs', fetch, { SVIX_TOKEN: 'token.eu' })
  const { code, lines } = await runImport(save('destinations', entries))
  expect(code).toBe(1)
  expect(lines).toMatchObject([
    { problem: expect.stringMatching(/^it is a FIFO endpoint[^;]*$/) },
    { problem: expect.stringMatching(/^it is a polling endpoint[^;]*$/) },
    { problem: 'it is of type amazonS3, not a webhook' },
    { result: 'created' },
  ])
})

it("exports Svix's endpoints, but fails and names the application, if it may not list the destinations", async () => {
  const fetch = svixApi({
    app: [{ id: 'a', name: 'A' }],
    'app/a/endpoint': [svixEndpoint('plain')],
    'app/a/destination': 403,
  })
  const [process, log, error] = [
    { env: { SVIX_TOKEN: 'token.eu' } },
    vi.fn<() => void>(),
    vi.fn<() => void>(),
  ]
  await runInNewContext(`(async () => {${migrationScript('svix-endpoints.mjs')}})()`, {
    fetch,
    process,
    console: { log, error },
  })
  expect(log).toHaveBeenCalledOnce()
  expect(error.mock.calls).toEqual([[expect.stringMatching(/^app\/a\/destination.*403: look for its FIFO/)]])
  expect(process).toHaveProperty('exitCode', 1)
})

it.each([
  [1, 0],
  [2, 1],
])('repeats a request once: after %i lost answers, it exits with %i', async (lost, code) => {
  const stream = `lost-${lost}`
  let requests = 0
  const fetch: typeof globalThis.fetch = async (input, init) => {
    const answer = await globalThis.fetch(input, init)
    if (String(input).endsWith('/import') && ++requests <= lost) throw new TypeError('fetch failed')
    return answer
  }
  const result = await run(['import', stream, save(stream, [svix])], { env: envOf(server), fetch })
  expect([result.code, requests]).toEqual([code, 2])
  expect((await client.webhooks.list({ stream })).webhooks).toHaveLength(1)
})

it('reports all that it has created when the server fails half-way', async () => {
  const entries = Array.from({ length: 3 }, (_, index) => ({ ...svix, id: `half_${index}` }))
  // it takes a request of its own
  entries[2]!.description = 'x'.repeat(950_000)
  const fetch: typeof globalThis.fetch = (input, init) =>
    String(init?.body).includes('half_2')
      ? Promise.reject(new TypeError('fetch failed'))
      : globalThis.fetch(input, init)
  const { code, out } = await run(['import', 'half', save('half', entries)], { env: envOf(server), fetch })
  const ids = (await client.webhooks.list({ stream: 'half' })).webhooks.map(({ id }) => id)
  expect([code, out.match(/wh_\w+/g)?.sort()]).toEqual([1, ids.sort()])
  expect(ids).toHaveLength(2)
})
