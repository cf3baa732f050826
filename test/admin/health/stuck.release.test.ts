import pg from 'pg'
import { expect, it, onTestFinished } from 'vitest'
import { z } from 'zod'
import { stuck } from '../../../src/admin/findings/state-findings.ts'
import { readStuck } from '../../../src/admin/health/stuck.ts'
import { days } from '../../../src/app/entries/durations.ts'
import type { App, Job } from '../../../src/app/entries/node-app.ts'
import type { Overview } from '../../../src/base/api/overview.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { run } from '../../cli/support/run.ts'
import { ageByAYear } from '../../postgres/db/support/aged.ts'
import { analyze, stopAutovacuum } from '../../postgres/db/support/statistics.ts'
import type { Declare } from '../../runtime/edge/support/driven-app.ts'
import { publicUrl, rootKey, type DrivenPlatform } from '../../runtime/edge/support/driven-platform.ts'
import { usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { ways } from '../../work/jobs/support/event-app.ts'
import { createMigratedDatabase, migrateDatabase } from '../../support/migrated.ts'
import { readsOf } from '../../support/reads-of.ts'
import { startThrowawayPostgres } from '../../support/throwaway-postgres.ts'

const start = usePlatform()
const events = (...types: string[]) => ({ events: Object.fromEntries(types.map((type) => [type, z.any()])) })

/** A platform whose app can be deployed again. */
async function startWith(options: (typeof ways)[number][1], first: Declare) {
  let declare = first
  const platform = await start({ ...options, app: (app) => declare(app) })
  const settle = async () => {
    if (options.forwarders === undefined) await platform.cron()
    await platform.advance(10_000)
  }
  await settle()
  async function deploy(next: Declare): Promise<void> {
    declare = next
    for (const process of platform.running) process.kill()
    await settle()
  }
  return { platform, deploy, settle }
}

/** What the overview names, after checking that doctor says the same. */
async function named(platform: DrivenPlatform): Promise<string[]> {
  const found = (await platform.call<Overview>('GET', '/v1/overview')).stuck
  expect(await stuck(platform.store.db)).toEqual(
    found.map(({ level, kind, name, summary, advice }) => ({
      ...{ level, topic: 'stuck' },
      text: `${kind} ${name} ${summary}. ${advice}`,
    })),
  )
  return found.map(({ level, name, needs, count }) => `${level} ${name} ${needs} ${count}`).toSorted()
}

/** Runs a command of the advice, and returns what it prints. */
async function follow(platform: DrivenPlatform, command: string): Promise<string> {
  const { code, out, err } = await run(command.split(' '), {
    env: { MILLRACE_URL: publicUrl, MILLRACE_KEY: rootKey },
    fetch: (input, init) => platform.time.finish(platform.fetch(new Request(input, init))),
  })
  expect(code, err).toBe(0)
  return out
}

function waitingJobs(app: App): void {
  const ask = app.job('ask', {}, ({ step }) => step.waitFor('answer'))
  const nap = app.job('nap', {}, ({ step }) => step.sleep('long', days(300)))
  app.job('ask-soon', {}, ({ step }) => step.waitFor('answer', { timeoutMs: days(300) }))
  app.job('ask-by', { finishWithinMs: days(300) }, ({ step }) => step.waitFor('answer'))
  app.job('call-ask', {}, ({ step }) => step.call('inner', ask, null))
  app.job('call-nap', {}, ({ step }) => step.call('inner', nap, null))
}

it.for(ways)(
  'O2: with %s, what a deploy leaves without an owner is named until it has one',
  async ([, way]) => {
    const before: Declare = (app) => {
      app.job('kept', {}, () => {})
      app.job('old', {}, ({ step }) => step.waitFor('answer'))
      app.job('finished', { cron: '@yearly' }, () => {})
      for (const name of ['carts', 'outside']) app.stream(name)
      app.stream('orders', events('order.made', 'order.paid', 'order_sent'))
    }
    const after: Declare = (app) => {
      app.job('kept', {}, () => {})
      app.stream('orders', events('order.made', 'order.settled'))
    }
    const { platform, deploy } = await startWith(way, before)
    const { store, sql } = platform
    await store.queue('old').sendMany([1, 2, 3].map((data) => ({ data, key: 'k' })))
    for (const name of ['one', 'two', 'paused'])
      await store.schedules.put(name, { target: { kind: 'queue', name: 'old' }, data: 1, cron: '@yearly' })
    await sql(`update millrace.schedules set is_of_job = true, paused = name = 'paused' where target = 'old'`)
    for (const stream of ['carts', 'carts', 'outside', 'never-declared'])
      await platform.webhook('a', { stream })
    await platform.webhook('a', { stream: 'carts', paused: true })
    const selections = [
      ['order.paid'],
      ['order.p*'],
      ['order.*'],
      ['order.paid', 'order.made'],
      ['order_sent'],
    ]
    for (const types of selections) await platform.webhook('a', { types })
    // a type that was never described, as an import can have
    await platform.webhook('a', { types: ['order.made'], description: 'imported' })
    await sql(`update millrace.webhooks set types = '{x}' where description = 'imported'`)
    await platform.webhook('a')
    await platform.advance(10_000)
    expect(await named(platform)).toEqual([])

    await deploy(after)
    expect(platform.logs.map(({ message }) => message).join()).toContain('"old" still has runs, but no code')
    const ofJob = ['warn old code 2', 'warn old code 3']
    expect(await named(platform)).toEqual(ofJob)
    // a late event of the earlier deployment, and then some from outside the app
    await store.stream('carts').publish({ type: 't', data: 1 })
    await platform.advance(days(1.5))
    await store.stream('outside').publish({ type: 't', data: 1 })
    await store.stream('orders').publish({ type: 'order_sent', data: 1 })
    expect(await named(platform)).toEqual(ofJob)
    await platform.advance(days(1))
    expect(await named(platform)).toEqual(['warn carts stream 2', ...ofJob, 'warn orders types 2'])

    await store.queue('old').configure({ paused: true })
    expect(await named(platform)).toContain('note old code 3')
    await deploy((app) => (before(app), void app.job('new', {}, () => {})))
    expect(await named(platform)).toEqual([])
  },
)

it('O2: what no time will move is named, and long waits that end by themselves are not', async () => {
  const { platform } = await startWith({ queue: {} }, waitingJobs)
  const { store } = platform
  for (const job of ['ask', 'nap', 'ask-soon', 'ask-by', 'call-ask', 'call-nap'])
    await store.queue(job).sendMany([1, 2, 3].map((data) => ({ data, key: 'k' })))
  await store.queue('ask').send({ data: 4, key: 'k', delayMs: days(300) })
  for (const queue of ['retired', 'resting']) await store.topic('news').bind(queue)
  await store.queue('resting').configure({ paused: true })
  await store.topic('news').publish([{ data: 1 }, { data: 2 }])
  await store.queue('later').send({ data: 1, delayMs: days(300) })
  const dying = await platform.target('dying')
  platform.endpoints.answer = () => ({ status: 500 })
  await dying.send({ data: 1, maxAttempts: 1 })

  await platform.advance(days(6))
  expect(await named(platform)).toEqual([])
  await store.topic('news').publish([{ data: 3 }])
  await platform.advance(days(2))
  const afterAWeek = ['warn ask key 2', 'warn call-ask key 2', 'warn retired worker 3']
  expect(await named(platform)).toEqual(afterAWeek)
  await platform.advance(days(23))
  expect(await named(platform)).toEqual(
    [...afterAWeek, 'note ask signal 2', 'note resting resume 3', 'warn dying redrive 1'].toSorted(),
  )

  const found = await readStuck(store.db)
  expect(found.map(({ level }) => level).join()).toBe('warn,warn,warn,warn,note,note')
  expect(found.find(({ name }) => name === 'retired')?.advice).toContain(
    '`millrace topics unbind news retired`',
  )
  const [, id] = /jobs cancel ask (\d+)/.exec(found.map(({ advice }) => advice).join())!
  await platform.call('POST', `/v1/jobs/ask/runs/${id}/cancel`, {})
  await platform.advance(10_000)
  expect(await named(platform)).not.toContainEqual(expect.stringContaining(' ask key'))

  for (const limit of [{ tenant: 'acme', streams: ['orders'] }, { streamPrefix: 'orders' }]) {
    const { key } = await store.keys.create({ name: 'limited', scopes: ['read', 'manage'], ...limit })
    for (const path of ['/v1/overview', '/v1/doctor']) {
      const request = new Request(publicUrl + path, { headers: { authorization: `Bearer ${key}` } })
      expect([403, 404]).toContain((await platform.time.finish(platform.fetch(request))).status)
    }
  }
})

it('O2: runs behind a fan-out that waits for a signal, and runs that call each other unnoticed, are named', async () => {
  const { platform } = await startWith({ queue: {} }, (app) => {
    const ask = app.job('ask', {}, ({ step }) => step.waitFor('answer'))
    const nap = app.job('nap', {}, ({ step }) => step.sleep('long', days(300)))
    app.job('ask-all', {}, ({ step }) => step.callMany('all', ask, [1, 2]))
    app.job('nap-all', {}, ({ step }) => step.callMany('all', nap, [1, 2]))
    app.job('behind-nap', {}, ({ step }) => step.call('inner', nap, null, { key: 'k' }))
    const pay: Job<string> = app.job('pay', { input: z.string() }, async ({ data, step }) => {
      await step.sleep('until both have started', 5_000)
      if (data !== '') await step.call('other', pay, '', { key: data })
    })
  })
  const { store } = platform
  for (const job of ['nap', 'ask-all', 'nap-all', 'behind-nap'])
    await store.queue(job).sendMany([1, 2].map((data) => ({ data, key: 'k' })))
  const crossed = [
    { key: 'ada', data: 'bob' },
    { key: 'bob', data: 'ada' },
  ]
  await store.queue('pay').sendMany(crossed)
  await platform.advance(days(8))
  expect(await named(platform)).toEqual(['warn ask-all key 1'])
  expect(await store.queue('pay').stats()).toMatchObject({ ready: 0, delayed: 0, blocked: 0 })

  // a cycle that is too long to be found, or that an earlier release has left
  const [original] = await platform.sql<{ text: string }>(
    `select pg_get_functiondef('millrace.cancel_deadlocked_calls'::regproc) as text`,
  )
  await platform.sql(
    `create or replace function millrace.cancel_deadlocked_calls(p_id bigint) returns boolean return true`,
  )
  await store.queue('pay').sendMany(crossed)
  await platform.advance(60_000)
  await platform.sql(original!.text)
  await platform.advance(days(8))
  expect(await named(platform)).toContain('warn pay key 2')

  const { advice } = (await readStuck(store.db)).find(({ name }) => name === 'pay')!
  await follow(platform, /jobs cancel pay \d+/.exec(advice)![0])
  await platform.advance(60_000)
  expect(await store.queue('pay').stats()).toMatchObject({ ready: 0, delayed: 0, blocked: 0 })
})

it('O2: the commands of the advice list what is stuck', async () => {
  const { platform } = await startWith({ queue: {} }, (app) => {
    app.job(
      'ask',
      {},
      async ({ data, step }) => void (data === 'forgotten' && (await step.waitFor('answer'))),
    )
  })
  const { store } = platform
  await store
    .queue('ask')
    .sendMany(['forgotten', ...Array<string>(20).fill('done')].map((data) => ({ data })))
  await store.queue('later').send({ data: 'forgotten', delayMs: 1_000 })
  await platform.advance(days(31))
  const found = await readStuck(store.db)
  expect(found).toHaveLength(2)
  for (const { advice } of found) {
    let listed = ''
    for (const [, command] of advice.matchAll(/`millrace ((?:jobs runs|queues messages) [^`]+)`/g))
      listed += await follow(platform, command!.replace('STATE', 'delayed'))
    expect(listed).toContain('forgotten')
  }
})

it('O2: a removed stream is not named while a schedule, a table or a source publishes to it', async () => {
  const streams = ['ticks', 'items', 'inbound', 'unused']
  const { platform, deploy } = await startWith({ queue: {} }, (app) => {
    app.job('kept', {}, () => {})
    for (const name of streams) app.stream(name)
  })
  const target = { kind: 'stream', name: 'ticks' } as const
  await platform.store.schedules.put('monthly', { target, type: 'tick', data: 1, everyMs: days(30) })
  await platform.sql(
    `create table public.items (id int primary key); select millrace.watch_table('public.items', '{id}')`,
  )
  await platform.call('PUT', '/v1/sources/shop', {
    provider: 'github',
    stream: 'inbound',
    secret: 'a-secret-of-the-shop',
  })
  for (const stream of streams) await platform.webhook('a', { stream })
  await deploy((app) => void app.job('kept', {}, () => {}))
  await platform.advance(days(3))
  expect(await named(platform)).toEqual(['warn unused stream 1'])
})

it('O2: the jobs of a quiet service without a name get two days after the deploy of another', async () => {
  const billing: Declare = (app) => void app.job('approve', {}, ({ step }) => step.waitFor('answer'))
  const { platform, deploy } = await startWith({ queue: {} }, billing)
  await platform.store.queue('approve').send({ data: 1 })
  await platform.advance(10_000)
  await deploy((app) => void app.job('mail', {}, () => {}))
  await platform.advance(days(1))
  expect(await named(platform)).toEqual([])
  await platform.advance(days(1))
  expect(await named(platform)).toEqual(['warn approve code 1'])
  await deploy(billing)
  expect(await named(platform)).toEqual([])
})

it('O2: a removed job is not stuck while a process of the earlier deployment has it', async () => {
  let names = ['kept', 'old']
  const { platform, settle } = await startWith({ forwarders: 2 }, (app) => {
    for (const name of names) app.job(name, {}, () => {})
  })
  await platform.store.queue('old').send({ data: 1, delayMs: days(1) })
  const [first, second] = platform.running
  names = ['kept', 'added']
  first!.kill()
  await settle()
  expect(await platform.sql('select from millrace.jobs where retired_at is not null')).toHaveLength(1)
  expect(await readStuck(platform.store.db)).toEqual([])
  second!.kill()
  await settle()
  await expect.poll(() => readStuck(platform.store.db)).toMatchObject([{ name: 'old', needs: 'code' }])
})

it.for(['stale', 'fresh'])(
  'D4: with %s statistics, the overview reads a limited part of what is stuck',
  async (age) => {
    const database = await createMigratedDatabase()
    const db = createNodePostgresDb({ url: database.url, maxConnections: 1 })
    onTestFinished(() => db.close().then(database.drop))
    const rows = 5_000
    const waits = `with sent as (
      insert into millrace.messages (queue_id, state, key, priority, attempts, max_attempts, lease_ms, backoff_base_ms,
          backoff_max_ms, backoff_factor, data, sent_at)
        select q.id, state, n, 0, 0, 1, 1, 1, 1, 1, '1', now() - interval '1 year'
        from millrace.queues q, unnest('{delayed,blocked}'::text[]) state, generate_series(1, ${rows}) n
        where q.name = 'sync' order by state desc returning id, state)
    insert into millrace.steps (run_id, started_at, attempts, bytes, name, kind, state)
      select id, now() - interval '1 year', 0, 0, 'answer', 'signal', 'waiting' from sent where state = 'delayed';
    update millrace.streams set retired_at = now() - interval '3 days' where name = 'orders';
    update millrace.dead_letters set died_at = now() - interval '1 year';
    update millrace.events set published_at = now() - interval '4 days' where tenant is not null`
    for (const text of [
      stopAutovacuum,
      analyze,
      ageByAYear(rows),
      waits,
      ...(age === 'fresh' ? [analyze] : []),
    ])
      await db.drizzle.execute(text)

    const found = await readStuck(db, 100)
    expect(found.map(({ needs, count }) => `${needs} ${count}`).toSorted()).toEqual([
      'key 100',
      'redrive 100',
      'signal 100',
      'stream 80',
    ])
    expect(found[0]!.summary).toContain('at least 100')
    expect((await readsOf(db, (inside) => readStuck(inside, 100))).entries).toBeLessThan(rows)
  },
)

it('O2: notifications that a session does not read are named', async () => {
  // all databases of a server share the queue
  const server = await startThrowawayPostgres()
  const db = createNodePostgresDb({ url: server.url })
  const listener = new pg.Client(server.url)
  onTestFinished(() => Promise.all([db.close(), listener.end()]).then(server.close))
  await Promise.all([migrateDatabase(server.url), listener.connect()])
  await listener.query('listen wakes')
  await listener.query('begin')
  expect(await stuck(db)).toEqual([])
  await db.drizzle.execute(
    `select pg_notify('wakes', repeat('x', 7900) || n) from generate_series(1, 1100) n`,
  )
  expect(await stuck(db)).toMatchObject([
    { level: 'warn', text: expect.stringContaining('9 MB of notifications') },
  ])
  await listener.query('commit')
  await expect.poll(() => stuck(db)).toEqual([])
})

it.for(['a started app', 'a forwarder'])(
  '%s that starts while every job is paused routes events',
  async (way) => {
    const declare: Declare = (app) => void app.job('mail', { on: app.stream('orders').on() }, () => {})
    const { platform, deploy } = await startWith(way === 'a forwarder' ? {} : { forwarders: 1 }, declare)
    const { quietStore: store } = platform
    await store.queue('mail').configure({ paused: true })
    await deploy(declare)
    if (way === 'a forwarder') platform.serve()
    await platform.advance(5_000)
    await store.stream('orders').publish({ type: 'made', data: 1 })
    await platform.advance(5_000)
    expect(await store.queue('mail').stats()).toMatchObject({ ready: 1 })
  },
)
