import { expect, it } from 'vitest'
import { extent } from '../../support/extent.ts'
import { testSeed } from '../../support/random.ts'
import { chaos } from './chaos.ts'
import { summaryOf } from './summary.ts'

const rounds = extent(6, 20)

// What was broken here can be looked at for longer: npm run chaos -- --seed …
it('S1 N6 W1 W2 W3 W4 W5 W26 Q1 Q2 Q3 Q4 D1 J11: hold while workers, API processes and Postgres are killed, in the silence after, and across lost commits', async () => {
  const seed = testSeed()
  const report = await chaos({ seed, durationMs: 5_000, rounds })
  expect(report.violations, `seed ${seed}\n${summaryOf(report)}`).toEqual([])
  const failed = new Set(report.history.failures.map(({ what, how }) => `${what.split(' ')[0]} ${how}`))
  expect([...failed]).toEqual(
    expect.arrayContaining(['forwarder killed', 'forwarder frozen', 'api killed', 'postgres killed']),
  )
  expect(report.history.silences).toHaveLength(rounds)
  expect(report.history.published.length).toBeGreaterThan(0)
  expect(report.history.deliveriesSeen.some(({ isResent }) => isResent)).toBe(true)
  expect(report.history.backlogChecks.length).toBeGreaterThan(0)
}, 600_000)
