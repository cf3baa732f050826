import { expect, it } from 'vitest'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { declaredJobs, stuck } from '../../../src/admin/findings/state-findings.ts'
import { readStalls } from '../../../src/admin/health/stalls.ts'
import { defineSource } from '../../../src/webhooks/inbound/definition.ts'
import { checkJob, type JobDeclaration } from '../../../src/work/jobs/declarations.ts'
import { createDeployment } from '../../../src/work/jobs/deployment.ts'
import { listDeployments } from '../../../src/work/jobs/stored-deployments.ts'
import { run } from '../../cli/support/run.ts'
import { publicUrl, type Code, type DrivenPlatform } from '../../runtime/edge/support/driven-platform.ts'
import { dataOf, usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { codeOf, deploy, onOrders, type NotingCode } from './support/code.ts'

const start = usePlatform()
const hourMs = 3_600_000
const yearly = { cron: '0 0 29 2 *' }

/** Each code gets one cron run, and the last one stays. */
async function runEach(platform: DrivenPlatform, ...codes: Code[]): Promise<void> {
  for (const code of codes) {
    platform.code = code
    await platform.cron()
  }
}

/** The schedules that will fire. */
async function crons(platform: DrivenPlatform): Promise<string[]> {
  const rows = await platform.sql<{ name: string }>(
    'select name from millrace.schedules where next_at is not null order by 1',
  )
  return rows.map(({ name }) => name)
}

function command(platform: DrivenPlatform, ...words: string[]): ReturnType<typeof run> {
  return run(['deployments', ...words], { env: { DATABASE_URL: platform.databaseUrl } })
}

function runsOf(job: string, ...codes: NotingCode[]): number[] {
  return dataOf(codes.flatMap(({ done }) => done).filter((run) => run.job === job)).toSorted((a, b) => a - b)
}

it('J1, J2: two deployments run side by side, and then one is rolled back', async () => {
  const platform = await start({ queue: {} })
  const { store } = platform
  const older = codeOf(
    { both: { on: onOrders, concurrency: 2 }, dropped: { on: onOrders, ...yearly } },
    deploy('1'),
  )
  const newer = codeOf(
    { both: { on: onOrders, concurrency: 5 }, added: { on: onOrders, ...yearly } },
    deploy('2'),
  )
  await runEach(platform, older, newer)
  platform.code = (process) => (platform.processes.length % 2 === 0 ? older : newer)(process)
  for (const data of [1, 2, 3]) {
    await platform.publish([{ data }])
    await store.queue('dropped').send({ data: 10 + data })
    await platform.time.until(() => older.done.length + newer.done.length === 3 * data)
  }
  expect([await crons(platform), (await store.queue('both').stats())!.concurrency]).toEqual([['added'], 5])

  platform.code = older
  await platform.advance(2_000)
  await platform.publish([{ data: 4 }])
  await platform.advance(1_000)
  const [, id] = /millrace deployments use (\d+)/.exec(platform.logs.map(({ message }) => message).join())!
  expect((await command(platform, 'use', id!)).out).toContain(`deployment ${id} is current`)
  await platform.publish([{ data: 5 }])
  await platform.advance(130_000)
  expect(runsOf('both', older, newer)).toEqual([1, 2, 3, 4, 5])
  expect(runsOf('dropped', older)).toEqual([1, 2, 3, 4, 5, 11, 12, 13])
  expect((await readStalls(store.db)).oldest).toMatchObject([
    { name: 'added', isJob: true, advice: expect.stringContaining('Nobody handles') },
  ])
  expect(await declaredJobs(store.db)).toMatchObject([
    { text: '2 jobs declared; nobody handles added any more' },
  ])
  expect(await stuck(store.db)).toMatchObject([
    { level: 'warn', text: expect.stringContaining('job added has 1 run but no code') },
  ])

  await runEach(platform, newer)
  expect(
    newer.done.filter(({ job }) => job === 'added').map(({ data, message }) => [data, message.attempt]),
  ).toEqual([1, 2, 3, 4].map((data) => [data, 1]))
  expect([await crons(platform), (await store.queue('both').stats())!.concurrency]).toEqual([['dropped'], 2])
})

it('J2: a drain passes on the only wake for a job that it does not know, less and less often', async () => {
  const platform = await start({ queue: {} })
  const [older, newer] = [codeOf({ both: {} }), codeOf({ both: {}, added: {} })]
  await runEach(platform, older)
  platform.code = (process) => (process.name.startsWith('write') ? newer : older)(process)
  await platform.store.queue('added').send({ data: 1, delayMs: 10_000 })
  await platform.advance(70_000)
  expect(platform.processes.length).toBeLessThan(20)
  platform.code = newer
  await platform.time.until(() => newer.done.length === 1, 35_000)
})

it('J2: without a queue, it calls the public address once', async () => {
  const platform = await start({ env: { MILLRACE_PUBLIC_URL: publicUrl } })
  const older = codeOf({ both: {} })
  await runEach(platform, older, codeOf({ both: {}, added: { on: onOrders } }))
  platform.code = older
  await platform.publish([{ data: 1 }])
  await platform.advance(60_000)
  expect(platform.processes.slice(2).map(({ name }) => name)).toEqual(['write 2', 'request 3'])
})

it("J2: another app's timer does not stand in for one's own, but that of the latest deploy does", async () => {
  const platform = await start({ queue: {} })
  const shop = (id: string): Code => codeOf({ late: {} }, { name: 'shop', ...deploy(id) })
  await runEach(platform, shop('1'))
  await platform.quietStore.queue('soon').send({ data: 1, delayMs: 60_000 })
  await platform.quietStore.queue('late').send({ data: 1, delayMs: 120_000 })
  await runEach(platform, codeOf({ soon: {} }, { name: 'mail' }), shop('2'))
  platform.code = shop('1')
  await platform.publish([{ data: 1 }])
  await platform.advance(2_000)
  await runEach(platform, shop('2'))
  expect(platform.queue.waiting()).toHaveLength(2)
})

it('J3: a new job starts with the first event of its deployment, or with a stream that came with it', async () => {
  const platform = await start({ queue: {} })
  const streams = [{ name: 'orders' }]
  const older = codeOf({ both: { on: onOrders } }, { streams })
  await platform.sql(`select millrace.publish_event('orders', 'made', '1')`)
  await platform.advance(hourMs)
  await runEach(platform, older)
  const newer = codeOf({ both: { on: onOrders }, added: { on: onOrders } }, { streams })
  platform.code = newer
  platform.queue.copies = () => [1_000]
  await platform.publish([{ data: 2 }])
  await platform.advance(2_000)
  expect([runsOf('both', older, newer), runsOf('added', newer)]).toEqual([[1, 2], [2]])
})

it.each([
  ['a source', {}, [defineSource('orders', { provider: 'stripe' })]],
  ['a job under its old name', { on: onOrders }, []],
])('J3: a new job does not get the past of a young stream that %s has used', async (_, old, sources) => {
  const platform = await start()
  await runEach(platform, codeOf({ old }, { name: 'shop', sources }))
  await platform.publish([{ data: 1 }])
  await platform.advance(hourMs)
  const newer = codeOf({ renamed: { on: onOrders } }, { name: 'shop', sources })
  await runEach(platform, newer)
  await platform.publish([{ data: 2 }])
  await platform.advance(2_000)
  expect(runsOf('renamed', newer)).toEqual([2])
})

it.each([
  [2, [0, 1]],
  [25, []],
])('a job that comes back after %s hours catches up on %j', async (hours, runs) => {
  const platform = await start()
  const jobs = { both: {}, job: { on: onOrders, cron: '@hourly' } }
  await runEach(platform, codeOf(jobs, deploy('1')), codeOf({ both: {} }, deploy('2')))
  await platform.publish([{ data: 1 }])
  await platform.advance(hours * hourMs + 1_000)
  const reverted = codeOf(jobs, deploy('3'))
  await runEach(platform, reverted)
  expect(reverted.done.map(({ data }) => data || 0).sort()).toEqual(runs)
  expect(await crons(platform)).toEqual(['job'])
})

it('J1: in development, what was loaded last applies', async () => {
  const platform = await start()
  const first = codeOf({ job: yearly }, { isDevelopment: true })
  await runEach(platform, first, codeOf({ job: {} }, { isDevelopment: true }))
  expect(await crons(platform)).toEqual([])
  await runEach(platform, first)
  expect(await crons(platform)).toEqual(['job'])
})

it.each(['', 'v'])(
  'J1: with the id "%s", an older process only takes over once the newer one is gone',
  async (id) => {
    const platform = await start({ forwarders: 0 })
    platform.serve(codeOf({ job: yearly }, deploy(id)))
    await platform.advance(1_000)
    const newer = platform.serve(codeOf({ job: {} }, deploy(id + id)))
    await platform.advance(hourMs / 2)
    expect(platform.logs.filter(({ message }) => message.startsWith('Applied'))).toHaveLength(2)
    newer.kill()
    await platform.advance(hourMs / 2)
    expect(await crons(platform)).toEqual(['job'])
  },
)

it('J1: a process that is replaced a second time takes over after ten minutes', async () => {
  const platform = await start({ forwarders: 0 })
  platform.serve(codeOf({ job: yearly }, deploy('1')))
  await platform.advance(1_000)
  const faulty = platform.serve(codeOf({ job: {} }, deploy('2')))
  await platform.advance(1_000)
  faulty.kill()
  await platform.advance(1_000)
  const [first] = await platform.sql<{ id: string }>('select min(id)::text as id from millrace.deployments')
  expect(await command(platform, 'use', first!.id)).toMatchObject({ code: 0 })
  await platform.sql(`select pg_notify('millrace.wake', 't')`)
  await platform.advance(1_000)
  platform.code = codeOf({ job: {}, added: {} }, deploy('3'))
  await platform.cron()
  await platform.advance(1_000)
  expect(await crons(platform)).toEqual([])
  await platform.advance(hourMs / 5)
  expect(await crons(platform)).toEqual(['job'])
})

it.each([
  ['', 600_000],
  ['v', 30_000],
])('J1: with the id "%s", older code takes over when it has got the crons for %i ms', async (id, ms) => {
  const platform = await start()
  const older = codeOf({ job: yearly }, deploy(id))
  await runEach(platform, older, codeOf({ job: {} }, deploy(id + id)), older, older)
  await platform.advance(ms - 5_000)
  await platform.cron()
  expect(await crons(platform)).toEqual([])
  await platform.advance(5_000)
  await platform.cron()
  expect(await crons(platform)).toEqual(['job'])
})

it('J1, J5: where only the live version gets wakes, a rollback applies by itself, but a late wake undoes no deploy', async () => {
  const platform = await start({ queue: {} })
  const standing = (cause: string) => (cause === 'wake' ? 'live' : 'unproven')
  const older = codeOf({ job: yearly }, { ...deploy('1'), standing })
  const newer = codeOf({ job: {} }, { ...deploy('2'), standing })
  await runEach(platform, older, newer, older)
  platform.code = newer
  await platform.advance(60_000)
  await runEach(platform, older)
  expect(await crons(platform)).toEqual([])
  await platform.advance(35_000)
  expect(await crons(platform)).toEqual(['job'])
})

it('J1: a function that has loaded only some jobs of its deploy stops no others', async () => {
  const platform = await start()
  await runEach(platform, codeOf({ one: {}, other: yearly }, deploy('1')), codeOf({ one: {} }, deploy('1')))
  expect(await crons(platform)).toEqual(['other'])
})

it("J1: apps with names keep each other's crons, until one is retired", async () => {
  const platform = await start()
  await runEach(
    platform,
    codeOf({ a: yearly }, { name: 'shop' }),
    codeOf({ b: yearly }, { name: 'mail' }),
    codeOf({ c: yearly }, { name: 'shop' }),
  )
  expect(await crons(platform)).toEqual(['b', 'c'])
  const [, id] = /^(\d+) +mail +current .* b$/m.exec((await command(platform, 'list')).out)!
  await command(platform, 'retire', id!)
  expect(await crons(platform)).toEqual(['c'])
  expect(await command(platform, 'use', '999')).toMatchObject({
    code: 1,
    err: expect.stringContaining('no deployment 999'),
  })
})

it('J1: an app without a name that turns out to be another one misses nothing', async () => {
  const platform = await start()
  const shop = codeOf({ a: { cron: '@hourly', on: onOrders } })
  await runEach(platform, shop, codeOf({ b: yearly }))
  expect(await crons(platform)).toEqual(['b'])
  await platform.publish([{ data: 1 }])
  await platform.advance(30 * hourMs)
  await runEach(platform, shop)
  expect([await crons(platform), shop.done.length]).toEqual([['a', 'b'], 2])
})

it("J1: a deploy keeps an operator's pauses and settings, and resets what it no longer declares", async () => {
  const platform = await start()
  const { quietStore: store } = platform
  const streams = (retention: object) => ({ streams: [{ name: 'orders', retention }] })
  await runEach(platform, codeOf({ job: { ...yearly, concurrency: 2 } }, streams({ count: 5 })))
  await store.queue('job').configure({ paused: true, rateLimit: 0.5 })
  await store.schedules.pause('job')
  await runEach(platform, codeOf({ job: { cron: '@daily', keyConcurrency: 3 } }, streams({ ageMs: hourMs })))
  expect(await store.queue('job').stats()).toMatchObject({
    paused: true,
    rateLimit: 0.5,
    concurrency: null,
    keyConcurrency: 3,
  })
  expect(await store.schedules.get('job')).toMatchObject({ paused: true, cron: '@daily' })
  expect(await store.stream('orders').info()).toMatchObject({ retention: { count: null, ageMs: hourMs } })
})

it('J1: limits keep the hash that earlier releases gave their deployment', async () => {
  const job = {
    ...{ name: 'job', handler() {}, keyOrder: false, keyRateLimit: { perMs: 60_000, starts: 1 } },
    ...{ rateLimit: 10, keyConcurrency: Infinity, concurrency: 3, retainFinishedMs: 5 },
  }
  const { hash } = await createDeployment({ jobs: [job], streams: [], env: {}, ports: createSystemPorts() })
  expect(hash).toBe('01fc3890309b16059fd42793b6a7b25be47647ad8023678fc8daa33c4ec21019')
})

it('W7: a preview changes nothing in the database of production', async () => {
  const platform = await start({ deployments: [{}, { VERCEL_ENV: 'preview' }] })
  await runEach(platform, codeOf({ job: yearly }), codeOf({ job: {} }))
  expect(await crons(platform)).toEqual(['job'])
  expect(await listDeployments(platform.store.db, 10)).toHaveLength(1)
})

it('a cold start adds one statement', async () => {
  const platform = await start()
  await runEach(platform, codeOf({ job: { ...yearly, on: onOrders } }))
  platform.statements.length = 0
  await platform.cron()
  expect(platform.statements).toEqual([
    expect.stringContaining('declare_app'),
    expect.stringContaining('find_work_for_drain'),
  ])
})

it('events count as stalled if nothing creates their runs', async () => {
  const platform = await start()
  await runEach(platform, codeOf({ job: { on: onOrders } }))
  await platform.sql(`select millrace.publish_event('orders', 'made', '1')`)
  await platform.advance(130_000)
  expect(await readStalls(platform.store.db)).toMatchObject({
    queues: 1,
    oldest: [{ name: 'job', advice: expect.stringContaining('app.start()') }],
  })
})

it.each([
  ['select', { cron: '61 * * * *' }, 'the job "job": cron is not a valid cron expression'],
  [
    `insert into millrace.schedules (name, target_kind, target, every_ms, catch_up, data) values ('job', 'queue', 'other', 1000, 'last', '1')`,
    yearly,
    'has another target',
  ],
])('declarations that are refused are logged, and webhooks go on (%#)', async (setup, job, error) => {
  const platform = await start()
  await platform.webhook('shop')
  await platform.sql(setup)
  platform.code = codeOf({ job })
  await platform.publish([{ data: 1 }])
  await platform.untilArrived(1, 1_000)
  expect(platform.logs[0]).toMatchObject({
    level: 'error',
    facts: { err: { message: expect.stringContaining(error) } },
  })
  expect(await listDeployments(platform.store.db, 10)).toEqual([])
})

it.each([
  ['timeoutMs', 0],
  ['localConcurrency', 1.5],
  ['subrequests', -1],
  ['concurrency', 0],
  ['maxAttempts', '3'],
  ['timeZone', 'UTC'],
  ['cron', 'every day'],
])('refuses a job whose %s is %j', (field, value) => {
  expect(() => checkJob({ name: 'job', [field]: value } as JobDeclaration)).toThrow(field)
})
