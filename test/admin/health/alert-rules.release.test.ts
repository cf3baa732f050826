// Gives real scrapes and the manual's rules to Prometheus's own evaluator. Each database has more dead letters than are counted.
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { defineApp, giveUp } from '../../../src/app/entries/node-app.ts'
import { silentLog, systemClock } from '../../../src/base/ports/system-ports.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { createMetrics } from '../../../src/runtime/node/metrics.ts'
import { createWorld, type World } from '../../webhooks/delivery/support/world.ts'
import { isInstalled } from '../../support/installed.ts'
import { migrateDatabase } from '../../support/migrated.ts'
import { startThrowawayPostgres } from '../../support/throwaway-postgres.ts'
import { holdSnapshot, passTransactions } from '../../support/old-snapshot.ts'
import { hasPgBouncer, startPgBouncer } from '../../support/pgbouncer.ts'
import { withKey } from '../../support/encryption.ts'

const rules = /^groups:[^`]*/m.exec(readFileSync('docs/operate/monitoring.md', 'utf8'))![0]
let world: World

/** Exactly these alerts fire within an hour, with a scrape every four minutes. The last one is repeated. */
function expectAlerts(scrapes: string[], alerts: string[]): void {
  const samples = scrapes.map(
    (text) =>
      new Map(
        Array.from(text.matchAll(/^((?:millrace|up)\S+) (.+)$/gm), ([, name, value]) => [name!, value]),
      ),
  )
  const test = {
    interval: '4m',
    input_series: Array.from(new Set(samples.flatMap((scrape) => [...scrape.keys()])), (series) => ({
      series,
      values: Array.from({ length: 16 }, (_, n) => (samples[n] ?? samples.at(-1)!).get(series) ?? '_').join(
        ' ',
      ),
    })),
    promql_expr_test: [
      {
        expr: 'max by (alertname) (max_over_time(ALERTS{alertstate="firing"}[1h]))',
        eval_time: '1h',
        exp_samples: alerts.map((name) => ({ labels: `{alertname="${name}"}`, value: 1 })),
      },
    ],
  }
  const cwd = mkdtempSync(join(tmpdir(), 'millrace-rules-'))
  onTestFinished(() => rmSync(cwd, { recursive: true }))
  writeFileSync(join(cwd, 'rules.yml'), rules)
  writeFileSync(join(cwd, 'test.json'), JSON.stringify({ rule_files: ['rules.yml'], tests: [test] }))
  const { status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', 'test.json'], {
    cwd,
    encoding: 'utf8',
  })
  expect(status, stdout + stderr).toBe(0)
}

/** Of a process that delivers nothing. */
function scrape(db = world.db): Promise<string> {
  return createMetrics({ db, mode: () => 'listening', clock: systemClock, sending: () => 0 }).text()
}

async function startForwarder(mode: 'listening' | 'degraded' | 'polling', db = world.db) {
  const { notifier, metrics, stop } = world.start({ db })
  onTestFinished(() => stop({ withinMs: 1_000 }))
  await notifier.waitFor(mode)
  return metrics
}

/** Scrapes a forwarder before its first attempt, and after each event. */
async function deliver(events: number, status: number, scheduleMs: number[]): Promise<string[]> {
  world.receiver.answer({ status })
  const { id } = await world.webhook({
    from: 'now',
    ordering: 'none',
    scheduleMs,
    maxAttempts: scheduleMs.length,
  })
  const metrics = await startForwarder('listening')
  const scrapes = [await metrics.text()]
  while (scrapes.length <= events) {
    const [offset] = await world.publish([null])
    await world.until(
      `select from millrace.webhooks where id = '${id}' and "offset" >= ${offset}`,
      (rows) => rows.length > 0,
    )
    scrapes.push(await metrics.text())
  }
  return scrapes
}

async function leaveEvent(seconds: number): Promise<string[]> {
  await world.webhook({ from: 'now' })
  await world.publish([null])
  await world.sql(`update millrace.events set published_at = now() - interval '${seconds} seconds';
    update millrace.webhooks set updated_at = now() - interval '1 hour'`)
  return [await scrape()]
}

async function failRun(): Promise<string[]> {
  const app = defineApp({ env: { ...withKey, DATABASE_URL: world.url }, log: silentLog })
  onTestFinished(() => app.close())
  const job = app.job('bill', {}, () => Promise.reject(giveUp('no')))
  await app.start()
  const before = await scrape()
  await job.send(1)
  await world.until('select from millrace.dead_letters', (rows) => rows.length > 0)
  return [before, await scrape()]
}

/** On a server of its own, so that the snapshots of other tests don't age. */
async function keepSnapshot(): Promise<string[]> {
  const { url, close } = await startThrowawayPostgres()
  const db = createNodePostgresDb({ url })
  onTestFinished(() => db.close().then(close))
  await migrateDatabase(url)
  await holdSnapshot(url)
  await passTransactions(url, 100_001)
  return [await scrape(db)]
}

async function refuseListen(): Promise<string[]> {
  const db = createNodePostgresDb({ url: world.url, directUrl: `${world.url}_missing` })
  onTestFinished(() => db.close())
  const metrics = await startForwarder('degraded', db)
  return [await metrics.text()]
}

async function listenThroughPooler(): Promise<string[]> {
  const pooler = await startPgBouncer(world.url)
  onTestFinished(() => pooler.close())
  const db = createNodePostgresDb({ url: pooler.through(world.url) })
  onTestFinished(() => db.close())
  const metrics = await startForwarder('polling', db)
  return [await metrics.text()]
}

async function addDeliveries(stream: string, state: string): Promise<void> {
  const { id } = await world.webhook({ stream })
  await world.sql(
    `insert into millrace.deliveries (webhook_id, "offset", state) select $1, n, $2 from generate_series(1, 100001) n`,
    [id, state],
  )
}

const scenes: [condition: string, alerts: string[], scrapes: () => Promise<string[]>][] = [
  ['events arrive', [], () => deliver(1, 200, [0])],
  ['one delivery waits for a retry', [], () => deliver(1, 500, [0, 3_600_000])],
  ['more and more do', ['MillraceRetriesKeepRising'], () => deliver(8, 500, [0, 3_600_000])],
  ['a process gives up for the first time', ['MillraceDeadLetters'], () => deliver(1, 500, [0])],
  ['an event has waited for a minute', ['MillraceWebhooksLate'], () => leaveEvent(61)],
  ['an event has waited for three', ['MillraceStalled', 'MillraceWebhooksLate'], () => leaveEvent(180)],
  // Prometheus adds `up` itself
  ['the only process dies', ['MillraceDown'], async () => [await scrape(), 'up{job="millrace"} 0']],
  ['a run fails', ['MillraceRunsFail'], failRun],
  ['a snapshot stays open', ['MillraceOldSnapshot'], keepSnapshot],
  ['LISTEN cannot connect', ['MillraceNoNotifications'], refuseListen],
  ['a pooler drops notifications', ['MillraceNoNotifications'], listenThroughPooler],
  [
    'more retries wait than are counted',
    ['MillraceRetriesKeepRising'],
    async () => [await addDeliveries('orders', 'retrying').then(() => scrape())],
  ],
]

it('each alert of the manual has a scene', () => {
  expect(new Set(rules.match(/(?<=alert: )\w+/g))).toEqual(new Set(scenes.flatMap(([, alerts]) => alerts)))
})

describe.runIf(isInstalled('promtool') && hasPgBouncer)('beside old dead letters', () => {
  beforeAll(async () => {
    world = await createWorld()
    await addDeliveries('old', 'dead')
  })
  afterEach(() =>
    world.sql(`delete from millrace.webhooks where stream_id = millrace.ensure_stream('orders')`),
  )
  afterAll(() => world.close())

  it.for(scenes)('if %s, the alerts are %j', async ([, alerts, scrapes]) =>
    expectAlerts(await scrapes(), alerts),
  )

  it('a scrape is valid, and says which gauge has stopped counting', async () => {
    const input = await scrape()
    expect(spawnSync('promtool', ['check', 'metrics'], { input, encoding: 'utf8' })).toMatchObject({
      status: 0,
      stderr: '',
    })
    expect(input.match(/^millrace_capped.* 1$/gm)).toEqual([
      'millrace_capped{metric="millrace_deliveries",state="dead"} 1',
    ])
  })
})
