// The checks that only need the database. `millrace doctor` runs them itself, and a deployed app runs them for it.
import type { Finding } from '../../base/api/diagnosis.ts'
import { isMillraceError } from '../../base/errors/millrace-error.ts'
import type { Clock } from '../../base/ports/ports.ts'
import { findCitusProblem } from '../../postgres/db/migrate/citus-state.ts'
import { findLostData } from '../../postgres/db/migrate/lost-data.ts'
import type { Db } from '../../postgres/db/port.ts'
import type { Sealer } from '../../webhooks/sealing/seal.ts'
import { explainSnapshot, readOldestSnapshot } from '../health/old-snapshot.ts'
import { keysWithoutStreams } from './api-key-findings.ts'
import { foreignBindings } from './binding-findings.ts'
import { missingCleanUp } from './clean-up-findings.ts'
import { queuedCommits } from './commit-findings.ts'
import { insecureTargets } from './installation-findings.ts'
import { keyHolders } from './key-findings.ts'
import { clockSkew, horizonHolders, offsets, sequences } from './order-findings.ts'
import { postgresSettings } from './postgres-findings.ts'
import { missingRateLimits } from './rate-limit-findings.ts'
import { rightsOverTransactions } from './right-findings.ts'
import { rowSecurity } from './row-security-findings.ts'
import { brokenSchemas } from './schema-findings.ts'
import { slowdowns } from './slowdown-findings.ts'
import {
  declaredJobs,
  disk,
  encryption,
  formats,
  readers,
  restores,
  snapshotFindings,
  stalls,
  stuck,
} from './state-findings.ts'
import { watchedTables } from './table-findings.ts'
import { unconfirmedWebhooks } from './tenant-findings.ts'
import { forgottenWaits } from './wait-findings.ts'

/** A database, and who checks it. */
export interface Subject {
  db: Db
  clock: Clock
  /** Undefined: the database is embedded, so its secrets need no key. */
  sealer: (() => Promise<Sealer | null>) | undefined
  /** A deployed app checks it, and sends the findings to another machine. */
  isDeployed: boolean
  settings?: { allowInsecureTargets: boolean }
}

type Check = [topic: string, check: (subject: Subject) => Promise<Finding[]>]

/** A check that fails if it finds a problem. */
function failsOn(topic: string, find: (db: Db) => Promise<string | null>): Check {
  return [topic, ({ db }) => find(db).then((text) => (text === null ? [] : [{ level: 'fail', topic, text }]))]
}

/** These also work before a migration. */
export const serverChecks: readonly Check[] = [
  ['postgres', ({ db }) => postgresSettings(db)],
  ['clocks', ({ db, clock, isDeployed }) => clockSkew(db, clock, isDeployed ? 'the app' : 'this machine')],
]

/** These come before all others on Millrace's tables, whose advice may need what is lost or hidden. */
export const lossChecks: readonly Check[] = [
  ['privileges', ({ db }) => rowSecurity(db)],
  failsOn('data', findLostData),
]

/** These need Millrace's tables. */
export const tableChecks: readonly Check[] = [
  ['installation', ({ db }) => foreignBindings(db)],
  ['offsets', ({ db }) => offsets(db)],
  ['sequences', ({ db }) => sequences(db)],
  ['restores', ({ db }) => restores(db)],
  ['horizon', ({ db, isDeployed }) => horizonHolders(db, !isDeployed)],
  ['snapshot', ({ db }) => readOldestSnapshot(db).then(explainSnapshot).then(snapshotFindings)],
  ['transactions', ({ db, isDeployed }) => keyHolders(db, !isDeployed)],
  ['transactions', ({ db }) => rightsOverTransactions(db)],
  ['transactions', ({ db }) => queuedCommits(db)],
  failsOn('citus', findCitusProblem),
  ['tables', ({ db }) => watchedTables(db)],
  ['encryption', async ({ db, sealer }) => (sealer === undefined ? [] : encryption(db, await sealer()))],
  ['targets', async ({ db, settings }) => (settings?.allowInsecureTargets ? insecureTargets(db) : [])],
  ['tenants', ({ db }) => unconfirmedWebhooks(db)],
  ['keys', ({ db }) => keysWithoutStreams(db)],
  ['jobs', ({ db }) => declaredJobs(db)],
  ['jobs', ({ db }) => forgottenWaits(db)],
  ['formats', ({ db }) => formats(db)],
  ['schemas', ({ db }) => brokenSchemas(db)],
  ['progress', ({ db, isDeployed }) => stalls(db, isDeployed)],
  ['progress', ({ db }) => slowdowns(db)],
  ['progress', ({ db }) => missingRateLimits(db)],
  ['stuck', ({ db }) => stuck(db)],
  ['readers', ({ db }) => readers(db)],
  ['disk', ({ db }) => disk(db)],
  ['clean-up', ({ db }) => missingCleanUp(db)],
]

/** Runs checks one after the other, and reports each as soon as it has ended. */
export async function runChecks(
  checks: readonly Check[],
  subject: Subject,
  report: (findings: Finding[]) => void,
): Promise<void> {
  for (const [topic, check] of checks) report(await attempt(topic, () => check(subject)))
}

/** Runs a check. If it throws, the error becomes a finding. */
export async function attempt(topic: string, check: () => Promise<Finding[]>): Promise<Finding[]> {
  try {
    return await check()
  } catch (error) {
    const words = error instanceof Error ? error.message : String(error)
    const code = isMillraceError(error) ? ` (${error.code})` : ''
    return [{ level: 'fail', topic, text: `${words}${code}` }]
  }
}
