// `POST /v1/jobs/:job/runs` beside `job.send`.
import { sql } from 'drizzle-orm'
import { expect, it } from 'vitest'
import { z } from 'zod'
import type { App } from '../../../src/app/entries/node-app.ts'
import type { Job } from '../../../src/app/jobs/job-types.ts'
import { newRunBody, type NewRun } from '../../../src/base/api/job.ts'
import { dedupeModes } from '../../../src/base/api/message.ts'
import { createClient, type Client } from '../../../src/client/client.ts'
import { runQuery } from '../../../src/postgres/db/run.ts'
import { call, rootKey, useApps } from '../../app/support/apps.ts'
import { checkedClient } from './support/checked-client.ts'

const apps = useApps()
const hour = 3_600_000
const traceparent = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01'

/** A request has no transaction, and its trace is a header. */
type Options = Omit<NonNullable<Parameters<Job['send']>[1]>, 'tx' | 'traceparent'>

/** For each option of `send`, a use that it accepts and one that it refuses. A new option doesn't compile until it is here. */
const cases: Record<keyof Options, [good: Options, bad: Options]> = {
  key: [{ key: 'k' }, { key: '' }],
  tenant: [{ tenant: 'acme', headers: { 'millrace-tenant': 'other' } }, { tenant: '' }],
  headers: [{ headers: { origin: 'shop', 'millrace-failed-run': '1' } }, { headers: { '': 'x' } }],
  priority: [{ priority: -2 }, { priority: 40_000 }],
  delayMs: [{ delayMs: 2 * hour }, { delayMs: -1 }],
  at: [{ at: new Date(Date.now() + 5 * hour) }, { at: new Date(), delayMs: 1 }],
  maxAttempts: [{ maxAttempts: 2 }, { maxAttempts: 0 }],
  leaseMs: [{ leaseMs: 1234 }, { leaseMs: 0 }],
  backoff: [{ backoff: { factor: 1.5 } }, { backoff: { factor: 0.5 } }],
  dedupeKey: [{ dedupeKey: 'd' }, { dedupeKey: 'millrace.schedule:x' }],
  dedupeWindowMs: [{ dedupeKey: 'd', dedupeWindowMs: 3 * hour }, { dedupeWindowMs: 1 }],
  dedupeMode: [{ dedupeKey: 'd', dedupeMode: 'untilDone' }, { dedupeMode: 'replace' }],
  maxDelayMs: [
    { dedupeKey: 'd', dedupeMode: 'debounce', delayMs: 9 * hour, maxDelayMs: 4 * hour },
    { dedupeKey: 'd', maxDelayMs: 1 },
  ],
}

const clientOf = (app: App, key = rootKey): Client =>
  createClient({
    url: 'http://app.test/millrace',
    key,
    fetch: (url, init) => app.fetch(new Request(url, init)),
  })

type Start = (options: Options) => Promise<number>

/** Three equal jobs, whose runs start through `send`, the app's API, and a server without the app's code. */
async function threeWays(name: string, extra: object = {}): Promise<{ app: App; ways: Start[] }> {
  const app = apps.create({ name })
  const settings = { priority: 3, leaseMs: 9000, backoff: { baseMs: 77 }, startWithinMs: 20 * hour, ...extra }
  const [job] = [0, 1, 2].map((way) => app.job(`${name}-${way}`, settings, () => {}))
  await call(app, '/v1/jobs')
  const over =
    (client: Client, way: number): Start =>
    ({ at, ...options }) =>
      client.job(`${name}-${way}`).start({ data: 1, ...options, at: at?.toISOString(), unchecked: true })
  const send: Start = async (options) => (await job!.send(1, options)).id
  return { app, ways: [send, over(clientOf(app), 1), over(checkedClient(app.store.db), 2)] }
}

/** All that is stored of a run and its dedupe key, without ids, and with times in hours from now. */
async function storedOf(app: App, id: number): Promise<unknown> {
  const [row] = await runQuery<{ stored: string }>(
    app.store.db,
    sql`select jsonb_build_array(to_jsonb(m) - 'id' - 'queue_id' - 'stamp', to_jsonb(d) - 'message_id' - 'queue_id')::text as stored
      from millrace.messages m left join millrace.dedupe_keys d on d.message_id = m.id where m.id = ${id}::bigint`,
  )
  return JSON.parse(row!.stored, (_, value: unknown) =>
    /^\d{4}-\d\d-\d\dT/.test(String(value))
      ? Math.abs(Math.round((Date.parse(String(value)) - Date.now()) / hour))
      : value,
  )
}

it('the body has a field for each option of send', () => {
  const fields: (keyof NewRun)[] = ['data', 'unchecked', ...(Object.keys(cases) as (keyof Options)[])]
  expect(Object.keys(newRunBody.properties!).toSorted()).toEqual(fields.toSorted())
})

it.each(Object.entries(cases))('%s is stored and refused as by send', async (name, [good, bad]) => {
  const { app, ways } = await threeWays(name, { maxAttempts: 7 })
  const outcomes = []
  for (const start of ways) {
    const usual = await storedOf(app, await start({ key: null, tenant: null }))
    const stored = await storedOf(app, await start(good))
    expect(stored).not.toEqual(usual)
    const { code, details } = await start(bad).catch((error) => error)
    expect(code).toBe('INVALID_INPUT')
    outcomes.push({ usual, stored, field: details.field })
  }
  expect(outcomes).toEqual([outcomes[0], outcomes[0], outcomes[0]])
})

it.each(dedupeModes)('a second run in the mode %s has the same effect as with send', async (dedupeMode) => {
  const { ways } = await threeWays(dedupeMode)
  const options = { dedupeKey: 'd', dedupeMode, delayMs: hour }
  for (const start of ways)
    expect((await start(options)) === (await start(options))).toBe(!/replace|debounce/.test(dedupeMode))
})

it('R23: no server gives a job with atMostOnce a second attempt', async () => {
  const { ways } = await threeWays('once', { atMostOnce: true })
  for (const start of ways)
    await expect(start({ maxAttempts: 2 })).rejects.toMatchObject({ details: { field: 'maxAttempts' } })
})

it('answers as send does, keeps the trace, and needs no data for a job without input', async () => {
  const app = apps.create({ name: 'plain' })
  const job = app.job('plain', { input: z.undefined() }, ({ tenant }) => tenant)
  await app.start()
  const post = async (): Promise<{ id: number }> => {
    const headers = { authorization: `Bearer ${rootKey}`, 'content-type': 'application/json', traceparent }
    const init = { method: 'POST', headers, body: '{"dedupeKey":"d","tenant":"acme","delayMs":3600000}' }
    return (await app.fetch(new Request('http://app.test/millrace/v1/jobs/plain/runs', init))).json()
  }
  const [first, second] = [await post(), await post()]
  expect([first, second]).toEqual([false, true].map((duplicate) => ({ id: first.id, duplicate })))
  expect(JSON.stringify(await storedOf(app, first.id))).toContain(traceparent)
  expect(await job.result(await clientOf(app).job('plain').start({ tenant: 'acme', delayMs: 1 }))).toBe(
    'acme',
  )
})

it("a tenant's key starts no run, whichever tenant it names", async () => {
  const app = apps.create({ name: 'bound' })
  const job = app.job('bound', {}, () => {})
  const { key } = await clientOf(app).keys.create({
    name: 'k',
    scopes: ['publish'],
    tenant: 'acme',
    streams: ['orders'],
  })
  for (const run of [
    {},
    { tenant: 'acme' },
    { tenant: 'other' },
    { headers: { 'millrace-tenant': 'other' } },
  ])
    await expect(clientOf(app, key).job('bound').start(run)).rejects.toMatchObject({ code: 'NOT_FOUND' })
  expect((await job.list()).runs).toEqual([])
})
