import { Webhook } from 'standardwebhooks'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { run } from '../../cli/support/run.ts'
import { compiled } from '../../support/compiled.ts'
import { startReceiver, type Receiver } from '../../support/receiver.ts'
import { serverEnv, until, untilStored, type Api } from './support/api.ts'
import { askForExport, startCustomers } from './support/customers.ts'
import { createPlace, describeSchema, select } from './support/database.ts'
import {
  checkOut,
  lastFormat,
  runCommand,
  startExports,
  type Release,
  type Server,
} from './support/releases.ts'

const timeout = 400_000
const named = { MILLRACE_ENVIRONMENT: 'production' }
const credential = { authorization: 'Bearer of-the-warehouse' }

let release: Release
beforeAll(() => void (release = checkOut(lastFormat)), timeout)
afterAll(() => release.remove())

interface Endpoint {
  id: string
  secret: string
  path: string
  tenant: string | null
}

interface Key {
  id: string
  key: string
}

interface StoredEvent {
  tenant: string
  data: string
}

const as = ({ key }: Pick<Key, 'key'>): Record<string, string> => ({ authorization: `Bearer ${key}` })

/** The tenants whose events a key or a token gets from a stream. */
async function tenantsSeen(api: Api, key: Pick<Key, 'key'>, stream = 'events'): Promise<string[]> {
  const { events } = await api<{ events: StoredEvent[] }>(`GET /streams/${stream}/events`, undefined, as(key))
  return [...new Set(events.map(({ tenant }) => tenant))]
}

async function expectToClaim(api: Api, worker: Key): Promise<void> {
  await api('POST /queues/mails/messages', { data: 'mail' })
  expect(await api('POST /queues/mails/claim', { leaseMs: 3_600_000 }, as(worker))).toMatchObject({
    messages: [{ data: 'mail' }],
  })
}

/** Waits until the stream has this many events, and returns them. */
async function readAll(api: Api, count: number): Promise<StoredEvent[]> {
  const events: StoredEvent[] = []
  for (let after = 0; events.length < count;) {
    const page = await until<{ events: StoredEvent[]; next: number }>(
      api,
      `GET /streams/events/events?limit=1000&after=${after}`,
      (answer) => answer.events.length > 0,
    )
    events.push(...page.events)
    after = page.next
  }
  return events
}

/** Expects the endpoint to have got each of its events once, in order, and signed with its first secret. */
function expectDelivered(
  { requests }: Receiver,
  { path, secret, tenant }: Endpoint,
  events: StoredEvent[],
): void {
  const verifier = new Webhook(secret)
  const received = requests
    .filter((request) => request.path === path)
    .map(({ body, headers }) => verifier.verify(body, headers as Record<string, string>))
  const own = events.filter((event) => tenant === null || event.tenant === tenant)
  expect(received, path).toEqual(own.map(({ data }) => data))
}

it(
  'D2 W1 W3 Q15: a database of the last release upgrades under its traffic, nothing is lost or repeated, and a rollback works',
  { timeout },
  async () => {
    const receiver = await startReceiver()
    onTestFinished(receiver.close)
    const { db, url, addRole } = await createPlace()
    const role = await addRole('app')
    const ownerEnv = { ...serverEnv, ...named, DATABASE_URL: url }
    const endpoints: Endpoint[] = []

    async function start({ library }: Pick<Release, 'library'>, env = {}): Promise<Server> {
      const server = await startExports(library, { ...named, DATABASE_URL: role.url, ...env })
      onTestFinished(server.kill)
      return server
    }
    async function subscribe(api: Api, name: string, settings: object = {}): Promise<Endpoint> {
      const path = `/${name}`
      const webhook = {
        stream: 'events',
        url: receiver.url + path,
        from: 'start',
        ordering: 'stream',
        format: 'raw',
      }
      endpoints.push({ ...(await api<Endpoint>('POST /webhooks', { ...webhook, ...settings })), path })
      return endpoints.at(-1)!
    }
    async function millrace(command: string): Promise<string> {
      const { code, out, err } = await run(command.split(' '), { env: ownerEnv })
      expect(code, out + err).toBe(0)
      return out
    }

    // the last release, at first without an encryption key
    await runCommand(release, ['migrate', '--role', role.name], ownerEnv)
    const keyless = await start(release, { MILLRACE_ENCRYPTION_KEY: '' })
    const warehouse = await subscribe(keyless.api, 'warehouse', { headers: credential })
    expect(await keyless.stop()).toBe(0)
    const old = await start(release)
    const ofAcme = await subscribe(old.api, 'acme', { tenant: 'acme' })
    const customer = { tenant: 'acme', scopes: ['read', 'manage'] }
    const acmeKey = await old.api<Key>('POST /keys', { name: 'Acme', ...customer })
    const idleKey = await old.api<Key>('POST /keys', { name: 'Initech', tenant: 'initech', scopes: ['read'] })
    const worker = await old.api<Key>('POST /keys', { name: 'mailer', scopes: ['read'] })
    const { token } = await old.api<{ token: string }>('POST /tokens', { stream: 'events', tenant: 'acme' })
    const january = await askForExport(old.api, 'acme', 'waits for january')
    const traffic = startCustomers(old.api)
    onTestFinished(() => traffic.end().then(() => {}))
    await traffic.moveTo(old.api)

    const schema = await describeSchema(db)
    const plan = (await millrace('migrate --dry-run')).split('\n')
    expect(plan).toEqual(
      expect.arrayContaining(
        [
          `webhook ${warehouse.id} .* all tenants`,
          `stored unencrypted: ${warehouse.id}\\.`,
          `authorization .* header: ${warehouse.id}\\.`,
          `key "Acme" .* the streams events\\..* ${acmeKey.id}`,
          `key "Initech" .* no streams.* ${idleKey.id}`,
          `key "mailer" .* work.* ${worker.id}`,
          'dedupe keys of "export"',
          'database "production" goes on working',
        ].map((line) => expect.stringMatching(line)),
      ),
    )
    expect(plan.join()).not.toContain(ofAcme.id)
    expect(await describeSchema(db)).toEqual(schema)
    await millrace('migrate')
    await traffic.moveTo(old.api)

    // what the last release creates on the new tables
    const late = await subscribe(old.api, 'late')
    await subscribe(old.api, 'globex', { tenant: 'globex' })
    const lateKey = await old.api<Key>('POST /keys', { name: 'Globex', ...customer, tenant: 'globex' })
    const lateWorker = await old.api<Key>('POST /keys', { name: 'printer', scopes: ['read'] })
    const february = await askForExport(old.api, 'acme', 'waits for february')
    await old.api('POST /streams/risks/events', { type: 'risk.scored', tenant: 'acme', data: 'internal' })

    // both releases
    const present = await start({ library: compiled('src/app/entries/node-app.ts') })
    await traffic.moveTo(old.api, present.api)
    const confirmed = await subscribe(present.api, 'confirmed', { allTenants: true })
    const newKey = await present.api<Key>('POST /keys', { name: 'new', ...customer, streams: ['events'] })
    const ofGlobex = await askForExport(present.api, 'globex', 'waits for january')
    expect(ofGlobex.duplicate).toBe(false)
    const waiting = [
      ['acme', 'waits for january', january.id],
      ['acme', 'waits for february', february.id],
      ['globex', 'waits for january', ofGlobex.id],
    ] as const
    async function expectToServe({ api }: Server): Promise<void> {
      for (const [tenant, name, id] of waiting)
        expect(await askForExport(api, tenant, name)).toEqual({ id, duplicate: true })
      expect(await api('GET /jobs/export/runs/key:waits%20for%20february')).toMatchObject({ id: february.id })
      for (const key of [acmeKey, newKey, { key: token }])
        expect(await tenantsSeen(api, key)).toEqual(['acme'])
      for (const key of [worker, lateWorker]) await expectToClaim(api, key)
    }
    for (const server of [old, present]) await expectToServe(server)

    // this version alone
    await traffic.moveTo(present.api)
    expect(await old.stop()).toBe(0)
    for (const key of [acmeKey, idleKey, lateKey])
      await expect(tenantsSeen(present.api, key, 'risks')).rejects.toThrow('FORBIDDEN')
    const { out: diagnosis } = await run(['doctor'], {
      env: { ...ownerEnv, MILLRACE_URL: `http://127.0.0.1:${present.port}` },
    })
    for (const { id } of [warehouse, late, lateKey]) expect(diagnosis).toContain(id)
    expect(diagnosis).not.toContain(confirmed.id)
    expect(await millrace('migrate')).toContain(lateKey.id)
    await expect.poll(() => tenantsSeen(present.api, lateKey), { timeout: 20_000 }).toEqual(['globex'])
    expect(JSON.stringify(await present.api(`GET /webhooks/${warehouse.id}`))).not.toContain(
      credential.authorization,
    )
    await millrace('reseal')
    const stored =
      'select w::text from millrace.webhooks w union all select s::text from millrace.webhook_secrets s'
    expect((await select(db, stored)).join()).not.toMatch(/of-the-warehouse|whsec_/)
    await traffic.moveTo(present.api)

    // the rollback
    await runCommand(release, ['migrate'], ownerEnv)
    const again = await start(release)
    await traffic.moveTo(again.api)
    expect(await present.stop()).toBe(0)
    await expectToServe(again)
    expect(await tenantsSeen(again.api, lateKey)).toEqual(['globex'])
    for (const [, , id] of waiting) await again.api(`POST /jobs/export/runs/${id}/signal`, { name: 'go' })
    await traffic.moveTo(again.api)

    const caused = [
      ...(await traffic.end()),
      ...waiting.map(([tenant, name]) => `exported ${name} of ${tenant}`),
    ]
    await expect
      .poll(() => select(db, 'select distinct state from millrace.job_runs'), { timeout: 60_000 })
      .toEqual(['succeeded'])
    const events = await readAll(again.api, caused.length)
    expect(events.map(({ data }) => data).toSorted()).toEqual(caused.toSorted())
    for (const endpoint of endpoints) {
      await untilStored(again.api, endpoint.id, { lag: 0 })
      expectDelivered(receiver, endpoint, events)
    }
    for (const { headers } of receiver.requests.filter(({ path }) => path === warehouse.path))
      expect(headers).toMatchObject(credential)
  },
)
