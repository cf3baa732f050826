import pg from 'pg'
import { createNodePostgresDb } from '../../../../src/postgres/db/drivers/node-postgres.ts'
import type { Db } from '../../../../src/postgres/db/port.ts'
import {
  startDelivery,
  type DeliverySetup,
  type RunningDelivery,
} from '../../../../src/runtime/node/start-delivery.ts'
import { readSettings } from '../../../../src/admin/settings/settings.ts'
import { createSystemPorts } from '../../../../src/base/ports/system-ports.ts'
import type { CreatedWebhook, WebhookInput } from '../../../../src/base/api/webhook.ts'
import { createWebhook } from '../../../../src/webhooks/registry/create-webhook.ts'
import { createDrivenClock, type DrivenClock } from '../../../support/clock.ts'
import { createMigratedDatabase } from '../../../support/migrated.ts'
import { startReceiver, type ReceivedRequest, type Receiver } from '../../../support/receiver.ts'
import { orAllTenants } from '../../../support/or-all-tenants.ts'
import { publishEvents } from '../../../../src/events/streams/publish-events.ts'
import { loadSender } from '../../../../src/webhooks/sending/node-lazy-sender.ts'
import { sealer } from '../../../support/encryption.ts'

// as a server does, so that no lease of a test runs out during the first request
await loadSender()

/** A migrated database, a receiver, and what a test starts between them; all of it ends with `close`. */
export interface World {
  url: string
  db: Db
  receiver: Receiver
  /** A webhook on the receiver's path, from the start of the stream, without jitter. */
  webhook(input?: Partial<WebhookInput> & { path?: string }): Promise<CreatedWebhook>
  /** Publishes `{"n":…}` with the keys given, in one call; returns the offsets. */
  publish(keys: readonly (string | null)[], stream?: string): Promise<number[]>
  /** Publishes an event for each of the tenants, with the key if there is one. The data is its number in the call, from 0. */
  publishFor(tenants: readonly (string | null)[], key?: string | null): Promise<unknown>
  /** Starts a forwarder and its engine in this process. */
  start(setup?: Partial<DeliverySetup>): RunningDelivery
  /** Raw SQL, as an operator's psql would run it. */
  sql<Row extends object = Record<string, unknown>>(text: string, values?: unknown[]): Promise<Row[]>
  /** Another session, in a transaction that has run the statement. */
  transaction(statement: string): Promise<pg.Client>
  /** Resolves once the query returns what satisfies the condition. */
  until<Row extends object>(text: string, met: (rows: Row[]) => boolean, timeoutMs?: number): Promise<Row[]>
  /** A clock that stands still until the test drives it; while the world closes it goes on by itself. */
  drivenClock(): DrivenClock
  /** Something to end before the rest. */
  onClose(action: () => Promise<unknown> | void): void
  close(): Promise<void>
}

export const insecureSettings = readSettings({ MILLRACE_ALLOW_INSECURE_TARGETS: '1' })

export async function createWorld(): Promise<World> {
  const database = await createMigratedDatabase()
  const db = createNodePostgresDb({ url: database.url })
  const receiver = await startReceiver()
  const pool = new pg.Pool({ connectionString: database.url, max: 4 })
  // dropping the database ends its sessions
  pool.on('error', () => {})
  const closing: (() => Promise<unknown> | void)[] = []
  const clocks: DrivenClock[] = []
  let published = 0

  const sql: World['sql'] = async <Row extends object>(text: string, values: unknown[] = []) =>
    (await pool.query<Row>(text, values)).rows

  return {
    url: database.url,
    db,
    receiver,
    webhook: ({ path = '/', ...input } = {}) =>
      createWebhook(
        db,
        orAllTenants({
          stream: 'orders',
          url: `${receiver.url}${path}`,
          from: 'start' as const,
          jitterPercent: 0,
          ...input,
        }),
        { sealer, policy: { allowInsecure: true } },
      ),
    async publish(keys, stream = 'orders') {
      const events = keys.map((key) => ({ type: 'order.created', key, dataText: `{"n":${published++}}` }))
      return (await publishEvents(db, stream, events)).offsets
    },
    publishFor(tenants, key = null) {
      const events = tenants.map((tenant, n) => ({ type: 'a', dataText: String(n), tenant, key }))
      return publishEvents(db, 'orders', events)
    },
    start(setup = {}) {
      const ports = createSystemPorts()
      const delivery = startDelivery({ db, settings: insecureSettings, sealer, ports, ...setup })
      closing.push(() => delivery.stop({ withinMs: 1_000 }))
      return delivery
    },
    sql,
    async transaction(statement) {
      const client = new pg.Client({ connectionString: database.url })
      await client.connect()
      closing.push(() => client.end())
      await client.query('begin')
      await client.query(statement)
      return client
    },
    async until<Row extends object>(text: string, met: (rows: Row[]) => boolean, timeoutMs = 20_000) {
      const end = Date.now() + timeoutMs
      for (;;) {
        const rows = await sql<Row>(text)
        if (met(rows)) return rows
        if (Date.now() > end) throw new Error(`not within ${timeoutMs} ms: ${JSON.stringify(rows)}`)
        await new Promise((resolve) => setTimeout(resolve, 20))
      }
    },
    drivenClock() {
      const clock = createDrivenClock(new Date())
      clocks.push(clock)
      return clock
    },
    onClose: (action) => void closing.push(action),
    async close() {
      const pump = setInterval(() => clocks.forEach((clock) => void clock.advance(50)), 5)
      for (const action of closing.toReversed()) await action()
      clearInterval(pump)
      await db.close()
      await pool.end()
      await receiver.close()
      await database.drop()
    },
  }
}

/** Makes the leases of webhooks older in the database. */
export async function ageLeases(world: World, ms: number): Promise<void> {
  await world.sql(
    `with claims as (update millrace.webhook_leases set ends_at = ends_at - $1 * interval '1 ms')
      update millrace.webhooks set lease_until = lease_until - $1 * interval '1 ms'`,
    [ms],
  )
}

/** The offset of a delivery, out of its `webhook-id`. */
export function offsetOf(request: ReceivedRequest): number {
  return Number(/_(\d+)$/.exec(String(request.headers['webhook-id']))?.[1])
}

/** The first arrivals only, in order. */
export function firstArrivals(requests: readonly ReceivedRequest[]): ReceivedRequest[] {
  const seen = new Set<string>()
  return requests.filter((request) => {
    const id = idOf(request)
    if (seen.has(id)) return false
    seen.add(id)
    return true
  })
}

/** Requests that are not the first of their event at their webhook. */
export function duplicatesOf(requests: readonly ReceivedRequest[]): ReceivedRequest[] {
  const first = new Set(firstArrivals(requests))
  return requests.filter((request) => !first.has(request))
}

export function idOf({ path, headers }: ReceivedRequest): string {
  return `${path} ${String(headers['webhook-id'])}`
}
