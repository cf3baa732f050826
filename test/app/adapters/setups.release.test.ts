import { describe, expect, it, onTestFinished } from 'vitest'
import type { App } from '../../../src/app/entries/node-app.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { migrate } from '../../../src/postgres/db/migrate/migrate.ts'
import { readMigrationFiles } from '../../../src/postgres/db/migrate/node-files.ts'
import { ringDoorbell } from '../../../src/runtime/doorbell/ring-doorbell.ts'
import { createMillrace, type Millrace } from '../../../src/millrace.ts'
import { systemClock } from '../../../src/base/ports/system-ports.ts'
import { rootKey } from '../support/apps.ts'
import { createSender, origin } from '../../webhooks/inbound/support/senders.ts'
import type { StatementProxy } from '../../runtime/node/support/statement-proxy.ts'
import { turnOffAnnouncements } from '../../system/silence/support/no-announcements.ts'
import { createTestDatabase } from '../../support/database.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { startReceiver } from '../../support/receiver.ts'
import { createGround, setups, type Running, type Setup } from './support/setups.ts'
import { withKey } from '../../support/encryption.ts'

const secret = 'a-secret-of-both-ends-0123456789'
const github = await createSender('github', 'events')
const event = { type: 'made', data: 1 }
const env = {
  MILLRACE_ROOT_KEY: rootKey,
  MILLRACE_DOORBELL_SECRET: secret,
  ...withKey,
  MILLRACE_ALLOW_INSECURE_TARGETS: '1',
  // no poll repairs a lost wake
  MILLRACE_POLL_MIN_MS: '3600000',
}

const conditions = {
  'with LISTEN': {},
  'without LISTEN': { MILLRACE_LISTEN: '0' },
  asleep: { MILLRACE_SLEEP: '1', MILLRACE_SLEEP_AFTER_MS: '100' },
}
type Condition = keyof typeof conditions

/** Each puts one event into the stream `events`. `outside` wakes nobody but those who listen. */
const writes: Record<string, (running: Running, outside: Millrace) => Promise<unknown>> = {
  'the library': async ({ store }) => store!.stream('events').publish(event),
  HTTP: ({ fetch }) =>
    expectOk(fetch, '/v1/streams/events/events', {
      headers: { authorization: `Bearer ${rootKey}`, 'content-type': 'application/json' },
      body: JSON.stringify(event),
    }),
  'a source': async ({ fetch }) => expectOk(fetch, '/in/events', await github.sample()),
  async 'a ring'({ doorbell }, outside) {
    await outside.stream('events').publish(event)
    const ports = { clock: systemClock, fetch: (url, init) => doorbell(new Request(url, init)) }
    const { status } = await ringDoorbell({ url: origin, secret, ports, ring: { streamIds: 'all' } })
    expect(status).toBe(202)
  },
}

/**
 * The most statements for a write, on average, until its webhook is delivered and its job has run. There is room for a
 * timer that fires meanwhile, but not for a look at each of the 20 jobs.
 */
const mostStatements = {
  'a process': { withJobs: 24, without: 14 },
  drains: { withJobs: 10, without: 6 },
}

async function expectOk(fetch: Running['fetch'], path: string, init: RequestInit): Promise<void> {
  const response = await fetch(new Request(origin + path, { method: 'POST', ...init }))
  expect([response.ok, await response.text()]).toEqual([true, expect.any(String)])
}

/** Resolves when no part has sent a statement for longer than outcomes wait to be saved. */
async function quiet(running: Running, proxies: StatementProxy[]): Promise<void> {
  await running.settled?.()
  let [seen, since] = ['', performance.now()]
  await expect
    .poll(() => {
      const state = proxies.map((proxy) => proxy.statements.length).join()
      if (state !== seen || proxies.some((proxy) => proxy.busy())) [seen, since] = [state, performance.now()]
      return performance.now() - since
    })
    .toBeGreaterThan(running.settled === undefined ? 300 : 0)
}

async function expectEachWriteIsDone(setup: Setup, condition: Condition): Promise<void> {
  const [database, receiver] = await Promise.all([createMigratedDatabase(), startReceiver()])
  const db = createNodePostgresDb({ url: database.url })
  const outside = createMillrace({ db, webhooks: { targets: { allowInsecure: true } } })
  onTestFinished(() => Promise.all([outside.close(), receiver.close()]).then(database.drop))
  await turnOffAnnouncements(database.url)
  await outside.sources.put('events', github.input)
  await outside.webhooks.create({ stream: 'events', url: receiver.url })
  let runs = 0
  const ground = createGround(database.url, { ...env, ...conditions[condition] }, (app: App) => {
    app.job('on-event', { on: app.stream('events').on() }, () => void runs++)
    for (let n = 1; n < 20; n++) app.job(`other-${n}`, {}, () => {})
  })
  const running = await setup.start(ground)
  const { web, worker } = ground.proxies
  const proxies = Object.values(ground.proxies)
  // the first use stores the declarations
  await running.fetch(
    new Request(`${origin}/v1/streams`, { headers: { authorization: `Bearer ${rootKey}` } }),
  )
  await quiet(running, proxies)

  const sent = (): number => proxies.reduce((sum, { statements }) => sum + statements.length, 0)
  const ways = Object.entries(writes).filter(
    ([name]) => name !== 'the library' || running.store !== undefined,
  )
  const before = sent()
  for (const [index, [name, write]] of ways.entries()) {
    if (condition === 'asleep')
      await expect.poll(() => modeOf(running), { message: `before ${name}` }).toBe('sleeping')
    await write(running, outside)
    await receiver.waitFor(index + 1)
    await expect.poll(() => runs, { message: name }).toBe(setup.hasJobs ? index + 1 : 0)
    await quiet(running, proxies)
  }

  const hasSent = (proxy: StatementProxy | undefined, names: RegExp) =>
    proxy?.statements.some((text) => names.test(text)) ?? false
  expect(hasSent(worker, /"find_work_for_drain"/), 'a drain has run').toBe(setup.by === 'drains')
  expect(
    hasSent(web, /"(find_work_for_drain|claim_webhooks\w*|claim_messages\w*|route_to_triggers)"/),
    'the web part has taken work',
  ).toBe(false)
  expect(receiver.requests).toHaveLength(ways.length)
  const most = mostStatements[setup.by][setup.hasJobs ? 'withJobs' : 'without']
  expect((sent() - before) / ways.length).toBeLessThanOrEqual(most)
}

async function modeOf({ doorbell }: Running): Promise<unknown> {
  return ((await (await doorbell(new Request(`${origin}/readyz`))).json()) as { mode?: string }).mode
}

describe.each(Object.entries(setups))('%s', (_, setup) => {
  const cases = setup.by === 'drains' ? ['without LISTEN'] : Object.keys(conditions)

  it.each(cases as Condition[])(
    `N5: %s, the work for each kind of write is done by ${setup.by}`,
    (condition) => expectEachWriteIsDone(setup, condition),
  )

  it('does not start, or is not ready, if the last migration is missing', async () => {
    const files = await readMigrationFiles()
    const database = await createTestDatabase({ template: outdated })
    onTestFinished(database.drop)
    const starting = setup.start(createGround(database.url, env, (app) => void app.job('job', {}, () => {})))
    if (setup.by === 'a process')
      await expect(starting).rejects.toMatchObject({
        code: 'NOT_MIGRATED',
        details: { missing: [files.at(-1)!.name] },
      })
    else {
      const response = await (await starting).fetch(new Request(`${origin}/readyz`))
      expect([response.status, await response.json()]).toMatchObject([503, { migrations: 'pending' }])
    }
  })
})

const outdated = {
  name: 'outdated',
  async prepare(url: string) {
    const db = createNodePostgresDb({ url })
    await migrate(db, { files: (await readMigrationFiles()).slice(0, -1) }).finally(() => db.close())
  },
}
