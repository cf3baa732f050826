import { setTimeout as delay } from 'node:timers/promises'
import { expect, it, onTestFinished } from 'vitest'
import { query, startReplicatedPostgres } from '../../postgres/failover/replicated-postgres.ts'
import { connect } from '../../postgres/wakes/support/sql-sessions.ts'
import { extent } from '../../support/extent.ts'
import { migrateDatabase } from '../../support/migrated.ts'
import { createRandom, testSeed } from '../../support/random.ts'
import { startThrowawayPostgres } from '../../support/throwaway-postgres.ts'
import { victimOf } from './chaos.ts'
import { checkHistory } from './check/check-history.ts'
import { emptyHistory, type History } from './history.ts'
import { runUnderLoad } from './load/run-under-load.ts'
import { roundsWithProcesses } from './silence/rounds-with-processes.ts'
import { realWatch } from './silence/watch-silence.ts'
import { causeTrouble } from './system/cause-trouble.ts'
import { countOrphans, loseRelay, slowCommits } from './system/lose-relay.ts'
import { startServices, type Services } from './system/start-services.ts'

const timeout = 900_000
const seed = testSeed()

/** Load with trouble, and then silent rounds that each begin just after a relay was killed. Returns the violations. */
async function run(url: string, trouble: (services: Services, history: History) => Promise<void>) {
  const history = emptyHistory()
  const services = await startServices(url, history.failures)
  onTestFinished(services.close)
  await runUnderLoad({ seed, services, history, trouble: () => trouble(services, history) })

  const orphans = await countOrphans(url)
  const [watcher, first] = await Promise.all([connect(url), connect(url)])
  const watch = realWatch(async (text, values) => (await watcher.query(text, values)).rows)
  // all writers overlap with this one, and so leave their wakes
  await first.query(`begin; select pg_advisory_xact_lock(hashtextextended('"millrace".notifies', 0))`)
  history.silences = await roundsWithProcesses(services, seed, extent(10, 30), {
    rest: () => loseRelay(url),
    // the last outlasts the relay that takes over
    openMs: [0, 0, 30, 2_500],
    watch,
  })
  expect(history.published.length).toBeGreaterThan(0)
  expect(await orphans()).toBeGreaterThan(0)
  const violations = checkHistory(history)
  if (violations.length === 0)
    await expect
      .poll(() => query(url, 'select millrace.relay_state()'), { timeout: watch.withinMs })
      .toEqual([{ relay_state: 'off' }])
  return violations
}

async function runWithKills() {
  const postgres = await startThrowawayPostgres(slowCommits)
  onTestFinished(postgres.close)
  await migrateDatabase(postgres.url)
  async function trouble(services: Services, { failures }: History) {
    const victims = { ...services, postgres: victimOf(postgres, failures) }
    const over = causeTrouble(victims, createRandom(`${seed} trouble`), 5_000).then(() => true)
    do await loseRelay(postgres.url)
    while (!(await Promise.race([over, delay(1_000)])))
  }
  return run(postgres.url, trouble)
}

it(
  'N6 N7: all holds with slow commits, while the relay, workers and Postgres are killed',
  { timeout },
  async () => {
    expect(await runWithKills(), `seed ${seed}`).toEqual([])
  },
)

it('N6 N7: all holds if a standby takes over while the relay runs', { timeout }, async () => {
  const postgres = await startReplicatedPostgres({ synchronous: true, settings: slowCommits })
  onTestFinished(postgres.close)
  const violations = await run(postgres.url, async (_, { published, failures }) => {
    await expect.poll(() => published.length, { timeout }).toBeGreaterThan(30)
    await loseRelay(postgres.url, async () => {
      const from = performance.now()
      await postgres.failOver()
      failures.push({ what: 'postgres', how: 'killed', from, until: performance.now() })
    })
  })
  expect(violations, `seed ${seed}`).toEqual([])
})
