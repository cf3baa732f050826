import { expect, it } from 'vitest'
import { z } from 'zod'
import { defineApp } from '../../../src/app/entries/node-app.ts'
import { silentLog } from '../../../src/base/ports/system-ports.ts'
import { call } from '../../app/support/apps.ts'
import { openTestApp } from '../../app/support/open-test-app.ts'
import { usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { createRandom } from '../../support/random.ts'
import { extent } from '../../support/extent.ts'
import { codeOf, deploy } from './support/code.ts'

const start = usePlatform()
const [minuteMs, hourMs] = [60_000, 3_600_000]
const hourly = { cron: '0 * * * *' }

it('J9: each customer has a schedule, which changes, ends, and is erased with the customer', async () => {
  const app = defineApp()
  const ran: string[] = []
  const input = z.object({ bank: z.string().transform((bank) => `<${bank}>`) })
  const sync = app.job('sync', { input }, ({ data, tenant }) => void ran.push(`${tenant} ${data.bank}`))
  const other = app.job('sync:a', {}, () => {})
  const test = await openTestApp(app, { now: new Date('2030-01-01T00:10Z') })
  const nextHour = async () => (await test.advance(hourMs), ran.splice(0).toSorted())
  // the second and the third only differ in characters that the name of a schedule can't have
  const tenants = ['acme', 'auth0|1', 'auth0/1']
  for (const tenant of tenants) await sync.schedule(tenant, { ...hourly, data: { bank: 'old' }, tenant })
  const refused = app.store.transaction(async (tx) => {
    await sync.schedule('never', { ...hourly, data: { bank: 'never' } }, { tx })
    await sync.unschedule('acme', { tx })
    throw new Error('rolled back')
  })
  await expect(refused).rejects.toThrow('rolled back')
  expect(await nextHour()).toEqual(['acme <old>', 'auth0/1 <old>', 'auth0|1 <old>'])

  expect(await sync.schedule('acme', { ...hourly, data: { bank: 'new' } })).toMatchObject({
    name: 'sync:acme',
    tenant: 'acme',
    nextAt: new Date('2030-01-01T02:00Z'),
  })
  expect([await sync.unschedule('auth0|1'), await sync.unschedule('auth0|1')]).toEqual([true, false])
  await app.store.schedules.runNow('sync:acme')
  expect(await nextHour()).toEqual(['acme <new>', 'acme <new>', 'auth0/1 <old>'])

  await app.store.tenants.erase('acme')
  expect(await nextHour()).toEqual(['auth0/1 <old>'])
  const listed = await (await call(app, '/v1/schedules', undefined, test.key)).json()
  expect(listed).toMatchObject({ schedules: [{ tenant: 'auth0/1' }] })

  const data = { bank: 'any' }
  await sync.schedule('a:daily', { ...hourly, data, tenant: 'one' })
  expect(await other.unschedule('daily')).toBe(false)
  for (const [attempt, message] of [
    [() => sync.schedule('a:daily', { ...hourly, data, tenant: null }), /another tenant or target/],
    [() => sync.schedule('bad', { ...hourly, data: { bank: 1 } }), /job "sync": data at .*bank/],
    [() => sync.schedule('bad', { cron: 'often', data }), /cron/],
    [() => sync.schedule('bad', { ...hourly, data, tenantId: 'one' }), /tenantId/],
    [() => sync.schedule('bad', { ...hourly, data, tenant: '' }), /tenant must not be empty/],
    [() => sync.schedule(undefined, { ...hourly, data }), /name must be a string/],
    [() => sync.schedule('bad', hourly.cron), /schedule must be an object/],
  ])
    await expect(attempt()).rejects.toThrow(message)
  const toStream = { ...hourly, target: { kind: 'stream', name: 'ticks' }, type: 'tick', data, tenant: 'one' }
  await expect(app.store.schedules.put('ticks', toStream)).rejects.toThrow(/tenant can only be used/)
})

it('J8, J9: no name that somebody picks takes the schedule of a job, or its turn', async () => {
  const app = defineApp()
  const ran: string[] = []
  const note = (job: string) => (run: { data: unknown }) => void ran.push(`${job} ${run.data}`)
  const short = app.job('a', {}, note('a'))
  const long = app.job('a:b', { ...hourly, overlap: 'skip' }, note('a:b'))
  const test = await openTestApp(app, { now: new Date('2030-01-01T00:10Z') })
  const nextHour = async () => (await test.advance(hourMs), ran.splice(0).toSorted())
  await short.schedule('b', { ...hourly, data: 'b' })
  await short.schedule('b:c', { ...hourly, data: 'b:c' })
  await long.schedule('c', { ...hourly, data: 'old' })
  expect(await nextHour()).toEqual(['a b', 'a b:c', 'a:b null', 'a:b old'])

  const put = (name: string, queue: string) =>
    app.store.schedules.put(name, { ...hourly, data: 'put', target: { kind: 'queue', name: queue } })
  for (const name of ['a:b', 'a:b:c'])
    await expect(put(name, 'other')).rejects.toMatchObject({ code: 'CONFLICT' })
  await expect(long.send(null, { dedupeKey: 'millrace.schedule:a:b' })).rejects.toThrow('is reserved')
  // the job has no cron, so this name is free
  for (const queue of ['a', 'other']) await put('a', queue)

  // a schedule keeps its name after the usual one has become free
  expect([await short.unschedule('b'), await short.unschedule('b:c')]).toEqual([true, true])
  await long.schedule('c', { ...hourly, data: 'new' })
  expect(await nextHour()).toEqual(['a:b new', 'a:b null'])
})

it("J8: a sender can't hold up a cron with the header of its schedule", async () => {
  const started = []
  const platform = await start({
    queue: {},
    app: (app) =>
      void app.job('report', { ...hourly, overlap: 'skip' }, ({ data }) => void started.push(data)),
  })
  await platform.cron()
  const headers = { 'millrace-schedule': 'report' }
  await platform.store.queue('report').send({ data: 'forged', headers, delayMs: 9 * hourMs })
  await platform.advance(1.5 * hourMs)
  expect(started).toEqual([null])
})

it('J8: a cron is skipped while its run sleeps or is retried, and not after it has failed', async () => {
  const app = defineApp()
  const started: string[] = []
  const skipped: unknown[] = []
  const options = {
    ...hourly,
    overlap: 'skip',
    maxAttempts: 2,
    backoff: { baseMs: 3 * hourMs, maxMs: 3 * hourMs },
  }
  const report = app.job('report', options, async ({ data, step }) => {
    await step.run('note', () => void started.push(data ?? test.now().toISOString().slice(11, 13)))
    if (data === null && started.length === 1) await step.sleep('long', 150 * minuteMs)
    if (started.at(-1) === '04') throw new Error('broken')
  })
  const log = { ...silentLog, warn: (facts, text) => /skipped/.test(text) && skipped.push(facts.schedule) }
  const test = await openTestApp(app, { now: new Date('2030-01-01T00:10Z'), log })
  await test.advance(hourMs)
  await report.send('by hand')
  await test.advance(4 * hourMs)
  expect([started, skipped]).toEqual([
    ['01', 'by hand', '04'],
    ['report', 'report', 'report'],
  ])
  await test.advance(4 * hourMs)
  expect(started.at(-1)).toBe('09')
})

it.each([
  [{ ...hourly, overlap: true }, /overlap must be "skip"/],
  [{ on: { stream: 'orders' }, overlap: 'skip' }, /overlap is for crons and schedules/],
])('refuses the options %j', (options, message) => {
  expect(() => defineApp().job('job', options, () => {})).toThrow(message)
})

it('J9: the schedules of a job rest while it is removed, and catch up when it is back', async () => {
  const platform = await start({ queue: {} })
  const app = defineApp({ db: platform.quietStore.db, log: silentLog, env: {} })
  await app.job('sync', {}, () => {}).schedule('acme', { everyMs: minuteMs, data: 1 })
  const waiting = async () => (await platform.sql('select from millrace.messages')).length
  platform.code = codeOf({ sync: {} }, deploy('1'))
  await platform.cron()
  platform.code = codeOf({ other: {} }, deploy('2'))
  await platform.cron()
  await platform.advance(10 * minuteMs)
  expect(await waiting()).toBe(0)
  const back = codeOf({ sync: {} }, deploy('3'))
  platform.code = back
  await platform.cron()
  await platform.time.until(() => back.done.length >= 3, 3 * minuteMs)
})

const ways = [
  ['started apps', { forwarders: 2 }],
  ['drains', { queue: {} }],
]

it.each(extent(ways.slice(1), ways))(
  'J8, J9: random schedules in %s that are killed never overlap, and end with their tenants',
  async (way, options) => {
    const random = createRandom(way)
    const tenants = ['a', 'b', 'c', 'd']
    const plans = tenants.map((tenant) => ({ tenant, everyMs: random.whole(20, 40) * 1000 }))
    const seen = []
    const platform = await start({
      ...options,
      app(app) {
        const sync = app.job(
          'sync',
          { overlap: 'skip', leaseMs: 3000 },
          async ({ id, data, tenant, step }) => {
            seen.push({ id, tenant, data })
            await step.sleep('work', (id % 3) * 25_000)
          },
        )
        app.job('sign-up', { leaseMs: 3000 }, async ({ data }) => {
          await sync.schedule(data.tenant, { ...data, data: data.tenant })
        })
      },
    })
    await platform.store.queue('sign-up').sendMany(plans.map((data) => ({ data })))
    for (let round = 0; round < 8; round++) {
      await platform.advance(random.whole(10_000, 30_000))
      const open = await platform.sql('select tenant from millrace.messages where tenant <> all ($1)', [['']])
      expect(new Set(open.map(({ tenant }) => tenant)).size).toBe(open.length)
      if (platform.running.length > 0) random.pick(platform.running).kill()
    }
    await platform.advance(2 * minuteMs)
    expect(seen.filter(({ tenant, data }) => tenant !== data)).toEqual([])
    for (const tenant of tenants)
      expect(new Set(seen.filter((run) => run.tenant === tenant).map(({ id }) => id)).size).toBeGreaterThan(2)

    for (const tenant of tenants) await platform.time.finish(platform.store.tenants.erase(tenant))
    await platform.advance(5 * minuteMs)
    const before = [seen.length, platform.statements.length]
    await platform.advance(5 * minuteMs)
    expect([seen.length, platform.statements.length]).toEqual(before)
  },
)
