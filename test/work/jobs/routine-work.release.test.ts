import { describe, expect, it } from 'vitest'
import type { DrivenPlatform } from '../../runtime/edge/support/driven-platform.ts'
import { usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { extent } from '../../support/extent.ts'
import { ways } from './support/event-app.ts'

const start = usePlatform()
const customers = extent(5_000, 20_000)
const yearly = { cron: '0 0 1 1 *' }

/** Adds schedules as `job.schedule` stores them. They are due in `inMs`. */
function addSchedules(platform: DrivenPlatform, job: string, count: number, inMs: number): Promise<unknown> {
  return platform.sql(
    `insert into millrace.schedules (name, target_kind, target, every_ms, catch_up, data, tenant, is_of_job, next_at)
      select $1 || ':' || n, 'queue', $1, 86400000, 'last', 'null', 't' || n, true, $3 from generate_series(1, $2) n`,
    [job, count, new Date(platform.time.clock.date().getTime() + inMs)],
  )
}

function addEvents(
  platform: DrivenPlatform,
  stream: string,
  count: number,
  tenant?: string,
): Promise<unknown> {
  return platform.sql(
    `insert into millrace.events (stream_id, "offset", tenant, type, data, published_at)
      select (select millrace.ensure_stream($1)), nextval('millrace.event_offset'), $3, 'a', '1', '2000-01-01'
      from generate_series(1, $2)`,
    [stream, count, tenant ?? null],
  )
}

describe.each(ways)('in %s', (_, options) => {
  /** Gives the news that a write in SQL doesn't. */
  async function wake(platform: DrivenPlatform): Promise<void> {
    await platform.store.schedules.put('wake', {
      ...yearly,
      target: { kind: 'queue', name: 'none' },
      data: 1,
    })
  }

  it("D4, N6: many schedules that are due at once hold up no other job's cron or schedules", async () => {
    const startedAt = new Map<string, number>()
    const platform = await start({
      ...options,
      app(app) {
        for (const [name, timing] of Object.entries({ sync: {}, report: yearly, digest: {}, later: {} }))
          app.job(name, timing, () => void startedAt.set(name, startedAt.get(name) ?? platform.now))
      },
    })
    await (options.forwarders === undefined ? platform.cron() : platform.advance(5_000))
    const dueAt = platform.now + 5_000
    // schedules with the same due time are found in the order of their rows
    await addSchedules(platform, 'sync', customers, 5_000)
    await addSchedules(platform, 'digest', 1, 5_000)
    await addSchedules(platform, 'later', 1, 5_300)
    await platform.sql(`update millrace.schedules set next_at = (select next_at from millrace.schedules where name = 'sync:1')
      where name = 'report'`)
    await wake(platform)
    await platform.time.until(() => startedAt.size === 4 || platform.now > dueAt + 2_000, 10_000)
    expect([...startedAt.keys()].toSorted()).toEqual(['digest', 'later', 'report', 'sync'])
    const [{ left }] = await platform.sql(
      'select count(*)::integer as left from millrace.schedules where last_at is null',
    )
    expect(left).toBeGreaterThan(customers / 2)
  })

  it('J8, N6: schedules that are skipped make way for the next ones at once', async () => {
    const platform = await start({
      ...options,
      app: (app) => void app.job('sync', { overlap: 'skip' }, () => {}),
    })
    await (options.forwarders === undefined ? platform.cron() : platform.advance(5_000))
    await addSchedules(platform, 'sync', 220, 5_000)
    await platform.store.queue('sync').sendMany(
      Array.from({ length: 220 }, (__, n) => ({
        ...{ data: null, delayMs: 3_600_000 },
        ...{ dedupeKey: `sync:${n + 1}`, dedupeMode: 'untilDone' as const },
      })),
    )
    await platform.sql(`update millrace.dedupe_keys set key = 'millrace.schedule:' || key`)
    await wake(platform)
    await platform.advance(7_000)
    expect(
      await platform.sql(`select from millrace.schedules where target = 'sync' and last_at is null`),
    ).toHaveLength(0)
    expect(await platform.sql('select from millrace.messages')).toHaveLength(220)
  })

  it("D4, N6: a job's backlog of events holds up no other job", async () => {
    const started = new Set<string>()
    const platform = await start({
      ...options,
      app(app) {
        for (const name of ['many', 'few'])
          app.job(name, { on: { stream: name } }, () => void started.add(name))
      },
    })
    await (options.forwarders === undefined ? platform.cron() : platform.advance(5_000))
    await addEvents(platform, 'many', customers)
    await platform.store.stream('many').publish({ type: 'a', data: 1 })
    await platform.time.until(() => started.has('many'), 2_000)
    await platform.store.stream('few').publish({ type: 'a', data: 1 })
    await platform.time.until(() => started.has('few'), 2_000)
    expect([...started]).toEqual(['many', 'few'])
  })

  it('D4: a backlog of one kind of clean-up holds up no other kind, stream or erasure', async () => {
    // housekeeping also begins after a minute
    const cron = options.forwarders === undefined && { cronMs: 60_000 }
    const platform = await start({ ...options, ...cron, app: (app) => void app.job('sync', {}, () => {}) })
    for (const [name, count] of Object.entries({ large: 8_000, small: 1 })) {
      await addEvents(platform, name, count)
      await addEvents(platform, 'kept', count, name)
      await platform.sql('select millrace.begin_tenant_erasure($1)', [name])
    }
    await platform.sql(`update millrace.streams set retain_count = 0 where name in ('large', 'small');
      insert into millrace.successes (webhook_id, id, at, count, entries)
        select 'large', n, '2000-01-01', 1, '[]' from generate_series(1, 8000) n;
      insert into millrace.delivery_counts values ('2000-01-01', 1, 1)`)
    const left = async (): Promise<string[]> => {
      const rows = await platform.sql<{ name: string }>(`select 'counts' as name from millrace.delivery_counts
        union select 'successes' from millrace.successes
        union select coalesce('tenant ' || e.tenant, 'stream ' || s.name)
          from millrace.events e join millrace.streams s on s.id = e.stream_id order by 1`)
      return rows.map(({ name }) => name)
    }
    await platform.advance(60_000)
    for (let step = 0; step < 100 && (await left()).some((name) => /small|counts/.test(name)); step++)
      await platform.advance(40)
    expect(await left()).toEqual(['stream large', 'successes', 'tenant large'])
    await platform.advance(5_000)
    expect(await left()).toEqual([])
  })
})
