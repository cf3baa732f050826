import { expect, it, onTestFinished } from 'vitest'
import { serverlessWays, withObjects } from '../../runtime/edge/support/ways.ts'
import { extent } from '../../support/extent.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { testSeed } from '../../support/random.ts'
import { runOnPlatform } from './serverless/run-on-platform.ts'
import { summaryOf } from './summary.ts'

const kills = extent(150, 1_000)
const ways = extent(serverlessWays.slice(0, 1), [
  ...serverlessWays,
  ['drains in Durable Objects', withObjects],
])

// To look at a failure: npm run chaos -- --serverless queue --seed …
it.for(ways)(
  `W1 W2 W3 W4 W5 W26 Q1 Q2: hold for %s while ${kills} invocations are killed`,
  { timeout: 900_000 },
  async ([, way]) => {
    const database = await createMigratedDatabase()
    onTestFinished(database.drop)
    const seed = testSeed()
    const report = await runOnPlatform(database.url, { seed, way, kills })
    expect(report.violations, `seed ${seed}\n${summaryOf(report)}`).toEqual([])
    // the kills have hit attempts
    const { attempts, published, jobs, sent } = report.history
    expect(attempts.filter(({ ok }) => ok).length).toBeGreaterThan(published.length)
    expect(jobs.filter(({ ok }) => ok).length).toBeGreaterThan(sent.length)
    expect(report.history.deliveriesSeen.some(({ isResent }) => isResent)).toBe(true)
  },
)
