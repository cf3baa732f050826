// What an auditor asks long after a change: who made it, and where the URL led.
import { readFileSync } from 'node:fs'
import pg from 'pg'
import { afterAll, beforeAll, expect, it } from 'vitest'
import type { App } from '../../../src/app/entries/node-app.ts'
import type { HistoryEntry } from '../../../src/base/api/history.ts'
import { createSystemPorts, silentLog } from '../../../src/base/ports/system-ports.ts'
import type { Client } from '../../../src/client/client.ts'
import { runRetention } from '../../../src/events/streams/retention.ts'
import { slack } from '../../../src/webhooks/chat/formats.ts'
import { useApps } from '../../app/support/apps.ts'
import { clientOf, portalOf } from '../../app/support/clients.ts'
import { orAllTenants } from '../../support/or-all-tenants.ts'

const apps = useApps()
let database: pg.Client
beforeAll(() => (database = new pg.Client(apps.url())).connect())
afterAll(() => database.end())

const stream = 'orders'
const [url, moved] = ['https://old.example/hook', 'https://new.example/hook']
const dayMs = 86_400_000
const rows = async (text: string, ...values: unknown[]) => (await database.query(text, values)).rows
const keptOf = (id: string) => rows('select from millrace.webhook_changes where webhook_id = $1', id)

async function readAll({ webhooks }: Client, id: string, limit?: number): Promise<HistoryEntry[]> {
  const entries = await webhooks.history(id, { limit })
  for (let cursor; (cursor = entries.at(-1)!.next) !== null;)
    entries.push(...(await webhooks.history(id, { limit, cursor })))
  return entries
}

/** Lets days pass for the audit stream, and runs the clean-up before and after. */
async function age(app: App, days: number): Promise<void> {
  await runRetention(app.store.db, createSystemPorts(silentLog))
  const ago = `make_interval(days => ${days})`
  await rows(`update millrace.events set published_at = published_at - ${ago};
    update millrace.horizon_marks set at = at - ${ago}`)
  await runRetention(app.store.db, createSystemPorts(silentLog))
}

it("W21: the manual's query says who redirected a deleted endpoint 200 days ago, until the retention ends", async () => {
  const app = apps.create()
  await clientOf(app)
    .stream('millrace.audit')
    .configure({ ageMs: 400 * dayMs })
  const portal = await portalOf(app, 'org_123', { stream, user: 'Kim (u_42)' })
  const { id } = await portal.webhooks.create({ stream, url })
  await portal.webhooks.update(id, { url: moved })
  await age(app, 200)
  const [{ by, url: change }] = (await app.store.webhooks.history(id)) as [HistoryEntry]
  expect([by.name, change]).toEqual(['Kim (u_42)', { from: url, to: moved }])
  await portal.webhooks.delete(id)
  const query = /## webhook_history.*?```sql(.*?)```/s.exec(
    readFileSync('docs/reference/sql.md', 'utf8'),
  )![1]!
  const found = await rows(query)
  expect(found).toMatchObject([
    { webhook_id: id, by_kind: 'portal', by_name: 'Kim (u_42)', url_from: url, url_to: moved },
  ])
  expect(Math.round((Date.now() - found[0].changed_at) / dayMs)).toBe(200)
  await age(app, 201)
  expect([await rows(query), await keptOf(id)]).toEqual([[], []])
})

it.for(['acme', null])(
  'W21: 120 later edits hide no entry of a webhook with the tenant %s',
  async (tenant) => {
    const app = apps.create()
    const { webhooks } = app.store
    const { id } = await webhooks.create(orAllTenants({ stream, tenant, url }))
    await webhooks.update(id, { url: moved })
    for (let edit = 0; edit < 120; edit++) await webhooks.update(id, { description: String(edit) })
    expect(await webhooks.history(id)).toHaveLength(50)
    const readers = [clientOf(app), ...(tenant ? [await portalOf(app, tenant, { stream })] : [])]
    for (const reader of readers)
      for (const limit of [undefined, 7, 61])
        expect((await readAll(reader, id, limit)).map((entry) => entry.url ?? entry.fields[0])).toEqual([
          ...Array<string>(120).fill('description'),
          { from: url, to: moved },
          { from: null, to: url },
        ])
    const cursors = await Promise.all(readers.map(async (one) => (await one.webhooks.history(id))[0]!.next))
    // a customer gets no real offset
    expect(new Set(cursors).size).toBe(readers.length)
    for (const range of [{ limit: 101 }, { cursor: -1 }])
      await expect(webhooks.history(id, range)).rejects.toMatchObject({ code: 'INVALID_INPUT' })
  },
)

it("W21: a customer's key can't name a link's user, and a name is one line", async () => {
  const app = apps.create()
  const { key } = await app.store.keys.create({
    name: 'own',
    scopes: ['read', 'manage'],
    tenant: 'acme',
    streams: [stream],
  })
  const link = { tenant: 'acme', stream }
  await clientOf(app, key).createPortalLink({ ...link, user: null })
  await expect(clientOf(app, key).createPortalLink({ ...link, user: 'Kim' })).rejects.toMatchObject({
    code: 'FORBIDDEN',
    details: { field: 'user' },
  })
  for (const user of ['', 'a\nb', 'a\0', '\ud800', 'x'.repeat(129)])
    await expect(app.portalLink('acme', { stream, user })).rejects.toMatchObject({ code: 'INVALID_INPUT' })
})

it('W12 W21: the history shows a URL as the webhook does, and the event has none', async () => {
  const app = apps.create()
  app.stream('chat', { formats: { slack: slack({}) } })
  const { webhooks } = app.store
  for (const [input, next] of [
    [{ stream: 'chat', format: 'slack', url: 'https://old.example/hush' }, 'https://new.example/hush'],
    [{ stream, url: 'https://kim:hush@old.example/' }, 'https://kim:hush@new.example/'],
  ] as const) {
    const { id, url: from } = await webhooks.create({ ...input, allTenants: true })
    const { url: to } = await webhooks.update(id, { url: next })
    expect((await webhooks.history(id)).map((entry) => entry.url)).toEqual([
      { from, to },
      { from: null, to: from },
    ])
  }
  expect(await rows(`select from millrace.webhook_changes c where c::text like '%hush%'`)).toEqual([])
  expect(await rows(`select from millrace.events e where e::text like '%.example%'`)).toEqual([])
})

it('W21: erasing a tenant, or one of these events, erases the name and the URLs', async () => {
  const app = apps.create()
  const { id } = await (
    await portalOf(app, 'gone', { stream, user: 'Robin' })
  ).webhooks.create({ stream, url })
  await app.store.webhooks.update(id, { url: moved })
  const audit = app.store.stream('millrace.audit')
  await audit.erase([(await audit.search({ key: id })).events[0]!.offset])
  expect(await keptOf(id)).toHaveLength(1)
  await app.store.tenants.erase('gone')
  expect(await keptOf(id)).toEqual([])
  expect(await rows(`select from millrace.events e where e::text like '%Robin%'`)).toEqual([])
})

it.for(['millrace.audit', 'millrace.webhooks', 'millrace.jobs'])(
  'J14: the retention of %s can be set and declared, and outlasts deploys and migrations',
  async (name) => {
    const retention = async () => (await apps.create().store.stream(name).info())!.retention
    async function deploy(own: string, ageMs?: number): Promise<void> {
      const app = apps.create({ alertFormats: { slack: slack({}) } })
      app.stream(own, { retention: { count: 1 } })
      if (ageMs !== undefined) app.stream(name, { retention: { ageMs } })
      await app.portalLink('acme')
      await app.start()
      await app.close()
    }
    await deploy(`a-${name}`, 500 * dayMs)
    expect(await retention()).toMatchObject({ ageMs: 500 * dayMs })
    await apps.create().store.stream(name).configure({ ageMs: null, keepUnread: true })
    await deploy(`b-${name}`, 600 * dayMs)
    await deploy(`c-${name}`)
    await rows(readFileSync('drizzle/tables.sql', 'utf8'))
    await rows(`select millrace.append_alerts('{job.stalled}', array['{"job":"mail"}'::json])`)
    expect(await retention()).toEqual({ ageMs: null, count: null, keepUnread: true })
  },
)

it('keeps the other uses of the prefix reserved', async () => {
  const app = apps.create()
  const reserved = { code: 'INVALID_NAME' }
  await expect(app.store.stream('millrace.audits').configure({ count: 1 })).rejects.toMatchObject(reserved)
  const audit = app.stream('millrace.audit', { retention: { ageMs: dayMs } })
  await expect(audit.publish({ type: 'webhook.updated', data: {} })).rejects.toMatchObject(reserved)
  expect(() => app.stream('millrace.jobs', { retention: {}, events: {} })).toThrow(/events/)
})
