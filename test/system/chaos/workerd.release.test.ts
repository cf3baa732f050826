import { expect, it, onTestFinished } from 'vitest'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { testSeed } from '../../support/random.ts'
import { runInWorkerd } from './serverless/run-in-workerd.ts'
import { summaryOf } from './summary.ts'

it(
  'W1 W2 W3 W4 W5 W26: hold in workerd, while its objects are killed and reset',
  { timeout: 900_000 },
  async () => {
    const database = await createMigratedDatabase()
    onTestFinished(database.drop)
    const seed = testSeed()
    const report = await runInWorkerd(database.url, seed, 60_000)
    expect(report.violations, `seed ${seed}\n${summaryOf(report)}`).toEqual([])
    expect(report.history.failures).not.toEqual([])
  },
)
