import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { WebhookAttempt } from '../../src/base/api/delivery.ts'
import type { WebhookInput } from '../../src/base/api/webhook.ts'
import { defineApp, type App } from '../../src/app/entries/node-app.ts'
import { runtimeOf } from '../../src/app/lifecycle/runtime.ts'
import { createClient, type Client } from '../../src/client/client.ts'
import { silentLog } from '../../src/base/ports/system-ports.ts'
import { removeOldAttempts } from '../../src/webhooks/registry/attempt-retention.ts'
import { createWorld, type World } from '../webhooks/delivery/support/world.ts'
import { rootKey } from './support/apps.ts'
import { orAllTenants } from '../support/or-all-tenants.ts'
import { withKey } from '../support/encryption.ts'

let world: World
let app: App
/** What a deployment may change. */
const code = { version: 1, skips: true, fails: false }
const stream = 'events'
const secret = 'my own "secret" text'

beforeAll(async () => {
  world = await createWorld()
  app = defineApp({ log: silentLog })
  const env = {
    DATABASE_URL: world.url,
    MILLRACE_ROOT_KEY: rootKey,
    ...withKey,
    MILLRACE_ALLOW_INSECURE_TARGETS: '1',
  }
  runtimeOf(app).setHost(() => ({ env }))
  app.stream(stream, {
    formats: {
      legacy({ event, attempt, secret: token }) {
        if (event.type === 'broken' && code.fails) throw new Error('column "margin" is missing')
        if (event.type === 'internal' && code.skips) return false
        const { id } = event.data as { id?: string }
        const headers = { 'x-shared': token, 'x-try': String(attempt), authorization: 'Bearer of-the-app' }
        return { body: JSON.stringify({ id, version: code.version, token }), headers }
      },
      audit: ({ event }) => ({ body: event.dataText }),
    },
  })
  await app.start()
})
afterAll(async () => {
  await app.close()
  await world.close()
})

const clientOf = (key: string): Client =>
  createClient({
    url: 'http://app.test/millrace',
    key,
    fetch: (url, init) => app.fetch(new Request(url, init)),
  })

async function portalOf(tenant: string, options: Parameters<App['portalLink']>[1] = {}): Promise<Client> {
  return clientOf((await app.portalLink(tenant, options)).url.split('#token=')[1]!)
}

async function hook(tenant: string | null, input: Partial<WebhookInput> = {}): Promise<string> {
  const url = `${world.receiver.url}/${tenant}`
  return (
    await app.store.webhooks.create(orAllTenants({ stream, tenant, url, format: 'legacy', secret, ...input }))
  ).id
}

async function publish(tenant: string, type = 'paid'): Promise<number> {
  return (
    await clientOf(rootKey)
      .stream(stream)
      .publish({ type, tenant, data: { id: 'inv_1', margin: 42 } })
  ).offset
}

/** Oldest first, once there are that many. */
async function attemptsOf(id: string, count: number): Promise<WebhookAttempt[]> {
  const read = async () => (await app.store.webhooks.attempts(id)).attempts
  await expect.poll(async () => (await read()).length).toBeGreaterThanOrEqual(count)
  return (await read()).toReversed()
}

const stateOf = async (id: string, offset: number) => (await app.store.webhooks.delivery(id, offset)).state

describe('the formats that a customer may choose', () => {
  const add = async (client: Client, format?: string) =>
    (await client.webhooks.create({ stream, url: world.receiver.url, types: ['none'], format })).format
  const forbidden = { code: 'FORBIDDEN', details: { field: 'format' } }

  it('are those of the link, and the first is the default', async () => {
    const portal = await portalOf('choosy', { formats: [{ name: 'legacy', label: 'Classic' }, 'raw'] })
    expect((await portal.session.get()).portal?.formats).toEqual([
      { name: 'legacy', label: 'Classic' },
      { name: 'raw' },
    ])
    expect([await add(portal), await add(portal, 'raw')]).toEqual(['legacy', 'raw'])
    for (const format of ['standard', 'audit', 'unknown'])
      await expect(add(portal, format)).rejects.toMatchObject(forbidden)
  })

  it('are none if the link has no list', async () => {
    for (const format of [undefined, 'raw', 'legacy']) {
      const portal = await portalOf('choosy', { format })
      expect(await add(portal)).toBe(format ?? 'standard')
      await expect(add(portal, 'audit')).rejects.toMatchObject(forbidden)
    }
  })

  it('are the built-in ones for a key of the tenant, also in the links that it creates', async () => {
    const tenant = 'choosy'
    const { key } = await app.store.keys.create({
      name: 'api',
      scopes: ['read', 'manage'],
      tenant,
      streams: [stream],
    })
    const client = clientOf(key)
    expect(await add(client, 'raw')).toBe('raw')
    for (const format of ['audit', 'unknown']) {
      await expect(add(client, format)).rejects.toMatchObject(forbidden)
      await expect(client.createPortalLink({ tenant, stream, format })).rejects.toMatchObject(forbidden)
      await expect(
        client.createPortalLink({ tenant, stream, formats: ['raw', { name: format }] }),
      ).rejects.toMatchObject({
        code: 'FORBIDDEN',
      })
    }
  })

  it('are checked when the link is created', async () => {
    await expect(portalOf('choosy', { formats: ['legcy'] })).rejects.toThrow(/formats.*legacy, audit/)
    await expect(portalOf('choosy', { formats: ['raw', 'raw'] })).rejects.toThrow(/twice/)
    await expect(portalOf('choosy', { format: 'raw', formats: ['raw'] })).rejects.toThrow(/not both/)
  })
})

describe('what was sent', () => {
  it('is kept with each attempt as it arrived, without secrets, also after a redrive with other code', async () => {
    const auth = { type: 'basic', username: 'acme', password: 'open-sesame' } as const
    const id = await hook('acme', {
      scheduleMs: [0, 0],
      maxAttempts: 2,
      auth,
      secretHeaders: { 'x-pass': 'pass-word' },
    })
    const echo = ({ body }: { body: Buffer }) => ({ status: 500, body })
    world.receiver.answerNext(echo, echo, echo)
    await publish('acme')
    await attemptsOf(id, 2)
    code.version = 2
    await app.store.webhooks.redrive(id)
    await attemptsOf(id, 4)
    await publish('acme')
    const attempts = await attemptsOf(id, 5)
    const arrived = world.receiver.requests.filter(({ path }) => path === '/acme')
    expect(
      attempts.map(({ attempt, request }) => [attempt, request?.headers['x-try'], request?.body]),
    ).toEqual(
      [
        [1, 1],
        [2, 1],
        [1, 2],
        [2, 2],
        [1, 2],
      ].map(([attempt, version]) => [
        ...[attempt, String(attempt)],
        `{"id":"inv_1","version":${version},"token":"***"}`,
      ]),
    )
    expect(attempts.map(({ request }) => request?.headers['webhook-signature'])).toEqual(
      arrived.map(({ headers }) => headers['webhook-signature']),
    )
    expect(attempts[0]?.request?.headers).toMatchObject({
      'x-shared': '***',
      'x-pass': '***',
      authorization: '***',
    })
    expect(arrived[0]?.headers['x-shared']).toBe(secret)
    const stored = await world.sql(
      `select r::text from millrace.sent_requests r union all select a::text from millrace.attempts a`,
    )
    expect(JSON.stringify(stored)).not.toMatch(/my own|sesame|pass-word|YWNtZT|of-the-app/)
  })

  it('is all that a customer gets: no route gives it what the format has left out', async () => {
    const id = await hook('blind')
    const offset = await publish('blind')
    await attemptsOf(id, 1)
    const { webhooks } = await portalOf('blind', { formats: ['legacy'] })
    const { deliveries } = await webhooks.deliveries(id)
    const answers = [
      ...[deliveries, await webhooks.delivery(id, deliveries[0]!.offset), await webhooks.attempts(id)],
      ...[await webhooks.get(id), await webhooks.list(), await webhooks.failure(id)],
    ]
    expect(JSON.stringify(answers)).toContain('inv_1')
    expect(JSON.stringify(answers)).not.toContain('margin')
    expect((await clientOf(rootKey).webhooks.delivery(id, offset)).dataText).toContain('margin')
  })

  it.each(['standard', 'raw', 'cloudevents', 'cloudevents-binary'])(
    'is derived for the format %s, and not stored',
    async (format) => {
      const [own, shared] = [
        await hook(format, { format, secret: undefined }),
        await hook(null, { format, secret: undefined, types: [format] }),
      ]
      const offset = await publish(format, format)
      for (const [id, path] of [
        [own, `/${format}`],
        [shared, '/null'],
      ] as const) {
        expect((await attemptsOf(id, 1))[0]).not.toHaveProperty('request')
        const arrived = world.receiver.requests.findLast((request) => request.path === path)
        expect((await clientOf(rootKey).webhooks.delivery(id, offset)).body).toBe(String(arrived?.body))
        expect(await world.sql('select from millrace.sent_requests where webhook_id = $1', [id])).toEqual([])
      }
    },
  )

  it('is erased with the tenant of the event, also at a webhook for all, and after the event was trimmed', async () => {
    const id = await hook(null, { types: ['shared'] })
    const offset = await publish('leaving', 'shared')
    await publish('staying', 'shared')
    await attemptsOf(id, 2)
    await world.sql('delete from millrace.events where "offset" = $1', [offset])
    await app.store.tenants.erase('leaving')
    const left = await world.sql('select tenant from millrace.sent_requests where webhook_id = $1', [id])
    expect(left).toEqual([{ tenant: 'staying' }])
  })

  it('is deleted when its attempt is: after 7 or 30 days, or beyond the newest thousand successes', async () => {
    const id = await hook('old')
    await world.sql(
      `insert into millrace.sent_requests select $1, at_once, now() - days * interval '1 day', days, 1
        from unnest(array[6, 8, 29, 31]) days, unnest(array[true, false]) at_once`,
      [id],
    )
    await removeOldAttempts(world.db)
    const kept = `select array_agg("offset"::integer order by "offset") as offsets from millrace.sent_requests
      where webhook_id = $1 group by at_once order by at_once`
    // the app's own clean-up may have come first, and not be done
    await expect.poll(() => world.sql(kept, [id])).toEqual([{ offsets: [6, 8, 29] }, { offsets: [6] }])
    await world.sql(
      `select millrace.keep_requests('[]', '[]', array_agg($1::text), array_agg(n), array_agg(1), array_agg(true),
        null, null, null, null, null) from generate_series(101::bigint, 1100) n`,
      [id],
    )
    const [failures, successes] = await world.sql<{ offsets: number[] }>(kept, [id])
    expect([failures?.offsets, successes?.offsets[0], successes?.offsets.length]).toEqual([
      [6, 8, 29],
      101,
      1000,
    ])
  })
})

describe('a format that fails', () => {
  it('shows its error to the operator, and to customers only that it has failed', async () => {
    code.fails = true
    const id = await hook('patient')
    const offset = await publish('patient', 'broken')
    const operator = clientOf(rootKey).webhooks
    await expect
      .poll(async () => (await operator.delivery(id, offset)).trouble?.formatError)
      .toContain('margin')
    const { key } = await app.store.keys.create({
      name: 'api',
      scopes: ['read', 'manage'],
      tenant: 'patient',
      streams: [stream],
    })
    for (const { webhooks } of [await portalOf('patient'), clientOf(key)]) {
      const { deliveries } = await webhooks.deliveries(id)
      expect(deliveries[0]?.trouble).toMatchObject({ attempts: 0, formatError: expect.any(String) })
      const others = [await webhooks.delivery(id, deliveries[0]!.offset), await webhooks.get(id)]
      expect(JSON.stringify([deliveries, others])).not.toContain('margin')
      expect(await webhooks.failure(id)).toBeNull()
    }
  })
})

describe('an event that the format skips', () => {
  it('is skipped in every list, until other code sends it or it is trimmed', async () => {
    const id = await hook('quiet')
    const [first, second] = [await publish('quiet', 'internal'), await publish('quiet', 'internal')]
    await expect.poll(() => stateOf(id, second)).toBe('skipped')
    const { deliveries } = await app.store.webhooks.eventDeliveries(stream, first)
    expect(deliveries.find(({ webhookId }) => webhookId === id)?.state).toBe('skipped')
    expect((await app.store.webhooks.attempts(id)).attempts).toEqual([])

    code.skips = false
    await app.store.webhooks.seek(id, { offset: first })
    await expect.poll(() => stateOf(id, second)).toBe('delivered')
    await removeOldAttempts(world.db)
    expect(await stateOf(id, first)).toBe('skipped')

    await world.sql('delete from millrace.events where "offset" <= $1', [first])
    await removeOldAttempts(world.db)
    await expect.poll(() => world.sql('select from millrace.skipped_events')).toEqual([])
  })
})
