import { createHmac } from 'node:crypto'
import { days } from 'millrace/app'
import { expect } from 'vitest'
import { measureJobs } from '../../../../src/admin/health/run-metrics.ts'
import { rootKey, type Installation } from './installation.ts'
import { settings, sourceSecret } from './shop.ts'

/** A customer comes every four weeks, and is busy for two. After so many weeks, each is erased; null: it only leaves. */
const erasedAfter = [0, 3, null, 5]
/** After this many weeks, the traffic repeats. */
export const periodWeeks = 4 * erasedAfter.length

const tenantOf = (week: number): string => `customer-${week}-`
/** Every input has one: whose it is, and when it was made. */
const markerOf = (owner: string, week: number): string => `${owner}week-${week}-`
const url = (status: number): string => `https://endpoint.example/${status}`

/** One of the operator's endpoints refuses every event, and one logs its answers. A subscriber of the topic never starts, and metrics are only scraped once. */
export async function setUp({ shop, db }: Installation): Promise<void> {
  const { store } = shop().app
  await store.webhooks.create({
    stream: 'orders',
    url: url(400),
    maxAttempts: 1,
    format: 'legacy',
    allTenants: true,
  })
  await store.webhooks.create({ stream: 'orders', url: url(200), logAnswers: true, allTenants: true })
  await store.queue('exports').configure({ retainFinishedMs: days(settings['finished messages of a queue']) })
  await store.topic('news').bind('exports')
  await store.topic('news').bind('retired')
  await measureJobs(db)
}

export async function liveWeek(installation: Installation, week: number): Promise<void> {
  if (week % 4 === 0) await serveCustomer(installation, week)
  if (week % 4 !== 1) return
  await seeOff(installation, week - 1)
  await useLibrary(installation, week)
}

/** The customers that are to be erased in a week. */
export function erasuresOf(week: number): string[] {
  return erasedAfter.flatMap((after, index) => {
    const came = week - (after ?? Infinity)
    return came >= 0 && came % periodWeeks === 4 * index ? tenantOf(came) : []
  })
}

/** When one of the first customers comes, two events have a secret. They are erased after so many weeks. */
const leakErasedAfter = [5, 0, 1, 2, 3, 4, 6, 8]

/** An event that is to be erased. */
export interface Leak {
  marker: string
  offset: number
  erasedIn: number
}

/** One event has no tenant, and one has the week's customer, whose own endpoint gets it. */
export async function leak({ shop }: Installation, week: number): Promise<Leak[]> {
  const erasedIn = week + (leakErasedAfter[week / 4] ?? NaN)
  if (Number.isNaN(erasedIn)) return []
  const { orders, placed } = shop()
  const leaks: Leak[] = []
  for (const tenant of [null, tenantOf(week)]) {
    const marker = markerOf(`secret-${leaks.length}-`, week)
    const { offset } = await orders.publish({ type: placed, tenant, key: marker, data: { note: marker } })
    leaks.push({ marker, offset, erasedIn })
  }
  return leaks
}

async function serveCustomer(installation: Installation, week: number): Promise<void> {
  const { app, orders, visits, placed, approval, sync } = installation.shop()
  const { store } = app
  const tenant = tenantOf(week)
  const key = markerOf(tenant, week)
  const data = { note: key }
  await store.tenants.put(tenant, { description: key })
  await store.keys.create({ name: key, scopes: ['read'], tenant, streams: ['orders'] })
  await store.sources.put(tenant, { provider: 'svix', secret: sourceSecret, stream: 'payments', tenant })
  const { id } = await store.webhooks.create({ stream: 'orders', tenant, url: url(200), description: key })
  await store.webhooks.rotateSecret(id)
  await store.webhooks.update(id, { types: ['order.*'], logAnswers: true, url: url(202) })
  // this one is disabled by its first answer, and keeps its retries
  await store.webhooks.create({ stream: visits.name, tenant, url: url(410) })
  await store.webhooks.create({
    stream: visits.name,
    url: url(400),
    maxAttempts: 1,
    description: 'trial',
    allTenants: true,
  })

  await orders.publish({ type: placed, tenant, key, data }, { idempotencyKey: key })
  await visits.publishMany([1, 2].map(() => ({ type: 'visit', tenant, key, data })))
  await installation.query('insert into accounts values ($1, $2, $3)', [week, tenant, key])
  await receive(installation, tenant, key)
  await sync.send(data, { tenant, key, dedupeKey: key, dedupeWindowMs: days(settings['dedupe keys']) })
  await sync.send(data, { tenant, key, priority: 1 })
  await approval.send(data, { tenant, key })
  await sync.schedule(tenant, { cron: '0 0 29 2 *', tenant, data })
}

async function seeOff({ shop, query }: Installation, week: number): Promise<void> {
  const { app, orders } = shop()
  const { webhooks } = app.store
  const tenant = tenantOf(week)
  const key = markerOf(tenant, week)
  const data = { note: markerOf(tenant, week + 1) }
  const fate = erasedAfter[(week % periodWeeks) / 4]
  // the approval of one that leaves is never answered, and its job is removed
  if (fate !== 0 && fate !== null) await orders.publish({ type: 'order.cancelled', tenant, key, data })
  const all = await query<{ id: string; tenant: string | null; description: string | null }>(
    'select id, tenant, description from millrace.webhooks',
  )
  for (const { id, ...webhook } of all) {
    // the notices about the operator's endpoint outlive it
    if (webhook.description === 'trial') await webhooks.delete(id)
    else if (webhook.tenant === null) await webhooks.resume(id)
    // the customer that leaves deletes one endpoint, and forgets the other
    else if (webhook.tenant === tenant && webhook.description !== null && fate === null)
      await webhooks.delete(id)
  }
}

async function receive({ shop }: Installation, source: string, id: string): Promise<void> {
  const body = JSON.stringify({ type: 'invoice.paid', data: id })
  const timestamp = String(Math.floor(Date.now() / 1000))
  const signed = createHmac('sha256', atob(sourceSecret.slice(6))).update(`${id}.${timestamp}.${body}`)
  for (const signature of [signed.digest('base64'), btoa('wrong')]) {
    const headers = {
      'webhook-id': id,
      'webhook-timestamp': timestamp,
      'webhook-signature': `v1,${signature}`,
    }
    const request = new Request(`https://shop.example/millrace/in/${source}`, {
      method: 'POST',
      headers,
      body,
    })
    expect((await shop().app.fetch(request)).ok).toBe(signature !== btoa('wrong'))
  }
}

async function useLibrary({ shop }: Installation, week: number): Promise<void> {
  const { app, orders, tally } = shop()
  const { store } = app
  const key = markerOf('', week)
  await tally.rebuild({ force: true })
  await store.topic('news').publish([{ data: key, key, dedupeKey: key }])
  const sent = await app.fetch(
    new Request('https://shop.example/millrace/v1/queues/exports/messages', {
      method: 'POST',
      headers: {
        authorization: `Bearer ${rootKey}`,
        'content-type': 'application/json',
        'idempotency-key': key,
      },
      body: JSON.stringify({ data: key }),
    }),
  )
  expect(sent.ok).toBe(true)
  const exports = store.queue('exports')
  const { messages } = await exports.claim({ limit: 2 })
  await exports.ack([messages[0]!])
  await exports.fail([{ ...messages[1]!, reason: key }])
  await store.lock(key).with({ ttlMs: 60_000 }, async () => {})
  // each consumer stops at once. It holds a watched table's events, or misses others, until it is deleted
  for (const stream of [orders, store.stream('accounts')]) {
    if (week % periodWeeks === 9) await stream.consumer(`export-${week}`).save(0)
    if (week % periodWeeks === 5) await stream.consumer(`export-${week - 12}`).delete()
  }
}
