import type { Reporter, TestModule } from 'vitest/node'
import { nameOf, recordCosts } from '../../scripts/suites/costs.mjs'
import { allRuns } from '../suites.mjs'
import type { Extent } from './extent.ts'

interface Cost {
  run: { file: string; project: string }
  seconds: number
}

/** Names a run's costliest files, and never fails it. With MILLRACE_TEST_RECORD=1, it writes their costs to test/costs.json. */
export function costReporter({ extent, allowance }: { extent: Extent; allowance: number }): Reporter {
  const isRecording = process.env.MILLRACE_TEST_RECORD === '1'
  return {
    onTestRunEnd(modules) {
      process.stdout.write(reportCosts(modules.map(costOf), allowance))
      if (isRecording) recordCosts(extent, modules.filter((module) => module.ok()).map(costOf), allRuns())
    },
  }
}

export function reportCosts(costs: Cost[], allowance: number): string {
  const sorted = costs.toSorted((a, b) => b.seconds - a.seconds)
  const list = (some: Cost[]): string =>
    some.map(({ run, seconds }) => `${seconds.toFixed(1).padStart(8)} ${nameOf(run)}\n`).join('')
  const total = Math.round(costs.reduce((sum, { seconds }) => sum + seconds, 0))
  const above = sorted.filter(({ seconds }) => seconds > allowance)
  const costliest = `The files took ${total} CPU seconds. The costliest:\n${list(sorted.slice(0, 10))}`
  if (above.length === 0) return costliest
  return `${costliest}Above this suite's allowance of ${allowance} (make them cheaper, or rename them for a later suite):\n${list(above)}`
}

function costOf(module: TestModule): Cost {
  return {
    run: { file: module.relativeModuleId, project: module.project.name },
    seconds: module.meta().cpuSeconds ?? 0,
  }
}
