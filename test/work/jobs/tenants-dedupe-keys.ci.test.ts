// Each tenant has its own dedupe keys, idempotency keys and names of schedules.
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { z } from 'zod'
import { runtimeOf } from '../../../src/app/lifecycle/runtime.ts'
import { createClient } from '../../../src/client/client.ts'
import { reviewDedupeKeys } from '../../../src/postgres/db/migrate/review/dedupe-keys.ts'
import { call, rootKey, useApps } from '../../app/support/apps.ts'
import { uniqueName } from '../steps/support/app-hosts.ts'

const apps = useApps()
/** A new session would have to plan each function again. */
let pool: pg.Pool
beforeAll(() => void (pool = new pg.Pool({ connectionString: apps.url() })))
afterAll(() => pool.end())
const dedupeKey = 'january'
const conflict = { code: 'CONFLICT', message: expect.stringContaining('several tenants') }

async function query(text: string, values: unknown[] = []) {
  return (await pool.query(text, values)).rows
}

async function inTransaction<T>(work: (tx: pg.PoolClient) => Promise<T>): Promise<T> {
  const client = await pool.connect()
  try {
    await client.query('begin')
    const result = await work(client)
    await client.query('commit')
    return result
  } catch (error) {
    await client.query('rollback')
    throw error
  } finally {
    client.release()
  }
}

async function setUp(dedupeMode: 'window' | 'debounce' = 'window') {
  const app = apps.create()
  const name = uniqueName()
  const ran: unknown[] = []
  const stream = app.stream(name)
  const job = app.job(name, { input: z.unknown(), maxAttempts: 1 }, ({ tenant, data }) => {
    if (data === 'fail') throw new Error('failed')
    ran.push(tenant)
    return `rows of ${tenant}`
  })
  const onEvents = app.job(
    `${name}-events`,
    { on: stream.on('made'), runOptions: () => ({ dedupeKey, dedupeMode }) },
    ({ tenant }) => void ran.push(tenant),
  )
  const drain = () => runtimeOf(app).drainAll(600_000)
  await drain()
  const ofQueue = 'queue_id = (select id from millrace.queues where name = $1)'
  const storedKeys = async () =>
    (await query(`select key from millrace.dedupe_keys where ${ofQueue}`, [name])).map(({ key }) => key)
  /** Leaves the job's keys as an upgrade from 0.9.0 does. */
  async function storeWithoutTenants() {
    await query(`update millrace.dedupe_keys set key = split_part(key, chr(10), 1) where ${ofQueue}`, [name])
    await query(`update millrace.queues set shared_keys_until = now() + '1 day' where name = $1`, [name])
  }
  return { app, name, stream, job, onEvents, ran, drain, storedKeys, storeWithoutTenants }
}

type Parts = Awaited<ReturnType<typeof setUp>>

const sends: Record<string, (parts: Parts, tenant: string | null) => Promise<unknown>> = {
  send: ({ job }, tenant) => job.send(1, { tenant, dedupeKey }),
  replace: ({ job }, tenant) => job.send(1, { tenant, dedupeKey, dedupeMode: 'replace' }),
  debounce: ({ job }, tenant) => job.send(1, { tenant, dedupeKey, dedupeMode: 'debounce', maxDelayMs: 1 }),
  sendMany: ({ job }, tenant) => job.sendMany([1, 2].map((data) => ({ data, tenant, dedupeKey }))),
  'send with tx': ({ job }, tenant) => inTransaction((tx) => job.send(1, { tenant, dedupeKey, tx })),
  HTTP: ({ app, name }, tenant) => call(app, `/v1/jobs/${name}/runs`, { data: 1, tenant, dedupeKey }),
  SQL: ({ name }, tenant) =>
    query(`select millrace.send_message($1, '1'::text, tenant => $2, dedupe_key => $3)`, [
      name,
      tenant,
      dedupeKey,
    ]),
  runOptions: ({ stream }, tenant) => stream.publish({ type: 'made', data: 1, tenant }),
}

describe('Q15: a dedupe key', () => {
  it.each(Object.entries(sends))('gives each tenant one run, with %s', async (_, send) => {
    const parts = await setUp()
    for (const tenant of ['acme', 'globex', null, 'acme', 'globex', null]) await send(parts, tenant)
    await parts.drain()
    expect(parts.ran.toSorted()).toEqual(['acme', 'globex', null])
  })

  it('is apart for tenants in one call, whatever their names and keys', async () => {
    const { job } = await setUp()
    const pairs = [
      ['a', 'b/c'],
      ['a/b', 'c'],
      ['c', 'a/b'],
      [null, 'b/c'],
      ['b', 'b/c'],
      ['a', 'b/c'],
    ]
    const sent = await job.sendMany(pairs.map(([tenant, key]) => ({ data: 1, tenant, dedupeKey: key })))
    expect(sent.map(({ duplicate }) => duplicate)).toEqual([false, false, false, false, false, true])
    await expect(job.send(1, { dedupeKey: 'b/c\na' })).rejects.toThrow(/control characters/)
  })

  it("doesn't wait for another tenant's open transaction", async () => {
    const { job } = await setUp()
    await inTransaction(async (tx) => {
      await job.send(1, { tenant: 'acme', dedupeKey, tx })
      expect(await job.send(1, { tenant: 'globex', dedupeKey })).toMatchObject({ duplicate: false })
    })
  })

  it('goes back to a retried run, although another tenant has used it since', async () => {
    const { job, drain } = await setUp()
    const own = { tenant: 'acme', dedupeKey, dedupeMode: 'untilDone' } as const
    const { id } = await job.send('fail', own)
    await drain()
    await query('delete from millrace.dedupe_keys where message_id = $1', [id])
    await job.send(1, { ...own, tenant: 'globex' })
    expect(await job.retry({ dedupeKey, tenant: 'acme' })).toBe(true)
    expect(await job.send(1, own)).toEqual({ id, duplicate: true })
  })

  it("only closes the same tenant's failed caller (R25)", async () => {
    const app = apps.create()
    const name = uniqueName()
    const child = app.job(`${name}-child`, { maxAttempts: 1 }, () => Promise.reject(new Error('failed')))
    const job = app.job(name, {}, ({ step }) => step.call('child', child, null))
    const options = { dedupeKey, dedupeMode: 'untilDone', tenant: 'acme' } as const
    const { id } = await job.send(null, options)
    await runtimeOf(app).drainAll(600_000)
    const closedBy = async () => (await query('select millrace.closed_by($1) as reason', [id]))[0].reason
    const other = await job.send(null, { ...options, tenant: 'globex' })
    await query('select millrace.keep_closed($1)', [[other.id]])
    expect(await closedBy()).toBe(null)
    await job.send(null, options)
    expect(await closedBy()).toBe('dedupeKey')
  })

  it.each([false, true])('is erased with its tenant; stored without it: %s', async (isOld) => {
    const { app, job, drain, storedKeys, storeWithoutTenants } = await setUp()
    const [tenant, other] = [uniqueName(), uniqueName()]
    const { id } = await job.send(1, { tenant, dedupeKey: 'removed' })
    await drain()
    await job.send(1, { tenant, dedupeKey })
    if (isOld) await storeWithoutTenants()
    await query('select millrace.remove_runs($1)', [[id]])
    await job.send(1, { tenant: other, dedupeKey })
    await app.store.tenants.erase(tenant)
    expect(await storedKeys()).toEqual([`${dedupeKey}\n${other}`])
  })
})

describe('Q15: a dedupe key that was stored without its tenant', () => {
  it.each(['send', 'replace', 'send with tx'])('only holds for that tenant, with %s', async (way) => {
    for (const tenants of [
      ['acme', 'globex', null],
      [null, 'globex', 'acme'],
      ['globex', 'acme', null],
    ]) {
      const parts = await setUp()
      await sends[way]!(parts, 'acme')
      await parts.storeWithoutTenants()
      for (const tenant of tenants) await sends[way]!(parts, tenant)
      await parts.drain()
      expect(parts.ran.toSorted()).toEqual(['acme', 'globex', null])
    }
  })

  it('is named by the review of the upgrade', async () => {
    const [mixed, plain] = [await setUp(), await setUp()]
    await mixed.job.send(1, { tenant: 'acme', dedupeKey })
    await plain.job.send(1, { dedupeKey })
    const lines = (await reviewDedupeKeys({ connection: { query }, schema: 'millrace' })).join('\n')
    expect(lines).toContain(`"${mixed.name}"`)
    expect(lines).not.toContain(`"${plain.name}"`)
  })

  it('is named by the review after its run was removed, in a list of limited length', async () => {
    const { job, name, drain } = await setUp()
    const { id } = await job.send(1, { tenant: 'acme', dedupeKey })
    await drain()
    await query('select millrace.remove_runs($1)', [[id]])
    await query(`select millrace.send_message('zz' || n, '1'::text, tenant => 'acme', dedupe_key => 'k')
      from generate_series(1, 60) n`)
    const lines = await reviewDedupeKeys({ connection: { query }, schema: 'millrace' })
    await query(`delete from millrace.dedupe_keys where split_part(key, chr(10), 1) = 'k'`)
    expect(lines.join('\n')).toContain(`"${name}"`)
    expect(lines.slice(50)).toEqual([expect.stringMatching(/\d+ more jobs and queues/)])
  })

  it('holds after its run was removed', async () => {
    const { job, drain, storeWithoutTenants } = await setUp()
    const { id } = await job.send(1, { tenant: 'acme', dedupeKey })
    await drain()
    await storeWithoutTenants()
    await query('select millrace.remove_runs($1)', [[id]])
    expect(await job.send(1, { tenant: 'globex', dedupeKey })).toMatchObject({ duplicate: false })
    expect(await job.send(1, { tenant: 'acme', dedupeKey })).toEqual({ id, duplicate: true })
  })

  it('holds for as long as its run is unfinished', async () => {
    const { job, name, storeWithoutTenants } = await setUp()
    const options = { tenant: 'acme', dedupeKey, delayMs: 3_600_000 }
    const { id } = await job.send(1, options)
    await storeWithoutTenants()
    expect(await job.get({ dedupeKey, tenant: 'acme' })).toMatchObject({ id })
    await query('update millrace.dedupe_keys set expires_at = now() where message_id = $1', [id])
    await query('select millrace.sweep_queues(100, i.environment) from millrace.installation i')
    await query('update millrace.queues set shared_keys_until = now() where name = $1', [name])
    expect(await job.send(1, options)).toEqual({ id, duplicate: true })
  })
})

describe('Q15: a look-up by dedupe key', () => {
  const callsOf = ({ job }: Parts) => ({
    get: job.get,
    result: job.result,
    cancel: job.cancel,
    retry: job.retry,
    token: job.token,
    readOutput: job.readOutput,
    signal: (run: never) => job.signal(run, 'go', 1),
  })

  it("finds the tenant's own run, and needs no tenant while only one has the key", async () => {
    const { job, drain } = await setUp()
    const { id } = await job.send(1, { tenant: 'acme', dedupeKey })
    expect(await job.get({ dedupeKey })).toMatchObject({ id })
    expect(await job.get({ dedupeKey, tenant: 'globex' })).toBe(undefined)
    await expect(job.result({ dedupeKey, tenant: 'globex' })).rejects.toMatchObject({ code: 'NOT_FOUND' })
    for (const tenant of ['globex', 'initech']) await job.send(1, { tenant, dedupeKey })
    await job.send(1, { tenant: 'acme', dedupeKey: 'february' })
    expect(await job.cancel({ dedupeKey, tenant: 'initech' })).toBe(true)
    await drain()
    await query('delete from millrace.dedupe_keys where message_id = $1', [id])
    const addresses = [{ dedupeKey, tenant: 'acme' }, { dedupeKey }, { dedupeKey, tenant: 'globex' }]
    expect(await Promise.allSettled(addresses.map((address) => job.result(address)))).toMatchObject([
      { value: 'rows of acme' },
      { reason: conflict },
      { value: 'rows of globex' },
    ])
  })

  it.each(['globex', null])('is refused without a tenant if acme and %s have the key', async (other) => {
    const parts = await setUp()
    for (const tenant of ['acme', other]) await parts.job.send(1, { tenant, dedupeKey })
    for (const make of Object.values(callsOf(parts)))
      await expect(make({ dedupeKey })).rejects.toMatchObject(conflict)
    await parts.drain()
    expect(parts.ran).toHaveLength(2)
  })

  it('is refused if its tenant is null, undefined, empty or misspelled', async () => {
    const parts = await setUp()
    await parts.job.send(1, { tenant: 'acme', dedupeKey })
    for (const make of Object.values(callsOf(parts)))
      for (const given of [{ tenant: null }, { tenant: undefined }, { tenant: '' }, { tenantId: 'globex' }])
        await expect(make({ dedupeKey, ...given })).rejects.toMatchObject({ code: 'INVALID_INPUT' })
    await expect(parts.job.get({ dedupeKey }, { tenant: 'globex' })).rejects.toThrow(/tenant/)
    await expect(parts.job.cancel({ dedupeKey }, { tenant: 'globex' })).rejects.toThrow(/tenant/)
  })

  it('does the same over HTTP', async () => {
    const { app, job, name } = await setUp()
    const fetch = (url: string, init: RequestInit) => app.fetch(new Request(url, init))
    const remote = createClient({ url: 'http://app.test/millrace', key: rootKey, fetch }).job(name)
    const { id } = await job.send(1, { tenant: 'acme', dedupeKey })
    await job.send(1, { tenant: 'globex', dedupeKey })
    expect(await remote.get({ dedupeKey, tenant: 'acme' })).toMatchObject({ id })
    expect(await remote.get({ dedupeKey }, { tenant: 'acme' })).toMatchObject({ id })
    await expect(remote.cancel({ dedupeKey })).rejects.toMatchObject(conflict)
    for (const tenant of [null, undefined, ''])
      await expect(remote.get({ dedupeKey, tenant })).rejects.toMatchObject({ code: 'INVALID_INPUT' })
    await expect(remote.get({ dedupeKey, tenant: 'acme' }, { tenant: 'globex' })).rejects.toThrow(/differs/)
  })

  it.each(['window', 'debounce'] as const)(
    "finds the run of each tenant's new event (R26): %s",
    async (mode) => {
      const { stream, onEvents, ran, drain } = await setUp(mode)
      const tenants = ['acme', 'globex', 'initech']
      for (const tenant of tenants.slice(0, 2)) await stream.publish({ type: 'made', data: 1, tenant })
      await expect(onEvents.get({ dedupeKey })).rejects.toMatchObject(conflict)
      await stream.publish({ type: 'made', data: 1, tenant: 'initech' })
      const found = []
      for (const tenant of tenants) found.push(await onEvents.get({ dedupeKey, tenant }))
      expect(found).toMatchObject(tenants.map((tenant) => ({ tenant })))
      await drain()
      expect(ran.toSorted()).toEqual(tenants)
      for (const { id, tenant } of found)
        expect(await onEvents.get({ dedupeKey, tenant })).toMatchObject({ id, state: 'succeeded' })
    },
  )
})

describe('an idempotency key', () => {
  const ways = {
    publish: ({ stream }: Parts, tenant: string | null, idempotencyKey: string, data = 1) =>
      stream.publish({ type: 'paid', data, tenant }, { idempotencyKey }),
    publish_on_commit: ({ name }: Parts, tenant: string | null, key: string, data = 1) =>
      query(`select millrace.publish_on_commit($1, 'paid', $2::text, tenant => $3, idempotency_key => $4)`, [
        name,
        data,
        tenant,
        key,
      ]),
  }

  it.each(Object.entries(ways))('gives each tenant one event, with %s', async (_, publish) => {
    const parts = await setUp()
    for (const tenant of ['acme', 'globex', null, 'acme', 'globex', null]) await publish(parts, tenant, 'one')
    for (const forged of ['acme\none', '\tacme\none']) await publish(parts, null, forged)
    await expect(publish(parts, 'acme', 'one', 2)).rejects.toThrow(/other content/)
    const { events } = await parts.stream.read()
    expect(events.map(({ tenant }) => tenant)).toEqual(['acme', 'globex', null, null, null])
  })

  it('that was stored without its tenant holds for that tenant', async () => {
    const parts = await setUp()
    const tenant = uniqueName()
    await ways.publish(parts, tenant, 'one')
    await query(`update millrace.publish_keys set key = 'one' where tenant = $1`, [tenant])
    await query(`update millrace.streams set shared_keys_until = now() + '1 day' where name = $1`, [
      parts.name,
    ])
    for (const publisher of ['globex', tenant]) await ways.publish(parts, publisher, 'one')
    expect((await parts.stream.read()).events).toMatchObject([{ tenant }, { tenant: 'globex' }])
  })
})

describe("J9: a schedule's name", () => {
  const yearly = { cron: '0 0 1 1 *', data: 1 }

  it("is each tenant's own", async () => {
    const { app, job } = await setUp()
    const tenants = ['acme', 'globex', 'initech']
    const put = (tenant: string) => job.schedule('report', { ...yearly, data: tenant, tenant })
    const names = (await Promise.all(tenants.map(put))).map(({ name }) => name)
    onTestFinished(
      async () => void (await Promise.all(names.map((name) => app.store.schedules.delete(name)))),
    )
    expect(new Set(names).size).toBe(3)
    await expect(job.schedule('report', yearly)).rejects.toMatchObject(conflict)
    await expect(job.unschedule('report')).rejects.toMatchObject(conflict)
    expect(await job.unschedule('report', { tenant: 'umbrella' })).toBe(false)
    for (const [at, tenant] of tenants.entries()) {
      expect(await put(tenant)).toMatchObject({ name: names[at], tenant })
      if (at < 2) expect(await job.unschedule('report', { tenant })).toBe(true)
    }
    expect(await job.schedule('report', yearly)).toMatchObject({ name: names[2], tenant: 'initech' })
    expect(await job.unschedule('report')).toBe(true)
  })

  it.each(['schedule', 'unschedule'])(
    'stands for one schedule again after a rollback and %s',
    async (call) => {
      const { app, job, name } = await setUp()
      const tenant = 'globex'
      const usual = await job.schedule('report', { ...yearly, tenant: 'acme' })
      await job.schedule('report', { ...yearly, tenant })
      await job.unschedule('report', { tenant: 'acme' })
      // as 0.9.0 does, which only knows this name
      await app.store.schedules.put(usual.name, { ...yearly, tenant, target: { kind: 'queue', name } })
      if (call === 'schedule') await job.schedule('report', { ...yearly, cron: '0 0 2 1 *', tenant })
      else expect(await job.unschedule('report', { tenant })).toBe(true)
      expect(await query('delete from millrace.schedules where target = $1 returning cron', [name])).toEqual(
        call === 'schedule' ? [{ cron: '0 0 2 1 *' }] : [],
      )
    },
  )

  it("is never taken from a tenant by a call whose tenant is missing or another's", async () => {
    const { app, job, name } = await setUp()
    const stored = await job.schedule('report', { ...yearly, tenant: 'acme' })
    const target = { kind: 'queue', name } as const
    for (const tenant of [null, undefined]) {
      await expect(job.schedule('report', { ...yearly, tenant })).rejects.toThrow(/another tenant/)
      await expect(job.unschedule('report', { tenant })).rejects.toMatchObject({ code: 'INVALID_INPUT' })
    }
    for (const tenant of [null, 'globex'])
      await expect(app.store.schedules.put(stored.name, { ...yearly, target, tenant })).rejects.toThrow(
        /another tenant/,
      )
    expect(await app.store.schedules.put(stored.name, { ...yearly, target })).toMatchObject({
      tenant: 'acme',
    })
  })
})
