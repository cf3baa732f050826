// A test's name says when it runs. This has the patterns, and the files that are repeated on other drivers and servers.
import { readdirSync, readFileSync } from 'node:fs'

/**
 * A file in one of Vitest's projects. Some files run in several.
 *
 * @typedef {{ file: string, project: keyof typeof driversOf }} Run
 */

/** The word before `.test.ts` in a file's name, and the smallest suite that has it. `npm test` has the files without one. */
const suiteOfKind = /** @type {const} */ ({ ci: 'ci', slow: 'ci', release: 'release', platform: 'release' })

/**
 * By Vitest's `--mode`. A test reads its `extent` through test/support/extent.ts. Each run names the files that took more
 * CPU seconds than the `allowance`.
 *
 * @satisfies {Record<string, { extent: 'short' | 'full', allowance: number }>}
 */
export const suites = {
  /** `npm test` */
  quick: { extent: 'short', allowance: 3 },
  /** What `.ci/run` adds to that. */
  ci: { extent: 'short', allowance: 60 },
  /** The gate chooses from these, in scripts/suites/gate.mjs. */
  release: { extent: 'full', allowance: 600 },
  hunt: { extent: 'full', allowance: 600 },
  platforms: { extent: 'full', allowance: 600 },
  /** `npm run test:slow -- PATH`: the release's files in their short form, to choose from while you work. */
  slow: { extent: 'short', allowance: 300 },
}

/** @type {(run: Run) => boolean} */
const isHunted = ({ file }) =>
  /system\/silence\/|console\/buttons\./.test(file) ||
  /testSeed\(|from 'fast-check'/.test(readFileSync(file, 'utf8'))

const mainDrivers = ['node-postgres']
const otherDrivers = ['neon-http', 'neon-ws', 'neon-fetch', 'pglite', 'postgres-js']

export const allDrivers = [...mainDrivers, ...otherDrivers]

/** Vitest's projects, and their drivers in each extent. */
export const driversOf = {
  main: { short: mainDrivers, full: mainDrivers },
  slow: { short: allDrivers, full: allDrivers },
  'other-drivers': { short: otherDrivers, full: otherDrivers },
  // PGlite brings its own Postgres
  'postgres-14': { short: mainDrivers, full: allDrivers.filter((name) => name !== 'pglite') },
  platforms: { short: [], full: [] },
}

/** These also run on Postgres 14, with a role that is no superuser. */
const onPostgres14 = new Set([
  'test/admin/health/held-up.slow.test.ts',
  'test/app/jobs.ci.test.ts',
  'test/postgres/contract/append.contract.test.ts',
  'test/postgres/contract/db.contract.test.ts',
  'test/postgres/contract/horizon.contract.ci.test.ts',
  'test/postgres/contract/streams.contract.test.ts',
  'test/postgres/contract/wakes.contract.test.ts',
  'test/postgres/contract/webhooks.contract.test.ts',
  'test/postgres/db/growth.slow.test.ts',
  'test/postgres/db/migrate.release.test.ts',
  'test/postgres/db/plans.slow.test.ts',
  'test/postgres/db/settings/settings.ci.test.ts',
  'test/postgres/db/transactions.ci.test.ts',
  'test/postgres/wakes/left-wakes.ci.test.ts',
  'test/webhooks/delivery/retries.ci.test.ts',
  'test/webhooks/delivery/routing.slow.test.ts',
  'test/webhooks/delivery/state-plans.test.ts',
  'test/events/event-types/catalogue.ci.test.ts',
  'test/upgrade/old-databases/formats.ci.test.ts',
  'test/upgrade/old-databases/formats.slow.test.ts',
  'test/server/http/node.ci.test.ts',
  'test/server/http/node.release.test.ts',
  'test/webhooks/inbound/sources.test.ts',
  'test/work/locks/try-acquire.test.ts',
  'test/webhooks/own-formats/claim-costs.release.test.ts',
  'test/work/queues/old-snapshot.slow.test.ts',
  'test/work/queues/queues.contract.test.ts',
  'test/work/schedules/schedules.test.ts',
  'test/work/schedules/tick.test.ts',
  'test/work/steps/runs.test.ts',
  'test/work/steps/steps.contract.test.ts',
  'test/events/table-changes/public-sql.test.ts',
  'test/events/table-changes/watch-table.ci.test.ts',
  'test/admin/tenants/erase-tenant.ci.test.ts',
])

/** The files that CI repeats on the other drivers and on Postgres 14, if they run there. A release repeats all. */
const repeatedInCi = new Set([
  'test/postgres/contract/db.contract.test.ts',
  'test/postgres/contract/streams.contract.test.ts',
  'test/postgres/contract/wakes.contract.test.ts',
])

/** For the test which checks that they only name files that exist. */
export const listed = [...onPostgres14, ...repeatedInCi]

/**
 * @param {keyof typeof suites} suite
 * @returns {Run[]}
 */
export function runsOf(suite) {
  const all = allRuns()
  if (suite === 'hunt') return all.filter(isHunted)
  if (suite === 'quick' || suite === 'ci') return all.filter((run) => firstSuiteOf(run) === suite)
  return all.filter(({ project }) => (project === 'platforms') === (suite === 'platforms'))
}

/**
 * @param {Run} run
 * @returns {'quick' | 'ci' | 'release'} the smallest suite that always has it
 */
export function firstSuiteOf({ file, project }) {
  if (project === 'other-drivers' || project === 'postgres-14')
    return repeatedInCi.has(file) ? 'ci' : 'release'
  return suiteOfKind[file.split('.').at(-3)] ?? 'quick'
}

/** @returns {Run[]} */
export function allRuns() {
  const files = readdirSync(new URL('.', import.meta.url), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.test.ts'))
    .map((name) => `test/${name.replaceAll('\\', '/')}`)
  return files.toSorted().flatMap((file) => projectsOf(file).map((project) => ({ file, project })))
}

/**
 * @param {string} file
 * @returns {Run['project'][]}
 */
function projectsOf(file) {
  if (file.endsWith('.platform.test.ts')) return ['platforms']
  const oldest = onPostgres14.has(file) ? /** @type {const} */ (['postgres-14']) : []
  if (/\.(slow|release)\.test\.ts$/.test(file)) return ['slow', ...oldest]
  const source = readFileSync(new URL(`../${file}`, import.meta.url), 'utf8')
  const usesDrivers = /describeOnEveryDriver\(|inject\('drivers'\)/.test(source)
  return usesDrivers ? ['main', 'other-drivers', ...oldest] : ['main', ...oldest]
}
