// On a server of its own, because commits that queue hold up those of every database.
import type pg from 'pg'
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { queuedCommits } from '../../../src/admin/findings/commit-findings.ts'
import { runtimeOf } from '../../../src/app/lifecycle/runtime.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { appWith } from '../../app/support/apps.ts'
import { replaceClock } from '../../runtime/edge/support/driven-database.ts'
import { migrateDatabase, openMigratedSession } from '../../support/migrated.ts'
import { startThrowawayPostgres, type ThrowawayPostgres } from '../../support/throwaway-postgres.ts'
import { connect, publish, valueOf } from './support/sql-sessions.ts'

const patience = { timeout: 25_000 }
let server: ThrowawayPostgres
beforeAll(async () => {
  server = await startThrowawayPostgres({ fsync: 'on', commit_siblings: 0 })
  await migrateDatabase(server.url)
})
afterAll(() => server.close())

/** Five writers whose commits take 100 ms, which is too little for burst-wakes.ts. */
async function startWriters(write: (tx: pg.Client) => Promise<unknown>) {
  const counts = { commits: 0, left: 0 }
  const ending = new AbortController()
  const loops = Array.from({ length: 5 }, async () => {
    const client = await connect(server.url)
    for (; !ending.signal.aborted; counts.commits++) {
      await client.query('begin; set local commit_delay = 100000')
      await write(client)
      const own = 'select from millrace.left_wakes where transaction_id = pg_current_xact_id()'
      if (await valueOf(client, `exists (${own})`)) counts.left++
      await client.query('commit')
    }
  })
  const stop = async () => {
    ending.abort()
    await Promise.all(loops)
  }
  return { counts, stop }
}

it.each(['listener', 'poller', 'drain', 'writer'])(
  'N7: a %s starts the relay when commits queue, and it ends with the load',
  async (way) => {
    const polling = { MILLRACE_LISTEN: '0', MILLRACE_POLL_MIN_MS: '100', MILLRACE_POLL_MAX_MS: '200' }
    const app = appWith({ DATABASE_URL: server.url, ...(way === 'poller' && polling) })
    const stream = app.stream<{ made: number }>(way)
    let runs = 0
    app.job(way, { on: stream.on('made') }, () => void runs++)
    const drain = () => runtimeOf(app).drainAll(60_000)
    await (way === 'listener' || way === 'poller' ? app.start() : drain())
    const { counts, stop } = await startWriters((tx) =>
      way === 'writer' ? stream.publish({ type: 'made', data: 1 }, { tx }) : tx.query(publish(way)),
    )
    const stopped = vi.waitUntil(() => counts.left > 20, patience).finally(stop)
    if (way === 'drain') while ((await Promise.race([stopped, 'writing'])) === 'writing') await drain()
    await stopped
    const owner = await connect(server.url)
    await expect.poll(() => valueOf(owner, 'millrace.relay_state()'), patience).toBe('off')
    if (way === 'drain' || way === 'writer') await drain()
    await expect.poll(() => runs, patience).toBe(counts.commits)
  },
)

it('N7: writers in lockstep start the relay, and their open transactions do not keep it', async () => {
  await appWith({ DATABASE_URL: server.url }).start()
  const owner = await connect(server.url)
  await owner.query(publish('waves'))
  const writers = await Promise.all(Array.from({ length: 16 }, () => connect(server.url)))
  async function wave() {
    await Promise.all(writers.map((tx) => tx.query('commit; begin; set local commit_delay = 20000')))
    await Promise.all(writers.map((tx) => tx.query(publish('waves'))))
    return valueOf(owner, 'millrace.relay_offer_ms()')
  }
  await expect.poll(wave, patience).toBeGreaterThan(0)
  await expect.poll(() => valueOf(owner, 'millrace.relay_state()'), patience).toBe('off')
})

it('N7: the relay ends while the clock stands still', async () => {
  const { client, close } = await openMigratedSession()
  onTestFinished(close)
  await client.query(
    `${replaceClock}; select setval('public.driven_time', 1e15::bigint); set statement_timeout = '20s'`,
  )
  await client.query('call millrace.relay_wakes()')
  expect(await valueOf(client, 'millrace.relay_state()')).toBe('off')
})

it('doctor warns while commits queue, and only then', async () => {
  const db = createNodePostgresDb({ url: server.url })
  onTestFinished(() => db.close())
  const { stop } = await startWriters((tx) => tx.query('notify mine; select lo_create(0)'))
  await expect
    .poll(() => queuedCommits(db), patience)
    .toMatchObject([{ level: 'warn', text: expect.stringContaining('commits are waiting in line') }])
  await stop()
  expect(await queuedCommits(db)).toEqual([])
})
