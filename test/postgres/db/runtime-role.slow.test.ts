import { sql } from 'drizzle-orm'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { missingGrants } from '../../../src/postgres/db/grants/check-grants.ts'
import { grantStatements } from '../../../src/postgres/db/grants/grant-statements.ts'
import { assertMigrated } from '../../../src/postgres/db/migrate/check-migrations.ts'
import { readMigrationFiles } from '../../../src/postgres/db/migrate/node-files.ts'
import type { Db } from '../../../src/postgres/db/port.ts'
import { qualified, runQuery } from '../../../src/postgres/db/run.ts'
import { createMillrace, type Millrace } from '../../../src/millrace.ts'
import { startDelivery } from '../../../src/runtime/node/start-delivery.ts'
import { purgeLocks } from '../../../src/work/locks/purge-locks.ts'
import { sweepQueues } from '../../../src/work/queues/sweep-queues.ts'
import { tickSchedules } from '../../../src/work/schedules/tick-schedules.ts'
import { readSettings } from '../../../src/admin/settings/settings.ts'
import { listHorizonHolders } from '../../../src/events/streams/horizon-holders.ts'
import { runRetention } from '../../../src/events/streams/retention.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { removeOldAttempts } from '../../../src/webhooks/registry/attempt-retention.ts'
import { continueScans } from '../../../src/webhooks/registry/daily-scans.ts'
import { createWebhook } from '../../../src/webhooks/registry/create-webhook.ts'
import { getWebhook } from '../../../src/webhooks/registry/get-webhook.ts'
import { startReceiver } from '../../support/receiver.ts'
import { createRuntimeRole, type RuntimeRole } from '../../support/runtime-role.ts'
import { sealer } from '../../support/encryption.ts'

const within = { timeout: 20_000, interval: 20 }

describe('a role with the printed grants', () => {
  let role: RuntimeRole
  let store: Millrace
  let db: Db
  const ports = createSystemPorts()

  beforeAll(async () => {
    role = await createRuntimeRole()
    db = createNodePostgresDb({ url: role.url })
    store = createMillrace({ db })
  })
  afterAll(async () => {
    await store.close()
    await role.drop()
  })

  it('lacks nothing, and sees that the database is at this version', async () => {
    expect(await missingGrants(db)).toEqual([])
    await expect(assertMigrated(db, await readMigrationFiles())).resolves.toBeUndefined()
  })

  it('delivers: what succeeds, what is tried again, and what dies', async () => {
    const receiver = await startReceiver()
    const settings = readSettings({ MILLRACE_ALLOW_INSECURE_TARGETS: '1' })
    const delivery = startDelivery({ db, settings, sealer, ports })
    receiver.answer((request) => ({ status: String(request.body).includes('fails') ? 500 : 200 }))
    receiver.answerNext({ status: 503 })
    const { id } = await createWebhook(
      db,
      {
        stream: 'orders',
        url: receiver.url,
        from: 'start',
        maxAttempts: 2,
        scheduleMs: [0, 0],
        jitterPercent: 0,
      },
      { sealer, policy: { allowInsecure: true } },
    )
    await store.stream('orders').publish({ type: 'a', data: 'retried' })
    await receiver.waitFor(2, 20_000)
    await store.stream('orders').publish({ type: 'a', data: 'fails', key: 'k' })
    await store.stream('orders').publish({ type: 'a', data: 'waits', key: 'k' })
    await receiver.waitFor(5, 20_000)
    await vi.waitFor(async () => {
      expect(await getWebhook(db, id)).toMatchObject({ dead: 1, retrying: 0, blocked: 0, lag: 0 })
    }, within)
    expect(await delivery.metrics.text()).toContain('millrace_webhooks')
    await delivery.stop({ withinMs: 2000 })
    await removeOldAttempts(db, { maxPerWebhook: 1 })
    await continueScans(db)
    await receiver.close()
  })

  it('is woken, follows, works a queue, and does all that recurs', async () => {
    const stream = store.stream('s')
    const got: unknown[] = []
    const subscription = stream.consumer('c').subscribe()
    const following = (async () => {
      for await (const event of subscription) {
        got.push(event.data)
        await subscription.save()
      }
    })()
    await store.transaction(async (tx) => {
      await stream.publish({ type: 'a', data: 1 }, { tx, idempotencyKey: 'one' })
      await store.notify('news', 'x', { tx })
      await store.queue('jobs').send({ data: 2 }, { tx })
    })
    const worker = store.queue('jobs').work((message) => void got.push(message.data))
    await vi.waitFor(() => expect(got).toHaveLength(2), within)
    await worker.stop()
    await store.schedules.put('each', { target: { kind: 'queue', name: 'jobs' }, everyMs: 100, data: 3 })
    await vi.waitFor(async () => {
      await tickSchedules(db, ports)
      expect((await store.queue('jobs').stats())?.ready).toBeGreaterThan(0)
    }, within)
    await stream.configure({ count: 0, ageMs: 1000 })
    await runRetention(db, { clock: ports.clock })
    await sweepQueues(db)
    await purgeLocks(db)
    expect(await listHorizonHolders(db)).toEqual([])
    await subscription.return?.()
    await following
  })

  it.each([
    ['make a table', 'create table millrace.mine (id int)'],
    ['make a function', "create function millrace.mine() returns int language sql as 'select 1'"],
    ['change a table', 'alter table millrace.events add column mine text'],
    ['drop a table', 'drop table millrace.offsets'],
    ['drop the schema', 'drop schema millrace cascade'],
    ['empty a table', 'truncate millrace.events'],
    ['add an index', 'create index mine on millrace.events (type)'],
    [
      'put an event in around append',
      `insert into millrace.events (stream_id, "offset", type, data) values (1, 1, 'a', '1')`,
    ],
    ['change an event', `update millrace.events set data = '0'`],
    ['lock events', 'select 1 from millrace.events for update'],
    ['delete an event around trim', 'delete from millrace.events'],
    ['draw an offset', `select nextval('millrace.event_offset')`],
    ['move the offsets', `select setval('millrace.event_offset', 1)`],
    ['move the fences', `select setval('millrace.lock_fence', 1)`],
    ['delete a stream', 'delete from millrace.streams'],
    ['take over another environment (W7)', `update millrace.installation set environment = 'mine'`],
    ['change what was migrated', 'delete from millrace.migrations'],
  ])('cannot %s', async (_, statement) => {
    const client = new pg.Client({ connectionString: role.url })
    await client.connect()
    try {
      await expect(client.query(statement)).rejects.toMatchObject({ code: '42501' })
    } finally {
      await client.end()
    }
  })
})

describe('a role with less', () => {
  it('is told by name what it lacks, before and while it works', async () => {
    const role = await createRuntimeRole((name) =>
      grantStatements(name).filter((statement) => !/"offsets"|"lock_fence"|ROUTINES/.test(statement)),
    )
    const store = createMillrace({ db: createNodePostgresDb({ url: role.url }) })
    try {
      expect(await missingGrants(store.db)).toEqual([
        'DELETE on table offsets',
        'EXECUTE on routine announce_wake_now',
        'EXECUTE on routine append',
        'EXECUTE on routine append_change',
        'EXECUTE on routine append_received',
        'EXECUTE on routine begin_departure',
        'EXECUTE on routine begin_event_erasure',
        'EXECUTE on routine check_relay',
        'EXECUTE on routine confirm_wake',
        'EXECUTE on routine consume_events',
        'EXECUTE on routine continue_offsets',
        'EXECUTE on routine continue_sequences',
        'EXECUTE on routine database_identity',
        'EXECUTE on routine end_departure',
        'EXECUTE on routine erase_tenant',
        'EXECUTE on routine event_deliveries',
        'EXECUTE on routine event_receipts',
        'EXECUTE on routine expire_events',
        'EXECUTE on routine guard_sequences',
        'EXECUTE on routine import_events',
        'EXECUTE on routine import_shared',
        'EXECUTE on routine import_tenant',
        'EXECUTE on routine is_undecided',
        'EXECUTE on routine join_installation',
        'EXECUTE on routine leave_wake',
        'EXECUTE on routine mark_sequences',
        'EXECUTE on routine publish_event',
        'EXECUTE on routine publish_on_commit',
        'EXECUTE on routine publish_queued',
        'EXECUTE on routine publish_truncation',
        'EXECUTE on routine raise_offsets',
        'EXECUTE on routine record_change',
        'EXECUTE on routine relay_state',
        'EXECUTE on routine relay_tick',
        'EXECUTE on routine send_message',
        'EXECUTE on routine sequence_states',
        'EXECUTE on routine sweep_erased',
        'EXECUTE on routine trim_copy',
        'EXECUTE on routine trim_events',
        'EXECUTE on routine trim_stream',
        'EXECUTE on routine webhook_history',
        'INSERT on table offsets',
        'SELECT on table offsets',
        'UPDATE on table offsets',
        'USAGE on sequence lock_fence',
      ])
      await expect(store.stream('s').publish({ type: 'a', data: 1 })).rejects.toMatchObject({
        code: 'PERMISSION_DENIED',
        message: expect.stringContaining('announce_wake_now') as string,
      })
      await expect(store.stream('s').consumer('c').offset()).rejects.toMatchObject({
        code: 'PERMISSION_DENIED',
        message: expect.stringContaining('offsets') as string,
      })
      expect(await missingGrants(store.db, 'pg_read_all_data')).toContain('INSERT on table offsets')
    } finally {
      await store.close()
      await role.drop()
    }
  })

  it('is told what is not there at all', async () => {
    const role = await createRuntimeRole()
    const owner = createNodePostgresDb({ url: role.ownerUrl })
    const store = createMillrace({ db: createNodePostgresDb({ url: role.url }) })
    try {
      await runQuery(owner, sql`drop table ${owner.tables.offsets}`)
      await runQuery(owner, sql`drop function ${qualified(owner, 'claim_messages')}`)
      const files = await readMigrationFiles()
      await expect(assertMigrated(store.db, files)).rejects.toMatchObject({
        code: 'NOT_MIGRATED',
        message: expect.stringContaining('lacks the table offsets, the function claim_messages') as string,
        details: { lacking: ['table offsets', 'function claim_messages'] },
      })
      await expect(store.stream('s').consumer('c').offset()).rejects.toMatchObject({
        code: 'NOT_MIGRATED',
        message: expect.stringMatching(/^a table is missing: .*millrace\.offsets/) as string,
      })
      await expect(store.queue('q').claim()).rejects.toMatchObject({
        code: 'NOT_MIGRATED',
        message: expect.stringMatching(/^a function is missing: .*millrace\.claim_messages/) as string,
      })
    } finally {
      await store.close()
      await owner.close()
      await role.drop()
    }
  })
})

describe('the names of roles', () => {
  it('are quoted, and refused where Postgres would cut them off', () => {
    expect(grantStatements('o"app', 'mine')[0]).toBe('GRANT USAGE ON SCHEMA "mine" TO "o""app"')
    for (const name of ['', 'a\0', 'ä'.repeat(32)])
      expect(() => grantStatements(name)).toThrow(expect.objectContaining({ code: 'INVALID_INPUT' }))
  })
})
