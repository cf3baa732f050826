// What a release needs: a pass of each part of `.ci/run release`, and a hunt.
import { readFileSync } from 'node:fs'
import { firstSuiteOf, runsOf } from '../../test/suites.mjs'
import { hashOf, usedBy } from './receipts.mjs'

/** @type {{ source: string, failed: Record<string, { file?: string, name?: string, error?: string }[]> }} `failed` is by seed */
export const lastHunt = JSON.parse(readFileSync('test/hunt.json', 'utf8'))
export const source = hashOf((file) => /^(src|drizzle|workers)\//.test(file))

/** @type {(runs: { file?: string }[]) => string[]} */
const filesOf = (runs) => [...new Set(runs.flatMap(({ file }) => file ?? []))]
const hunted = filesOf(runsOf('hunt'))
const longer = runsOf('release').filter(
  (run) =>
    firstSuiteOf(run) === 'release' ||
    run.project === 'postgres-14' ||
    usedBy(run.file).has('test/support/extent.ts'),
)

/** @type {Record<string, { mode: string, files: string[], seed?: string }>} */
export const testParts = {
  ci: { mode: 'ci', files: filesOf(runsOf('ci')) },
  full: { mode: 'release', files: filesOf(longer).filter((file) => !hunted.includes(file)) },
  platforms: { mode: 'platforms', files: filesOf(runsOf('platforms')) },
}
for (const [seed, failures] of Object.entries(lastHunt.failed))
  testParts[`seed-${seed}`] = { mode: 'release', files: filesOf(failures), seed }

export const parts = ['checks', ...Object.keys(testParts)]

/** @type {(part: string) => string} */
export const keyOfPart = (part) => `${part} ${hashOf(() => true)}`
