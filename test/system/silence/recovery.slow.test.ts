import { setTimeout as sleep } from 'node:timers/promises'
import pg from 'pg'
import { describe, expect, it, type TestContext } from 'vitest'
import { defineApp, type App } from '../../../src/app/entries/node-app.ts'
import { runtimeOf } from '../../../src/app/lifecycle/runtime.ts'
import { rootKey } from '../../app/support/apps.ts'
import { createMigratedDatabase, migrateDatabase } from '../../support/migrated.ts'
import { hasPgBouncer, startPgBouncer } from '../../support/pgbouncer.ts'
import { createTcpProxy } from '../../support/tcp-proxy.ts'
import { turnOffAnnouncements } from './support/no-announcements.ts'
import { withKey } from '../../support/encryption.ts'

/** Once an app has noticed that it hears nothing, it polls in time. */
const quickPolls = { MILLRACE_POLL_MAX_MS: '1000' }

/** Apps in real time on a database without announced wakes, and a proxy before it. */
async function openWorld({ onTestFinished }: TestContext) {
  const { url, drop } = await createMigratedDatabase()
  await turnOffAnnouncements(url)
  const proxy = await createTcpProxy({ host: '127.0.0.1', port: Number(new URL(url).port) })
  onTestFinished(() => proxy.close().then(drop))
  const [ran, logs] = [new Set<string>(), [] as string[]]
  const keep = (_: object, text: string): void => void logs.push(text)
  let apps = 0
  const world = {
    ...{ url, proxy, ran, logs },
    /** Each has its own address, or it would replace the others as in a hot reload. */
    app(more: Record<string, string> = {}): App {
      const env = {
        ...withKey,
        DATABASE_URL: `${url}?application_name=app${++apps}`,
        MILLRACE_ROOT_KEY: rootKey,
        ...more,
      }
      const app = defineApp({ log: { debug() {}, info: keep, warn: keep, error: keep } })
      runtimeOf(app).setHost(() => ({ env }))
      onTestFinished(app.close)
      return app
    },
    job: (app: App, name = 'job') => app.job<string>(name, {}, ({ data }) => void ran.add(data)),
    logged: (text: string, times = 1) =>
      until(() => logs.filter((line) => line.includes(text)).length >= times),
    async start(app: App): Promise<void> {
      await app.start()
      await world.logged('Listening')
      // until the looks that a start causes are over
      await sleep(2_000)
    },
    /** Sends no statement. */
    hasRun: (data: string) => until(() => ran.has(data)),
    async reset(): Promise<void> {
      const client = new pg.Client(url)
      await client.connect()
      await client.query('drop schema millrace cascade').finally(() => client.end())
      await migrateDatabase(url)
      await turnOffAnnouncements(url)
    },
  }
  return world
}

/** Whether it comes true in less time than a lease, a poll or a clean-up takes to repair things. */
async function until(isTrue: () => boolean): Promise<boolean> {
  for (const endAt = performance.now() + 28_000; !isTrue() && performance.now() < endAt;) await sleep(20)
  return isTrue()
}

describe.concurrent('N6: a started app whose LISTEN hears nothing', () => {
  it.skipIf(!hasPgBouncer)('polls after its address has become a pooler', async (context) => {
    const world = await openWorld(context)
    const pooler = await startPgBouncer(world.url)
    context.onTestFinished(pooler.close)
    const app = world.app({ DATABASE_URL: world.proxy.through(world.url), ...quickPolls })
    world.job(app)
    await world.start(app)
    world.proxy.leadTo({ host: '127.0.0.1', port: Number(new URL(pooler.through(world.url)).port) })
    expect(await world.logged('polling instead')).toBe(true)
    await world.job(world.app()).send('sent')
    expect(await world.hasRun('sent')).toBe(true)
  })

  it.skipIf(!hasPgBouncer)(
    'does not repeat its self-test when it wakes up behind a pooler',
    async (context) => {
      const world = await openWorld(context)
      const pooler = await startPgBouncer(world.url)
      context.onTestFinished(pooler.close)
      world.proxy.leadTo({ host: '127.0.0.1', port: Number(new URL(pooler.through(world.url)).port) })
      const app = world.app({
        ...{ DATABASE_URL: pooler.through(world.url), DATABASE_URL_UNPOOLED: world.proxy.through(world.url) },
        ...{ MILLRACE_SLEEP: '1', MILLRACE_SLEEP_AFTER_MS: '500' },
      })
      const job = world.job(app)
      await app.start()
      expect(await world.logged('letting the database sleep')).toBe(true)
      await job.send('sent')
      expect(await world.hasRun('sent')).toBe(true)
      expect(world.proxy.accepted()).toBe(1)
      expect(world.logs.filter((line) => line.includes('polling instead'))).toHaveLength(1)
    },
  )

  it('polls if its direct address leads to another database', async (context) => {
    const [world, other] = await Promise.all([openWorld(context), openWorld(context)])
    const app = world.app({ DATABASE_URL_UNPOOLED: other.url, ...quickPolls })
    const job = world.job(app)
    await app.start()
    expect(await world.logged('polling instead')).toBe(true)
    await job.send('sent')
    expect(await world.hasRun('sent')).toBe(true)
  })

  it('connects again if its own write goes unheard, because a proxy keeps the dead connection open', async (context) => {
    const world = await openWorld(context)
    const app = world.app({ DATABASE_URL_UNPOOLED: world.proxy.through(world.url) })
    const job = world.job(app)
    await world.start(app)
    world.proxy.silence()
    await job.send('sent')
    expect(await world.hasRun('sent')).toBe(true)
    expect(await world.logged('Listening', 2)).toBe(true)
  })
})

describe.concurrent('N6: after the tables were dropped and created again, a started app', () => {
  it('runs a job whose queue has another number now', async (context) => {
    const world = await openWorld(context)
    const app = world.app()
    const jobs = ['a', 'b'].map((name) => world.job(app, name))
    await app.store.queue('takes-the-first-number').configure({ paused: false })
    await world.start(app)
    await world.reset()
    expect(await world.logged('Applied', 2)).toBe(true)
    await sleep(2_000)
    for (const job of jobs) {
      await job.send(job.name)
      expect(await world.hasRun(job.name)).toBe(true)
    }
  })

  it('continues its cron', async (context) => {
    const world = await openWorld(context)
    const app = world.app()
    app.job('cron', { cron: '*/2 * * * * *' }, () => void world.ran.add('cron'))
    await world.start(app)
    await world.reset()
    expect(await world.logged('Applied', 2)).toBe(true)
    world.ran.clear()
    expect(await world.hasRun('cron')).toBe(true)
  })
})

describe.concurrent('N6: a job that is declared after the start', () => {
  it('runs although the database was away at that moment, and so do the others', async (context) => {
    const world = await openWorld(context)
    const app = world.app({ DATABASE_URL: world.proxy.through(world.url) })
    const early = world.job(app)
    await world.start(app)
    world.proxy.refuse()
    const late = world.job(app, 'late')
    await world.logged('Could not start')
    world.proxy.heal()
    await Promise.all([early.send('early'), late.send('late')])
    expect([await world.hasRun('early'), await world.hasRun('late')]).toEqual([true, true])
  })

  it('runs while the old workers still wait for a long run', async (context) => {
    const world = await openWorld(context)
    const app = world.app()
    const slow = app.job('slow', {}, async ({ signal }) => {
      world.ran.add('slow')
      await until(() => world.ran.has('late'))
      if (signal.aborted) world.ran.add('cut off')
      world.ran.add('finished')
    })
    await world.start(app)
    await slow.send()
    await world.hasRun('slow')
    await world.job(app, 'late').send('late')
    expect(await world.hasRun('finished')).toBe(true)
    expect([...world.ran]).toEqual(['slow', 'late', 'finished'])
  })
})
