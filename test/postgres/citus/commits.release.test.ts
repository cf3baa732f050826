import { sql } from 'drizzle-orm'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { z } from 'zod'
import { publishGrantStatements } from '../../../src/postgres/db/grants/grant-statements.ts'
import { appWith } from '../../app/support/apps.ts'
import { connect } from '../wakes/support/sql-sessions.ts'
import { ask, createCluster, hasCitus, type Cluster } from './support/cluster.ts'

describe.runIf(hasCitus())("when a Citus worker's response to a commit is lost", () => {
  let cluster: Cluster
  const publish = `select millrace.publish_event('orders', 'placed', '1')`
  const insert = (label: string): string => `insert into orders values ('${label}')`
  const openApp = () => appWith({ DATABASE_URL: cluster.url('runtime') })

  beforeAll(async () => {
    cluster = await createCluster()
    await cluster.addWorkers()
    await cluster.addCoordinator()
    const { code, err } = await cluster.command(['migrate', '--role', cluster.roleOf('runtime')])
    if (code !== 0) throw new Error(err)
    await ask(
      cluster.url('owner'),
      ...publishGrantStatements(cluster.roleOf('publisher')),
      'create table orders (label text)',
      `select create_distributed_table('orders', 'label', shard_count => 2)`,
      'create table plans (id integer primary key)',
      `select millrace.watch_table('plans', '{id}')`,
      'grant all on orders, plans to public',
      publish,
    )
  })
  afterAll(() => cluster.drop())

  async function countRows(label: string): Promise<number> {
    await cluster.recover()
    return (await ask(cluster.url(), `select label from orders where label = '${label}'`)).length
  }

  /** The first try loses the response, so the coordinator rolls back. The second one commits. */
  async function expectAtomic(label: string, write: () => Promise<unknown>): Promise<void> {
    cluster.losses.left = 1
    await expect(write()).rejects.toThrow()
    expect(cluster.losses.left).toBe(0)
    expect(await countRows(label)).toBe(0)
    await write()
    expect(await countRows(label)).toBe(1)
  }

  test('Citus alone keeps the row of the failed transaction', async () => {
    cluster.losses.left = 1
    await expect(ask(cluster.url(), 'begin', insert('alone'), 'commit')).rejects.toThrow()
    expect(await countRows('alone')).toBe(1)
  })

  test.each([
    ['publish_event', 'publisher', ['begin', publish]],
    ['send_message', 'runtime', ['begin', `select millrace.send_message('mails', '1')`]],
    ['consume_events', 'runtime', ['begin', `select from millrace.consume_events('orders', 'billing')`]],
    ['a write to a watched table', 'publisher', ['begin', 'insert into plans values (1)']],
    ['the truncation of a watched table', 'publisher', ['begin', 'truncate plans']],
    ['a serializable publish', 'publisher', ['begin isolation level serializable', publish]],
    ['a publish with cached plans', 'publisher', [...Array<string>(9).fill(publish), 'begin', publish]],
    ['a publish after a rollback', 'publisher', ['begin', 'savepoint s', publish, 'rollback to s', publish]],
  ] as const)('Q3: the row rolls back with %s', (label, role, statements) =>
    expectAtomic(label, () => ask(cluster.url(role), ...statements, insert(label), 'commit')),
  )

  test('Q3: the row rolls back with a publish in the same statement', () =>
    expectAtomic('with', () => ask(cluster.url('publisher'), `with added as (${insert('with')}) ${publish}`)))

  test('Q3 N7: the row rolls back with a publish that leaves its wake to the relay', async () => {
    const first = await connect(cluster.url('publisher'))
    await first.query(`begin; ${publish}`)
    const offer = Array<string>(2).fill('select millrace.relay_tick(4900)')
    await expectAtomic('left', () =>
      ask(cluster.url('publisher'), ...offer, 'begin', insert('left'), publish, 'commit'),
    )
    const left = 'select subject from millrace.left_wakes where seen is null'
    expect(await ask(cluster.url('runtime'), left)).toHaveLength(1)
    expect(await ask(cluster.url('runtime'), 'call millrace.relay_wakes()', left)).toEqual([])
  })

  test('Q3: the row rolls back with a batch', async () => {
    const { store } = openApp()
    await expectAtomic('batch', () =>
      store.batch((tx) => [
        tx.execute(sql.raw(insert('batch'))),
        store.stream('orders').publish({ type: 'placed', data: 1 }, { tx }),
      ]),
    )
  })

  test.each(['publish', 'send', 'cancel', 'acquire', 'renew', 'release'] as const)(
    'Q3: the row rolls back with %s in a transaction',
    async (label) => {
      const app = openApp()
      const job = app.job(label, { input: z.number() }, () => {})
      const lock = app.store.lock(label)
      const ttlMs = 600_000
      const held = (await lock.tryAcquire({ ttlMs }))!
      const { id } = await job.send(1, { delayMs: ttlMs })
      await expectAtomic(label, () =>
        app.store.transaction(async (tx) => {
          await tx.execute(sql.raw(insert(label)))
          const writes = {
            publish: () => app.store.stream('orders').publish({ type: 'placed', data: 1 }, { tx }),
            send: () => job.send(2, { tx }),
            cancel: () => job.cancel(id, { tx }),
            acquire: () => app.store.lock('free').tryAcquire({ ttlMs, tx }),
            renew: () => lock.renew(held, { ttlMs, tx }),
            release: () => lock.release(held, { tx }),
          }
          await writes[label]()
        }),
      )
    },
  )

  test('a transaction step writes once', async () => {
    const app = openApp()
    let isDone = false
    const job = app.job('book', { input: z.number() }, async ({ step }) => {
      await step.transaction('insert', async (tx) => void (await tx.execute(sql.raw(insert('step')))))
      isDone = true
    })
    cluster.losses.left = 1
    await job.send(1)
    await app.start()
    await expect.poll(() => isDone).toBe(true)
    expect(cluster.losses.left).toBe(0)
    expect(await countRows('step')).toBe(1)
  })

  test('C1: a consumer counts an event once', async () => {
    const app = openApp()
    const stream = app.stream('invoices', { events: { paid: z.number() } })
    app.consumer('totals', { on: stream.on('paid') }, ({ tx }) => tx.execute(sql.raw(insert('consumer'))))
    cluster.losses.left = 1
    const { offset } = await stream.publish({ type: 'paid', data: 1 })
    await app.start()
    await expect.poll(async () => (await stream.info())?.consumers).toMatchObject([{ offset }])
    expect(cluster.losses.left).toBe(0)
    expect(await countRows('consumer')).toBe(1)
  })

  test('without the second phase, rows appear late, and upserts and locking reads wait for them', async () => {
    const url = cluster.url('owner')
    const upsert = (id: number): string =>
      `insert into totals values (${id}, 1) on conflict (id) do update set n = totals.n + 1`
    await ask(
      url,
      'create table totals (id integer primary key, n integer)',
      `select create_distributed_table('totals', 'id', shard_count => 1)`,
      upsert(1),
    )
    cluster.losses.secondPhases = true
    await ask(url, 'begin', upsert(1), upsert(2), publish, 'commit')
    expect(await ask(url, 'select n from totals')).toEqual([1])
    const waiting = [
      ask(url, 'select n from totals where id = 1 for update'),
      ask(url, `${upsert(2)} returning n`),
    ]
    const waits = `select 1 from citus_stat_activity where datname = current_database() and wait_event = 'transactionid'`
    await expect.poll(() => ask(cluster.url(), waits)).toHaveLength(2)
    cluster.losses.secondPhases = false
    await cluster.recover()
    expect(await Promise.all(waiting)).toEqual([[2], [2]])
  })

  test('a publish commits while another one is open', async () => {
    await openApp().store.transaction(async (tx) => {
      await tx.execute(sql.raw(publish))
      await ask(
        cluster.url('publisher'),
        `set lock_timeout = '5s'`,
        'begin',
        publish,
        insert('beside'),
        'commit',
      )
    })
    expect(await countRows('beside')).toBe(1)
  })
})
