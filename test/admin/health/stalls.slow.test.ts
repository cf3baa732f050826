import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { stalls } from '../../../src/admin/findings/state-findings.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { createEdge } from '../../../src/runtime/edge/create-edge.ts'
import { readStalls } from '../../../src/admin/health/stalls.ts'
import { readOverview } from '../../../src/server/http/handlers/read-overview.ts'
import { createMillrace } from '../../../src/millrace.ts'
import { createMetrics } from '../../../src/runtime/node/metrics.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { tickSchedules } from '../../../src/work/schedules/tick-schedules.ts'
import { createWorld, type World } from '../../webhooks/delivery/support/world.ts'
import { passInDatabase } from '../../support/pass-in-database.ts'
import { rowsTouched } from '../../support/rows-touched.ts'
import { withKey } from '../../support/encryption.ts'

const ports = createSystemPorts()
const minute = 60_000
let world: World
let store: ReturnType<typeof createMillrace>
beforeEach(async () => {
  world = await createWorld()
  store = createMillrace({ db: world.db, webhooks: { targets: { allowInsecure: true } } })
})
afterEach(() => world.close())

const pastTimes = {
  events: 'published_at',
  webhooks: 'updated_at',
  attempts: 'at',
  delivery_receipts: 'at',
  messages: 'sent_at',
  queues: 'claimed_at',
}

async function pass(minutes: number): Promise<void> {
  await passInDatabase(world.sql, minutes * minute)
  for (const [table, column] of Object.entries(pastTimes))
    await world.sql(`update millrace.${table} set ${column} = ${column} - interval '${minutes} minutes'`)
}

async function stalled(db = world.db): Promise<string[]> {
  return (await readStalls(db)).oldest.map(({ kind, cause }) => `${kind}: ${cause}`).toSorted()
}

function runCron(): Promise<unknown> {
  const env = {
    DATABASE_URL: world.url,
    ...withKey,
    MILLRACE_ALLOW_INSECURE_TARGETS: '1',
    MILLRACE_MAX_DRAINS: '2',
  }
  return createEdge(ports, { openDb: () => world.db }).drainAll(env, minute)
}

function putSchedule(): Promise<unknown> {
  return store.schedules.put('tick', {
    target: { kind: 'stream', name: 'ticks' },
    type: 't',
    data: 1,
    everyMs: minute,
  })
}

async function leaveEvent(): Promise<void> {
  await world.webhook()
  await world.publish(['k'])
  await pass(3)
}

it('doctor, the metrics and the overview report all kinds of work after two minutes, until it is done', async () => {
  const { id } = await world.webhook()
  await world.publish(['k'])
  await store.queue('jobs').configure({ target: { url: world.receiver.url } })
  await store.queue('jobs').send({ data: 1 })
  await putSchedule()
  const metrics = createMetrics({
    db: world.db,
    mode: () => 'listening',
    clock: ports.clock,
    sending: () => 0,
  })
  async function expectEach(count: number, level: string): Promise<void> {
    expect((await readOverview(world.db)).stalled).toMatchObject({
      webhooks: count,
      queues: count,
      schedules: count,
    })
    expect((await metrics.text()).match(/^millrace_stalled.*/gm)).toEqual(
      ['webhook', 'queue', 'schedule'].map((kind) => `millrace_stalled{kind="${kind}"} ${count}`),
    )
    expect(await stalls(world.db)).toMatchObject([{ level }])
  }
  await pass(1)
  await expectEach(0, 'ok')
  await pass(3)
  await expectEach(1, 'fail')
  const [finding] = await stalls(world.db)
  for (const part of [`webhook ${id} since`, 'queue jobs', 'schedule tick', 'Start `millrace forward`'])
    expect(finding?.text).toContain(part)
  await runCron()
  await expectEach(0, 'ok')
})

describe('a webhook', () => {
  it('is reported with its customer', async () => {
    const { id } = await world.webhook({ tenant: 'acme' })
    await world.publishFor(['acme'])
    await pass(3)
    expect((await stalls(world.db))[0]?.text).toContain(`webhook ${id} of acme since`)
  })

  it('is not stalled while it is off or was just changed, but a lease is no excuse', async () => {
    await leaveEvent()
    for (const change of [
      `state = 'paused'`,
      `state = 'disabled'`,
      'suspended = true',
      'expires_at = now()',
      'updated_at = now()',
    ]) {
      await world.sql(`update millrace.webhooks set ${change}`)
      expect(await stalled(), change).toEqual([])
      await world.sql(
        `update millrace.webhooks set state = 'active', suspended = false, expires_at = null, updated_at = 'epoch'`,
      )
    }
    await world.sql(`update millrace.webhooks set lease_token = gen_random_uuid(), lease_until = 'infinity'`)
    expect(await stalled()).toEqual(['webhook: no-forwarder'])
  })

  it.each([200, 500])(
    'is not stalled while it works through old events, answered with %i',
    async (status) => {
      world.receiver.answer({ status })
      await leaveEvent()
      await runCron()
      await world.publish(['l'])
      await world.sql(`update millrace.events set published_at = now() - interval '1 day'`)
      expect(await stalled()).toEqual([])
      await pass(3)
      expect(await stalled()).toEqual(['webhook: no-drain'])
    },
  )

  it.each(['key', 'stream'] as const)(
    'ordered by %s is stalled only once its retry is overdue',
    async (ordering) => {
      world.receiver.answer({ status: 500 })
      await world.webhook({ ordering, scheduleMs: [0, 10 * minute] })
      await world.publish(['k', 'k'])
      await runCron()
      await pass(9)
      expect(await stalled()).toEqual([])
      await pass(4)
      expect(await stalled()).toEqual(['webhook: no-drain'])
    },
  )

  it('is not stalled by events that are not for it', async () => {
    for (const input of [
      { types: ['other'] },
      { tenant: 'acme', filter: { key: ['other'] } },
      { tenant: 'idle' },
    ])
      await world.webhook(input)
    await world.publishFor(['acme', 'zulu'])
    world.start()
    await expect.poll(() => pass(3).then(() => stalled()), { timeout: 20_000 }).toEqual([])
  })

  it('is found among many customers, without reading them all', async () => {
    await world.publishFor(['t999'])
    await world.sql(`
      insert into millrace.webhooks (id, stream_id, tenant, url, ordering, format, signature, state, max_attempts, timeout_ms, "offset")
        select 'wh_' || n, e.stream_id, 't' || n, '${world.receiver.url}', 'key', 'standard', 'v1', 'active', 1, 1000, 0
        from millrace.events e, generate_series(1, 2000) n;
      insert into millrace.queues (name) select 'q' || n from generate_series(1, 2000) n`)
    await store.queue('last').send({ data: 1 })
    await pass(3)
    expect((await readStalls(world.db, 10)).oldest).toMatchObject([{ name: 'wh_999' }, { name: 'last' }])
    const client = await world.transaction('commit')
    const { rows } = await rowsTouched(client, ['webhooks', 'queues', 'events'], async () => {
      await client.query('select millrace.stalled_webhooks(now(), 10), millrace.stalled_queues(now(), 10)')
    })
    expect(rows).toBeLessThan(100)
  })
})

describe('a queue', () => {
  const jobs = () => store.queue('jobs')
  async function finishOne(): Promise<void> {
    expect(await jobs().ack((await jobs().claim({ limit: 1 })).messages)).toEqual([true])
  }

  it('is not stalled while its messages are delayed, or it is paused', async () => {
    await jobs().send({ data: 1, delayMs: 10 * minute })
    await pass(9)
    expect(await stalled()).toEqual([])
    await pass(4)
    expect(await stalls(world.db)).toMatchObject([
      { level: 'warn', text: expect.stringContaining('No worker') },
    ])
    await jobs().configure({ paused: true })
    expect(await stalled()).toEqual([])
  })

  it('is not stalled between two claims, however old its backlog is', async () => {
    await jobs().sendMany([1, 2, 3].map((data) => ({ data, key: 'k' })))
    for (let round = 0; round < 2; round++) {
      await pass(60)
      await jobs().claim({ types: ['other'] })
      expect(await stalled()).toEqual(['queue: no-worker'])
      await finishOne()
      await pass(1)
      expect(await stalled()).toEqual([])
    }
  })

  it.each(['a long job', 'rateLimit', 'keyRateLimit'])(
    'is not stalled until the wait for %s is over',
    async (limit) => {
      if (limit !== 'a long job') await jobs().configure({ [limit]: 1 / 600 })
      await jobs().sendMany([1, 2].map((data) => ({ data, key: limit === 'keyRateLimit' ? 'k' : `${data}` })))
      if (limit !== 'a long job') await finishOne()
      await jobs().claim({ limit: 1, leaseMs: 10 * minute })
      await pass(9)
      expect(await stalled()).toEqual([])
      await pass(4)
      expect(await stalled()).toEqual(['queue: no-worker'])
    },
  )

  it('with a target fails doctor, also behind older queues that nobody works on', async () => {
    await jobs().configure({ target: { url: world.receiver.url } })
    for (const name of ['a', 'b', 'c', 'jobs']) await store.queue(name).send({ data: 1 })
    await pass(3)
    const total = { text: expect.stringContaining('4 queues') }
    expect(await stalls(world.db)).toMatchObject([total, { level: 'warn' }, { level: 'fail' }])
  })

  it('hands out messages while somebody else has locked its row', async () => {
    await jobs().send({ data: 1 })
    await world.transaction('select from millrace.queues for update')
    expect((await jobs().claim()).messages).toHaveLength(1)
  })
})

it('a schedule is stalled while it fails, but not while it is paused', async () => {
  await putSchedule()
  await pass(4)
  await world.sql('alter table millrace.events add constraint refused check (false) not valid')
  await tickSchedules(world.db, ports)
  expect((await readStalls(world.db)).oldest).toMatchObject([
    { cause: 'error', advice: expect.stringContaining('refused') },
  ])
  await store.schedules.pause('tick')
  expect(await stalled()).toEqual([])
})

describe('the cause', () => {
  it('is a missing cron, or drains that hold all slots', async () => {
    await runCron()
    await leaveEvent()
    expect(await stalled()).toEqual(['webhook: no-drain'])
    await world.sql(
      `update millrace.drain_slots set drain = gen_random_uuid(), until = now() + interval '1 hour' where slot > 0`,
    )
    await runCron()
    expect(await stalled()).toEqual(['webhook: drains-full'])
    await world.sql('update millrace.drain_slots set until = null where slot > 0')
    expect(await stalled()).toEqual(['webhook: unknown'])
  })

  it('W6: is a Worker that may not send, until one may', async () => {
    await runCron()
    await leaveEvent()
    await world.sql(`update millrace.workers set refusal = 'flag', seen_at = now() - interval '1 minute'`)
    expect((await readStalls(world.db)).oldest).toMatchObject([
      { cause: 'no-forwarder', advice: expect.stringMatching(/Add the flag.*millrace forward/) },
    ])
    await runCron()
    expect(await world.sql('select refusal from millrace.workers')).toEqual([{ refusal: null }])
  })

  it('is a transaction that has published and stays open', async () => {
    await world.webhook({ tenant: 'idle' })
    await world.transaction(`select millrace.append('orders', '{a}', '{k}', '{1}', '{NULL}', null, null)`)
    await leaveEvent()
    expect(await stalled()).toEqual(['webhook: open-transaction'])
  })

  it('is found when transactions are serializable and read-only by default', async () => {
    await leaveEvent()
    for (const setting of ['isolation = serializable', 'read_only = on'])
      await world.sql(
        `alter database ${new URL(world.url).pathname.slice(1)} set default_transaction_${setting}`,
      )
    const fresh = createNodePostgresDb({ url: world.url })
    world.onClose(() => fresh.close())
    expect(await stalled(fresh)).toEqual(['webhook: no-forwarder'])
  })

  it.for([
    ['forwarder', 'polls_until', 'A forwarder is polling, but'],
    ['app', 'polls_until', 'A started app is polling, but'],
    ['forwarder', 'sleeps_until', 'A forwarder is sleeping. Run `millrace ring`'],
  ] as const)(
    'agrees with the list of workers, whatever a connection is called: %s, %s',
    async ([kind, until, advice]) => {
      await leaveEvent()
      await world.sql(`insert into millrace.workers (name, kind, version, jobs, seen_at, database_identity, ${until})
      values ('one', '${kind}', '1', '{}', now(), millrace.database_identity(), now() + interval '1 hour')`)
      expect(await stalls(world.db)).toMatchObject([{ text: expect.stringContaining(advice) }])
    },
  )

  it('is another environment, or unknown while a forwarder is connected', async () => {
    await leaveEvent()
    const other = createNodePostgresDb({
      url: world.url,
      environment: 'preview',
      applicationName: 'millrace forwarder',
    })
    world.onClose(() => other.close())
    expect(await stalled(other)).toEqual(['webhook: environment'])
    expect(await stalled()).toEqual(['webhook: unknown'])
  })
})
