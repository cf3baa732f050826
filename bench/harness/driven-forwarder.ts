import { existsSync } from 'node:fs'
import { setImmediate, setTimeout as delay } from 'node:timers/promises'
import { eq } from 'drizzle-orm'
import { createSystemPorts, silentLog } from '../../src/base/ports/system-ports.ts'
import type { WebhookInput } from '../../src/base/api/webhook.ts'
import type * as publisher from '../../src/events/streams/publish-events.ts'
import type * as driver from '../../src/postgres/db/drivers/node-postgres.ts'
import type * as migrator from '../../src/postgres/db/migrate/migrate.ts'
import type * as files from '../../src/postgres/db/migrate/node-files.ts'
import type { Db } from '../../src/postgres/db/port.ts'
import type * as attempts from '../../src/webhooks/engine/attempt/attempt.ts'
import type * as engines from '../../src/webhooks/engine/engine.ts'
import { defaultEngineSettings as settings } from '../../src/webhooks/engine/limits/settings.ts'
import type * as registry from '../../src/webhooks/registry/create-webhook.ts'
import { createSealer } from '../../src/webhooks/sealing/seal.ts'
import type { LocalFormats } from '../../src/webhooks/sending/formats/own-format.ts'
import type { Sender } from '../../src/webhooks/sending/sender.ts'
import { createNodeSigner } from '../../src/webhooks/signing/node-sign.ts'
import { createDrivenClock } from '../../test/support/clock.ts'
import { twoKilobytes } from './internet.ts'

/** Publishing to one stream, and a delivery engine. Its clock stands still, so each run sends the same statements. */
export interface DrivenForwarder {
  /** Publishes events of 2 KB in one call. */
  publish(tenants: readonly (string | null)[]): Promise<void>
  /** Claims as after a wake, until so many more events have been sent. */
  deliver(count: number): Promise<void>
  /** Lets the time pass after which outcomes are saved. */
  flush(): Promise<void>
}

const sealer = await createSealer({ current: crypto.randomUUID() })
const formats: LocalFormats = () => ({
  formats: new Map([['envelope', ({ event }) => ({ body: `{"data":${event.dataText}}` })]]),
  examples: [],
  env: {},
})

async function load(checkout: string) {
  // the engine of an older checkout may have none
  const hasLayers = existsSync(`${checkout}/src/webhooks/engine/attempt`)
  const from = <Module>(path: string): Promise<Module> => import(`${checkout}/src/${path}.ts`)
  return {
    ...(await from<typeof publisher>('events/streams/publish-events')),
    ...(await from<typeof driver>('postgres/db/drivers/node-postgres')),
    ...(await from<typeof migrator>('postgres/db/migrate/migrate')),
    ...(await from<typeof files>('postgres/db/migrate/node-files')),
    ...(await from<typeof attempts>(
      hasLayers ? 'webhooks/engine/attempt/attempt' : 'webhooks/engine/attempt',
    )),
    ...(await from<typeof engines>('webhooks/engine/engine')),
    ...(await from<typeof registry>('webhooks/registry/create-webhook')),
  }
}

/** Migrates an empty database, creates the webhooks, and then runs the statements in `change`. */
export async function install(
  checkout: string,
  url: string,
  webhooks: readonly Omit<WebhookInput, 'url'>[],
  change: string,
): Promise<void> {
  const code = await load(checkout)
  const db = code.createNodePostgresDb({ url })
  await code.migrate(db, { files: await code.readMigrationFiles() })
  const rules = { sealer, policy: { allowInsecure: true } }
  for (const webhook of webhooks)
    await code.createWebhook(db, { url: 'https://customer.example/', ...webhook }, rules)
  for (const statements of [change, 'vacuum analyze']) await db.drizzle.execute(statements)
  await db.close()
}

/** One session, with the code of a checkout. */
export interface Session {
  /** Every request succeeds at once, without a socket. With `hasFormat`, it has the format `envelope`. */
  forward(stream: string, hasFormat: boolean): Promise<DrivenForwarder>
  close(): Promise<void>
}

export async function openSession(checkout: string, url: string): Promise<Session> {
  const code = await load(checkout)
  const db = code.createNodePostgresDb({ url, maxConnections: 1, idleMs: 0 })
  return { forward: (stream, hasFormat) => forward(code, db, stream, hasFormat), close: db.close }
}

async function forward(
  code: Awaited<ReturnType<typeof load>>,
  db: Db,
  stream: string,
  hasFormat: boolean,
): Promise<DrivenForwarder> {
  const clock = createDrivenClock(new Date())
  const ports = { ...createSystemPorts(silentLog), clock }
  let sent = 0
  const sender: Sender = {
    send: async () => (sent++, { kind: 'answer', status: 200, retryAfter: null, body: '', durationMs: 1 }),
    close: async () => {},
  }
  const engine = new code.Engine({
    ...{ db, ports, settings, environment: null },
    delivery: code.createDelivery({ sender, createSigner: createNodeSigner, sealer, formats, ports }),
    keyIds: sealer.keyIds,
    formatKeys: hasFormat ? [`format ${stream} envelope`] : [],
  })
  const [row] = await db.drizzle.select().from(db.tables.streams).where(eq(db.tables.streams.name, stream))
  const { id } = row!
  await engine.claim({ streams: [id] })
  return {
    async publish(tenants) {
      const events = tenants.map((tenant, n) => ({ type: 'order.placed', tenant, dataText: twoKilobytes(n) }))
      await code.publishEvents(db, stream, events)
    },
    async deliver(count) {
      const wanted = sent + count
      engine.wake(id)
      for (let more = true; more; await setImmediate()) {
        const report = await engine.claim({ streams: [id] })
        more = report.more || report.full
      }
      while (sent < wanted) await delay(5)
    },
    async flush() {
      for (; engine.active > 0; await delay(50)) await clock.advance(settings.flushMs / 5)
    },
  }
}
