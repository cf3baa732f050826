import { readFileSync } from 'node:fs'
import { describe, expect, it, onTestFinished } from 'vitest'
import { measureJobs, runMetricsText } from '../../../src/admin/health/run-metrics.ts'
import { giveUp } from '../../../src/app/entries/node-app.ts'
import { createMillrace } from '../../../src/millrace.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import type { Db } from '../../../src/postgres/db/port.ts'
import { sweepQueues } from '../../../src/work/queues/sweep-queues.ts'
import { publicUrl, rootKey, type DrivenPlatform } from '../../runtime/edge/support/driven-platform.ts'
import { usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { cheapestReadsOf, readsOf } from '../../support/reads-of.ts'
import { describeInTurns } from '../../support/taking-turns.ts'
import { startEventApp, ways } from './support/event-app.ts'

const start = usePlatform()
const [minuteMs, hourMs] = [60_000, 3_600_000]

type Samples = Record<string, number>

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))

/** The values of the job `sync`, under names such as `total failed` or `wait_seconds_bucket 0.5`. */
function samplesOf(text: string): Samples {
  const lines = text.matchAll(/^millrace_runs_(\w+)\{job_name="sync"(?:,\w+="(.+)")?\} (.+)$/gm)
  return Object.fromEntries(
    Array.from(lines, ([, name, label, value]) => [label ? `${name} ${label}` : name, Number(value)]),
  )
}

async function scrape(platform: DrivenPlatform): Promise<Samples> {
  const request = new Request(`${publicUrl}/metrics`, { headers: { authorization: `Bearer ${rootKey}` } })
  return samplesOf(await (await platform.time.finish(platform.fetch(request))).text())
}

const totals = (succeeded: number, failed: number, cancelled: number): Samples => ({
  'total succeeded': succeeded,
  'total failed': failed,
  'total cancelled': cancelled,
})

describeInTurns(ways, 'in %s', ([, way], it) => {
  it('counts every ending once from zero, also of runs that are retried or removed before a scrape', async () => {
    let isFixed = false
    const crash = (): void => platform.running.forEach((process) => process.kill())
    const { platform, runs } = await startEventApp(start, { ...way, cronMs: minuteMs }, (app) => {
      const options = { maxAttempts: 1, retainFinishedMs: 5 * minuteMs, startWithinMs: minuteMs }
      app.job('sync', { ...options, onFailure() {} }, async ({ data }) => {
        if (data === 'fails' && !isFixed) throw giveUp('no')
        if (data === 'crashes')
          await pause(100)
            .then(crash)
            .then(() => pause(hourMs))
        if (data === 'slow') await pause(3_000)
      })
    })
    const before = await scrape(platform)
    expect(before).toMatchObject({ ...totals(0, 0, 0), backlog: 0, 'wait_seconds_bucket +Inf': 0 })

    const queue = platform.store.queue('sync')
    await queue.send({ data: 'crashes', maxAttempts: 1, leaseMs: 5_000 })
    await platform.advance(4 * minuteMs)
    expect(await runs()).toMatchObject([{ state: 'failed', error: expect.stringContaining('ran out') }])
    const failing = await queue.send({ data: 'fails' })
    await queue.send({ data: 'slow' })
    await queue.cancel([(await queue.send({ data: 'cancelled', delayMs: hourMs })).id])
    await platform.advance(20_000)
    isFixed = true
    await platform.call('POST', `/v1/jobs/sync/runs/${failing.id}/retry`, {})
    await platform.advance(2_000)
    await queue.configure({ paused: true })
    await queue.send({ data: 'late' })
    await platform.advance(7 * minuteMs)
    await platform.cron()
    expect(await runs()).toEqual([])

    const after = await scrape(platform)
    expect(after).toMatchObject({
      ...totals(2, 2, 2),
      ...{ 'duration_seconds_bucket 2.5': 1, 'duration_seconds_bucket 5': 2, duration_seconds_count: 2 },
      ...{ 'wait_seconds_bucket 10': 1, 'wait_seconds_bucket 30': 2, wait_seconds_count: 2 },
    })
    expect(after.duration_seconds_sum).toBeCloseTo(3, 0)
    expect(await scrape(platform)).toEqual(after)
  })

  it('counts a run as failed that passes its deadline after failed attempts', async () => {
    const { platform, runs } = await startEventApp(start, way, (app) => {
      app.job('sync', { finishWithinMs: minuteMs, maxAttempts: 100 }, async ({ data, step }) => {
        if (data === 'throws') throw new Error('a bug')
        await step.sleep('nap', hourMs)
      })
    })
    await scrape(platform)
    await platform.store.queue('sync').sendMany([{ data: 'throws', maxAttempts: 100 }, { data: 'sleeps' }])
    await platform.advance(2 * minuteMs)
    expect(await runs()).toMatchObject([{ state: 'cancelled' }, { state: 'cancelled' }])
    expect(await scrape(platform)).toMatchObject(totals(0, 1, 1))
  })

  it('has what is due in the backlog, and takes the age of a run that has slept from the end of its sleep', async () => {
    const { platform } = await startEventApp(start, way, (app) => {
      app.job('sync', {}, ({ step }) => step.sleep('nap', 5 * minuteMs))
    })
    const queue = platform.store.queue('sync')
    await queue.sendMany([
      { data: 1, key: 'a' },
      { data: 2, delayMs: hourMs },
    ])
    await platform.advance(minuteMs)
    expect(await scrape(platform)).toMatchObject({ backlog: 0, backlog_age_seconds: 0 })
    await queue.configure({ paused: true })
    await platform.advance(5 * minuteMs)
    await queue.sendMany([{ data: 3, key: 'a' }, { data: 4 }])
    const { backlog, backlog_age_seconds: age } = await scrape(platform)
    expect([backlog, Math.round(age! / 10)]).toEqual([3, 6])
  })
})

describe('the totals', () => {
  const declare = (name: string): string => `
    insert into millrace.queues (name, is_job) values ('${name}', true);
    insert into millrace.jobs (queue_id, deployment_id, declaration) values (millrace.ensure_queue('${name}'), 1, '{}');`
  const succeed = (count: number, ago: string): string => `
    insert into millrace.runs (id, queue_id, state, sent_at, started_at, ended_at)
      select nextval('millrace.messages_id_seq'), q.id, 'succeeded', at - interval '1.1 s', at - interval '1 s', at
      from millrace.queues q, generate_series(1, ${count}), (select now() - interval '${ago}' as at) a where q.name = 'sync';`
  const read = async (db: Db): Promise<Samples> => samplesOf(runMetricsText(await measureJobs(db)))

  /** The job `sync` is declared after the first scrape. */
  async function open(): Promise<Db> {
    const database = await createMigratedDatabase()
    const db = createNodePostgresDb({ url: database.url })
    onTestFinished(() => db.close().then(database.drop))
    await db.drizzle.execute(declare('other'))
    await measureJobs(db)
    await db.drizzle.execute(declare('sync'))
    return db
  }

  it('show a new job at zero first, and count a cancellation when its transaction commits, without waiting for it', async () => {
    const db = await open()
    const queue = createMillrace({ db }).queue('sync')
    const [one, two, three] = await queue.sendMany([{ data: 1 }, { data: 2 }, { data: 3 }])
    await queue.cancel([one!.id])
    expect(await read(db)).toMatchObject(totals(0, 0, 0))
    await db.transaction(async ({ drizzle: tx }) => {
      await queue.cancel([two!.id], { tx })
      await queue.cancel([three!.id])
      expect(await read(db)).toMatchObject(totals(0, 0, 2))
    })
    expect(await read(db)).toMatchObject(totals(0, 0, 3))
  })

  it('count nothing twice in scrapes that overlap, and retention waits for them', async () => {
    const db = await open()
    await read(db)
    await db.drizzle.execute(succeed(5, '1 hour'))
    await db.transaction(async (tx) => {
      expect(await read({ ...db, ...tx })).toMatchObject(totals(5, 0, 0))
      expect(await read(db)).toMatchObject(totals(0, 0, 0))
      await db.drizzle.execute('update millrace.queues set retain_finished_ms = 1')
      expect(await sweepQueues(db)).toMatchObject({ removed: 0 })
    })
    await db.drizzle.execute(succeed(1, '0 s'))
    expect(await sweepQueues(db)).toMatchObject({ removed: 5 })
    // a bucket includes its upper limit
    expect(await read(db)).toMatchObject({
      ...totals(5, 0, 0),
      ...{ 'wait_seconds_bucket 0.05': 0, 'wait_seconds_bucket 0.1': 5, wait_seconds_sum: 0.5 },
    })
  })

  it('D4: catch up over several scrapes, and then read only what is new', async () => {
    const db = await open()
    await read(db)
    await db.drizzle.execute(succeed(50_010, '1 hour'))
    expect(await read(db)).toMatchObject(totals(50_000, 0, 0))
    await db.drizzle.execute(succeed(1, '1 minute'))
    expect(await read(db)).toMatchObject(totals(50_011, 0, 0))
    const { buffers, entries } = await cheapestReadsOf(db, measureJobs)
    expect(Math.max(buffers, entries)).toBeLessThan(100)
  })

  it('D4: read only the front of a large backlog', async () => {
    const db = await open()
    await db.drizzle.execute(`
      insert into millrace.messages (queue_id, state, priority, attempts, max_attempts, lease_ms, backoff_base_ms,
          backoff_max_ms, backoff_factor, data, sent_at)
        select q.id, 'ready', 0, 0, 1, 1000, 1000, 1000, 2, '1', now() from millrace.queues q, generate_series(1, 12000)
        where q.name = 'sync'`)
    expect(await read(db)).toMatchObject({ backlog: 10_000 })
    expect((await readsOf(db, measureJobs)).entries).toBeLessThan(10_100)
  })
})

it('the dashboard shows every metric of jobs, and the guide names no others', () => {
  const namesIn = (text: string): Set<string> =>
    new Set(text.match(/millrace_runs\w*/g)!.map((name) => name.replace(/_bucket$/, '')))
  const pages = ['docs/operate/monitoring.md', 'docs/reference/monitoring.md']
  for (const files of [['docs/public/grafana-dashboard.json'], pages])
    expect(namesIn(files.map((file) => readFileSync(file, 'utf8')).join(''))).toEqual(
      namesIn(runMetricsText({ bucketsMs: [], jobs: [] })),
    )
})
