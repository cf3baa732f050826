import { randomBytes } from 'node:crypto'
import { eq } from 'drizzle-orm'
import { drizzle } from 'drizzle-orm/node-postgres'
import { bigint, getViewConfig, pgTable, type PgColumn } from 'drizzle-orm/pg-core'
import pg from 'pg'
import { describe, expect, expectTypeOf, it, onTestFinished } from 'vitest'
import { defineApp } from '../../../src/app/entries/node-app.ts'
import { listJobRuns } from '../../../src/app/jobs/list-runs.ts'
import type { RunFilter, RunPage } from '../../../src/base/api/job.ts'
import { runStates, type RunQuery, type RunState } from '../../../src/base/api/run.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { createMillrace } from '../../../src/millrace.ts'
import { jobRuns } from '../../../src/postgres/schema/job-runs.ts'
import { createDeployment } from '../../../src/work/jobs/deployment.ts'
import { routeEvents } from '../../../src/work/jobs/route-events.ts'
import { begin, ofTenant } from '../cancel/support/jobs.ts'
import { checkedClient } from '../../server/http/support/checked-client.ts'
import { broken, day, useJobs, type ManualJob } from '../steps/support/manual-job.ts'
import { createRuntimeRole } from '../../support/runtime-role.ts'

const { define, open } = useJobs()

function rowsOf(job: string): Promise<(typeof jobRuns.$inferSelect)[]> {
  return open().db.drizzle.select().from(jobRuns).where(eq(jobRuns.job, job)).orderBy(jobRuns.id)
}

/** A job with runs in every state, each with and without labels. Their ids are in order. */
async function inEveryState(): Promise<{ job: ManualJob; ids: number[] }> {
  const job = await define(
    async ({ message: { type }, step, progress }) => {
      if (type === 'reports') await progress({ done: 1 })
      if (type === 'sleeps') await step.sleep('rest', day)
      if (type === 'waits') await step.waitFor('go')
      if (type === 'step fails') await step.run('try', broken, { backoff: { baseMs: day } })
      return type === 'fails' ? broken() : '42'
    },
    { onFailure() {} },
  )
  const ids: number[] = []
  async function send(message: Parameters<ManualJob['send']>[0]): Promise<number[]> {
    const labels = { key: `key-${ids.length}`, dedupeKey: `dedupe-${ids.length}`, ...ofTenant('acme') }
    const sent = [
      await job.send({ data: [1], ...message }),
      await job.send({ data: [1], ...labels, ...message }),
    ]
    ids.push(...sent)
    return sent
  }
  for (const type of ['succeeds', 'reports', 'sleeps', 'waits', 'step fails', 'fails']) await send({ type })
  await send({ type: 'fails', maxAttempts: 1 })
  const retried = await send({ type: 'fails', maxAttempts: 1 })
  await job.work()
  await send({ key: 'shared' })
  await job.claim()
  for (const id of retried) await job.retry(id)
  for (const id of await send({})) await job.cancel(id)
  await send({ delayMs: day })
  await send({})
  return { job, ids }
}

describe('the view job_runs', () => {
  it('has the columns of its Drizzle definition, in their order', async () => {
    const { rows } = await open().pool.query(`select attname as name, format_type(atttypid, atttypmod) as type
      from pg_attribute where attrelid = 'millrace.job_runs'::regclass order by attnum`)
    const columns = Object.values(getViewConfig(jobRuns).selectedFields) as PgColumn[]
    expect(rows).toEqual(columns.map((column) => ({ name: column.name, type: column.getSQLType() })))
  })

  it('shows each run once and as `get` does, in every state, but no run of onFailure', async () => {
    const { job, ids } = await inEveryState()
    const rows = await rowsOf(job.name)
    expect(rows.map(({ id }) => id)).toEqual(ids)
    expect(new Set(rows.map(({ state }) => state))).toEqual(new Set(runStates))
    for (const [at, row] of rows.entries()) {
      const { state, error, progress, result = null, tenant, sentAt, endedAt } = (await job.get(row.id))!
      expect(row).toMatchObject({
        state,
        error,
        progress,
        result,
        tenant,
        createdAt: sentAt,
        endedAt,
        data: [1],
      })
      expect(row.dedupeKey).toBe(at % 2 === 0 ? null : `dedupe-${at - 1}`)
      if (row.key !== 'shared') expect(row.key).toBe(at % 2 === 0 ? null : `key-${at - 1}`)
    }
    expect(rows[0]).toMatchObject({ result: '42', attempt: 1, startedAt: expect.any(Date) })
    expect(rows.at(-1)).toMatchObject({ attempt: 0, startedAt: null })
  })

  it('says when a run is due, unless it waits for something other than a time or a worker', async () => {
    const child = await define(() => null)
    const job = await define(async ({ message: { type }, step }) => {
      if (type === 'sleeps') await step.sleep('rest', day)
      if (type === 'waits') await step.waitFor('go')
      if (type === 'waits for a day') await step.waitFor('go', { timeoutMs: day })
      if (type === 'calls') await step.call('child', child, null)
      if (type === 'fails') broken()
    })
    const ids: Record<string, number> = {}
    for (const type of ['succeeds', 'sleeps', 'waits', 'waits for a day', 'calls', 'fails'])
      ids[type] = await job.send({ type, backoff: { baseMs: day, maxMs: day } })
    ids.signalled = await job.send({ type: 'waits' })
    await job.work()
    ids.running = await job.send({ key: 'shared' })
    ids.behind = await job.send({ key: 'shared' })
    await job.claim()
    await job.signal(ids.signalled, 'go')
    ids.delayed = await job.send({ delayMs: day })
    ids.ready = await job.send()
    ids.overdue = await job.send({ delayMs: day })
    await open().pool.query('update millrace.messages set due_at = now() where id = $1', [ids.overdue])

    const where = async (condition: string): Promise<string[]> => {
      const { rows } = await open().pool.query<{ id: number }>(
        `select id::integer from millrace.job_runs where job = $1 and ${condition}`,
        [job.name],
      )
      return Object.keys(ids).filter((name) => rows.some(({ id }) => id === ids[name]))
    }
    expect(await where('due_at <= now()')).toEqual(['signalled', 'ready', 'overdue'])
    expect(await where(`due_at > now() + interval '1 hour'`)).toEqual([
      'sleeps',
      'waits for a day',
      'fails',
      'delayed',
    ])
    expect(await where('due_at is null')).toEqual(['succeeds', 'waits', 'calls', 'running', 'behind'])
  })

  it("J3: shows an event's data that its run shares, also when the event is gone", async () => {
    const { db, pool } = open()
    const jobs = [{ name: 'shares', on: [{ stream: 'large' }], handler() {} }]
    await (
      await createDeployment({ name: 'app', jobs, streams: [], ports: createSystemPorts(), env: {} })
    ).sync(db)
    const store = createMillrace({ db })
    const sent = ['x'.repeat(600), 'y'.repeat(600), 'Stored with its event: 5 bytes']
    for (const data of sent) {
      await store.stream('large').publish({ type: 'made', data })
      await routeEvents(db)
    }
    expect((await pool.query('select from millrace.run_events where data is null')).rowCount).toBeGreaterThan(
      0,
    )
    async function expectAll(state: RunState): Promise<void> {
      expect(await rowsOf('shares')).toMatchObject(sent.map((data) => ({ data, state })))
      const { runs } = await checkedClient(db).runs({ job: 'shares', contains: 'yyy' })
      expect(runs).toMatchObject([{ dataPreview: `"${'y'.repeat(199)}` }])
    }
    await expectAll('queued')
    const { messages } = await store.queue('shares').claim({ limit: 10 })
    await expectAll('running')
    await store.queue('shares').ack(messages)
    await expectAll('succeeded')
    await pool.query(`select millrace.trim_stream('large', 1000000, 100)`)
    await expectAll('succeeded')
  })

  it("joins an app's rows in Drizzle, also those without a run", async () => {
    const videos = pgTable('videos', { runId: bigint('run_id', { mode: 'number' }) })
    const { id } = await (await define(() => 1)).start()
    const client = await begin(open())
    await client.query(
      `set local search_path = public; create table videos as select unnest(array[${id}::bigint, null]) as run_id`,
    )
    const rows = await drizzle({ client })
      .select()
      .from(videos)
      .leftJoin(jobRuns, eq(jobRuns.id, videos.runId))
      .orderBy(videos.runId)
    expectTypeOf(rows[0]!.job_runs?.state).toEqualTypeOf<RunState | undefined>()
    expect(rows).toMatchObject([{ job_runs: { id, state: 'succeeded' } }, { job_runs: null }])
  })

  it('lets a role with the documented grants read runs, and nothing else', async () => {
    const reader = await createRuntimeRole((role) => [
      'revoke execute on all functions in schema millrace from public',
      `grant usage on schema millrace to ${role}`,
      `grant select on millrace.job_runs to ${role}`,
      `select millrace.send_message('plain', '"secret"'), millrace.send_message('job', '7')`,
      `update millrace.queues set is_job = true where name = 'job'`,
    ])
    const client = new pg.Client(reader.url)
    onTestFinished(() => client.end().then(reader.drop))
    await client.connect()
    // it would fail for the message of the plain queue, and quote it
    const { rows } = await client.query('select * from millrace.job_runs where data::text::integer = 7')
    expect(rows).toMatchObject([{ job: 'job', data: 7 }])
    for (const table of ['runs', 'messages', 'events', 'steps', 'queues'])
      await expect(client.query(`select from millrace.${table}`)).rejects.toThrow('permission denied')
    await expect(client.query('delete from millrace.job_runs')).rejects.toThrow('cannot delete from view')
  })
})

describe('job.list', () => {
  type List = (query: RunQuery) => Promise<{ runs: { id: number }[]; next: string | null }>

  async function idsOf(list: List, query: RunQuery): Promise<number[]> {
    const { runs, next } = await list(query)
    return [
      ...runs.map(({ id }) => id),
      ...(next === null ? [] : await idsOf(list, { ...query, after: next })),
    ]
  }

  function bothOf({ db, name }: ManualJob): List[] {
    return [(query) => listJobRuns(db, name, query), checkedClient(db).job(name).list]
  }

  it('pages through the rows of the view that match, the newest first, also over HTTP', async () => {
    const { job } = await inEveryState()
    const rows = (await rowsOf(job.name)).toReversed()
    const labels = [
      {},
      { tenant: 'acme' },
      { key: 'shared' },
      { key: 'key-0', tenant: 'acme' },
      { key: 'dedupe-0' },
    ]
    for (const query of [undefined, ...runStates].flatMap((state) =>
      labels.map((one) => ({ ...one, state })),
    )) {
      const matching = rows.filter((row) =>
        Object.entries(query).every(([name, value]) => value === undefined || row[name as 'key'] === value),
      )
      const ids = matching.map(({ id }) => id)
      for (const list of bothOf(job)) {
        const found = await idsOf(list, { ...query, limit: 3 })
        // these are ordered by their end
        const isByEnd = Object.keys(query).length === 1 && query.state !== undefined && matching[0]!.endedAt
        expect(isByEnd ? found.toSorted((a, b) => b - a) : found, JSON.stringify(query)).toEqual(ids)
      }
    }
    const [run] = (await listJobRuns(job.db, job.name, { key: 'key-2' })).runs
    expect(run).toEqual({ ...(await job.get(run!.id)), key: 'key-2', dedupeKey: 'dedupe-2' })
  })

  it('lists the runs of an ending by when they ended', async () => {
    const job = await define(() => null)
    const ids = [await job.send(), await job.send(), await job.send()]
    for (const at of [1, 2, 0]) await job.cancel(ids[at]!)
    expect(await idsOf(bothOf(job)[0]!, { state: 'cancelled', limit: 1 })).toEqual([ids[0], ids[2], ids[1]])
  })

  it('neither skips nor repeats a run that ends between two pages', async () => {
    const job = await define(() => null)
    const ids = [await job.send(), await job.send(), await job.send()]
    const { next } = await listJobRuns(job.db, job.name, { limit: 1 })
    await job.work()
    expect(await idsOf(bothOf(job)[0]!, { after: next! })).toEqual([ids[1], ids[0]])
  })

  it('ends a page early if its results are large', async () => {
    const job = await define(() => 'x'.repeat(1_000_000))
    const ids: number[] = []
    while (ids.length < 5) ids.unshift((await job.start()).id)
    expect((await listJobRuns(job.db, job.name)).runs).toHaveLength(4)
    expect(await idsOf(bothOf(job)[0]!, {})).toEqual(ids)
  })

  it('continues a list over HTTP with its own `next`, in `cursor` and in `after`', async () => {
    const { job } = await inEveryState()
    const { runs } = checkedClient(job.db)
    const filters = [
      {},
      { state: 'queued' },
      { state: 'failed' },
      { tenant: 'acme' },
      { key: 'shared' },
      { contains: '1' },
    ]
    for (const filter of filters)
      for (const start of [{}, { after: '0' }]) {
        const page = (more: object): Promise<RunPage> =>
          runs({ job: job.name, ...filter, ...more } as RunFilter)
        const all = (await page({ ...start, limit: 100 })).runs.map(({ id }) => id)
        for (const name of ['cursor', 'after']) {
          const list: List = ({ after }) => page({ limit: 3, ...(after ? { [name]: after } : start) })
          expect(await idsOf(list, {}), JSON.stringify([filter, start, name])).toEqual(all)
        }
      }
  })

  it('finds a text in the input, in either case and however it was escaped', async () => {
    const job = await define(() => null)
    const inputs = {
      'doc-1': ['{"id":"DOC-1"}', '["doc\\u002D1","\\u0000",1e999999]'],
      MÜLLER: ['"Müller"', '"m\\u00fcller"', '"M\\u00DCLLER"'],
      'a/"b\\': ['"a/\\"b\\\\"', '"a\\/\\u0022b\\\\"'],
      '😀': ['"😀"', '"\\ud83d\\ude00"'],
      '"n":7': ['{"n":7}', '{"n": 7}'],
      '"m": "x"': ['{"m":"x"}', '{"m": "x"}'],
      '(.*)%_[': ['"(.*)%_["'],
      ['ü'.repeat(256)]: [`"${'Ü'.repeat(256)}"`],
      '.*x': [],
    }
    const sent = new Map<string, number[]>()
    for (const [contains, texts] of Object.entries(inputs)) {
      sent.set(contains, [])
      for (const text of texts) {
        const id = await job.send()
        await open().pool.query('update millrace.messages set data = $1 where id = $2', [text, id])
        sent.get(contains)!.unshift(id)
      }
      // so that some have ended
      if (contains === 'doc-1') await job.cancel(sent.get(contains)![1]!)
    }
    const { runs } = checkedClient(job.db)
    const ofAllJobs: List = ({ after, ...query }) => runs({ ...query, cursor: after })
    for (const [contains, ids] of sent)
      for (const list of [...bothOf(job), ofAllJobs])
        expect(await idsOf(list, { contains, limit: 1 }), contains).toEqual(ids)
  })

  it('shows the start of inputs, until a page has read 4 MiB of them', async () => {
    const job = await define(() => null)
    const text = randomBytes(450_000).toString('hex')
    for (let n = 0; n < 5; n++) await job.send({ data: text })
    await job.send({ data: '😀'.repeat(300) })
    const { runs } = await checkedClient(job.db).runs({ job: job.name })
    expect(runs.map(({ dataPreview }) => dataPreview)).toEqual([
      `"${'😀'.repeat(199)}`,
      ...Array<string>(4).fill(`"${text.slice(0, 199)}`),
      '',
    ])
  })

  it('ends a page of `contains` early if the inputs are large, although they are compressed', async () => {
    const job = await define(() => null)
    const ids: number[] = []
    while (ids.length < 20)
      ids.unshift(await job.send({ data: `${'x'.repeat(250_000)}-${ids.length % 19}-` }))
    expect(await listJobRuns(job.db, job.name, { contains: '-1-' })).toEqual({
      runs: [],
      next: expect.any(String),
    })
    expect(await idsOf(bothOf(job)[0]!, { contains: '-0-' })).toEqual([ids[0], ids[19]])
  })

  it('refuses what is misspelled, null or out of range, instead of listing more', async () => {
    const job = await define(() => null)
    const queries = [
      ...[
        { tenantId: 'acme' },
        { dedupeKey: 'k' },
        { cursor: '0.1' },
        { tenant: null },
        { tenant: '' },
        { key: '' },
        { contains: '' },
        { contains: 'x'.repeat(257) },
      ],
      ...[{ state: 'done' }, { limit: 0 }, { limit: 101 }, { after: null }, { after: 'x' }],
    ]
    for (const list of bothOf(job))
      for (const query of queries)
        await expect(list(query as RunQuery), JSON.stringify(query)).rejects.toMatchObject({
          code: 'INVALID_INPUT',
          message: expect.stringContaining(Object.keys(query)[0]!),
        })
    const declared = defineApp().job(job.name, {}, () => {})
    await expect(declared.list({}, { tenant: 'acme' } as object)).rejects.toThrow('no effect')
  })
})
