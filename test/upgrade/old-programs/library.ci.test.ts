import { sql } from 'drizzle-orm'
import { drizzle } from 'drizzle-orm/node-postgres'
import { pgTable, text } from 'drizzle-orm/pg-core'
import { createMillrace, type Millrace } from 'millrace'
import { migrateDatabase, openDatabase, openSealer, startDelivery, startSchedules } from 'millrace/node'
import { createNodePostgresDb } from 'millrace/node-postgres'
import { createSystemPorts, systemClock } from 'millrace/ports'
import { afterAll, beforeAll, describe, expect, expectTypeOf, it, onTestFinished } from 'vitest'
import { createTestDatabase, type TestDatabase } from '../../support/database.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { startReceiver } from '../../support/receiver.ts'
import { encryptionKey } from '../../support/encryption.ts'

const event = { type: 'order.paid', data: 1 }
let database: TestDatabase
let store: Millrace

beforeAll(async () => {
  database = await createMigratedDatabase()
  store = createMillrace({ db: createNodePostgresDb({ url: database.url }) })
})
afterAll(async () => {
  await store.close()
  await database.drop()
})

describe('a program for the first release', () => {
  it('takes its transaction from `drizzle`', async () => {
    const orders = store.stream('committed')
    await store.transaction(async ({ drizzle: tx, tables, schema, environment }) => {
      await orders.publish(event, { tx })
      expect(await tx.select().from(tables.streams)).toContainEqual(
        expect.objectContaining({ name: 'committed' }),
      )
      expect([schema.toUpperCase(), environment]).toEqual(['MILLRACE', null])
    })
    expect((await orders.read()).events).toHaveLength(1)
  })

  it('makes calls without `{ tx }` in a transaction, which commit on their own', async () => {
    const [orders, audit] = [store.stream('rolled-back'), store.stream('audit')]
    const failing = store.transaction(async ({ drizzle: tx }) => {
      await orders.publish(event, { tx })
      await audit.publish(event)
      throw new Error(`read ${(await audit.read()).events.length}`)
    })
    await expect(failing).rejects.toThrow('read 1')
    expect((await orders.read()).events).toHaveLength(0)
    expect((await audit.read()).events).toHaveLength(1)
  })

  it('subscribes to the wakes of `forwarder`', async () => {
    const { forwarder, notifier, close } = createMillrace({ db: createNodePostgresDb({ url: database.url }) })
    expect(forwarder).toBe(notifier)
    const wakes = forwarder.subscribeWakes(['s1'])
    let raises = 0
    wakes.onRaise(() => raises++)
    forwarder.ring('s2')
    expect(await wakes.wait({ timeoutMs: 0 })).toBe('timeout')
    forwarder.ring('all')
    expect([wakes.take(), wakes.take()]).toEqual([true, false])
    const waiting = wakes.wait()
    forwarder.ring('s1')
    expect([await waiting, wakes.take(), raises]).toEqual(['wake', false, 2])
    expect(forwarder.subscribeWakes('all', { signal: AbortSignal.abort() }).closed).toBe(true)
    await close()
    expect([await wakes.wait(), wakes.closed]).toEqual(['aborted', true])
  })

  it("reads the system clock's `now()` as a date", () => {
    expect(Math.abs(systemClock.now() - Date.now())).toBeLessThan(86_400_000)
  })

  it('runs a server with its own settings, a clock without `date()`, and `forwarder`', async () => {
    const [empty, receiver] = [await createTestDatabase(), await startReceiver()]
    const settings = settingsFor(empty.url)
    const warnings: { aheadMs?: number }[] = []
    const log = { ...createSystemPorts().log, warn: (facts: object) => void warnings.push(facts) }
    const ports = { ...createSystemPorts(log), clock: new ClockOf2001() }
    const { db } = await openDatabase(settings, { log: ports.log, applicationName: 'millrace' })
    await migrateDatabase(db, settings)
    const reports: number[][] = []
    const delivery = startDelivery({
      ...{ db, settings, ports, sealer: await openSealer(settings, ports.log) },
      onAttempt: ({ webhook }) => reports.push([webhook.fence - webhook.version, webhook.loose]),
    })
    const schedules = startSchedules({ db, forwarder: delivery.forwarder, ports })
    const own = createMillrace({ db, ports, webhooks: { targets: { allowInsecure: true } } })
    onTestFinished(async () => {
      await Promise.all([schedules.stop(), delivery.stop({ withinMs: 2_000 })])
      await Promise.all([own.close(), receiver.close()])
      await empty.drop()
    })

    await own.webhooks.create({ stream: 'ticks', url: receiver.url })
    await own.schedules.put('tick', { ...event, target: { kind: 'stream', name: 'ticks' }, everyMs: 100 })
    const [request] = await receiver.waitFor(1)
    const signedMs = Number(request!.headers['webhook-timestamp']) * 1000
    const { aheadMs } = warnings.find((facts) => 'aheadMs' in facts)!
    expect(new Date(signedMs + aheadMs!).getUTCFullYear()).toBe(2001)
    await expect.poll(() => reports[0]).toEqual([0, 0])
    expect(await db.drizzle.select().from(db.tables.installation)).toMatchObject([{ environment: 'staging' }])
  })
})

describe('a program for the second release', () => {
  it('is still told of a forgotten `{ tx }`', async () => {
    const forgetful = store.transaction(async (tx) => {
      await store.stream('orders').publish(event, { tx })
      await store.stream('orders').publish(event)
    })
    await expect(forgetful).rejects.toMatchObject({ code: 'INVALID_INPUT', details: { field: 'tx' } })
  })

  it('uses the transaction as one of its own database, with relational queries in a savepoint', async () => {
    const own = drizzle(database.url, { schema: { notes: pgTable('notes', { text: text() }) } })
    onTestFinished(() => own.$client.end())
    type Own = Parameters<Parameters<typeof own.transaction>[0]>[0]
    expectTypeOf<Own>().toExtend<Parameters<Parameters<Millrace['transaction']>[0]>[0]>()
    const notes = await createMillrace({ db: createNodePostgresDb({ drizzle: own }) }).transaction(
      async (tx) => {
        await (tx as typeof own).execute(sql`create temporary table notes as select 'kept' as text`)
        return (tx as Own).transaction((savepoint) => savepoint.query.notes.findMany())
      },
    )
    expect(notes).toEqual([{ text: 'kept' }])
  })
})

class ClockOf2001 {
  readonly #behindMs = Date.now() - Date.UTC(2001, 5)
  setTimeout = systemClock.setTimeout
  clearTimeout = systemClock.clearTimeout
  now(): number {
    return Date.now() - this.#behindMs
  }
}

/** Every field that the first release had. */
function settingsFor(databaseUrl: string): Parameters<typeof openDatabase>[0] {
  return {
    ...{ databaseUrl, directUrl: null, embedded: 'postgres', dataDir: '.millrace', schema: 'millrace' },
    ...{ rootKey: null, encryptionKey, previousEncryptionKeys: [], environment: 'staging' },
    ...{ allowInsecureTargets: true, allowedTargets: [], port: 0, listen: true, leaseMs: 30_000 },
    ...{ poll: { minMs: 1_000, maxMs: 60_000 }, sleep: null, subrequests: 50 },
    doorbell: { secret: null, url: null, port: null, host: '127.0.0.1' },
  }
}
