import { existsSync } from 'node:fs'
import { attempt, lossChecks, runChecks, serverChecks, tableChecks } from '../../admin/findings/checks.ts'
import { unnamed } from '../../admin/findings/installation-findings.ts'
import type { Finding } from '../../base/api/diagnosis.ts'
import { encryptionKeyFile, readLocalKey } from '../../runtime/node/local-keys.ts'
import { createSealer, type Sealer } from '../../webhooks/sealing/seal.ts'
import { createClient } from '../../client/client.ts'
import { settingsIn } from '../chosen-database.ts'
import { findServer } from '../connection.ts'
import type { Cli, Io } from '../io.ts'
import { findOtherDatabase } from '../other-database.ts'
import type { OpenedDatabase } from '../../runtime/node/open-database.ts'
import { version } from '../../base/api/version.ts'
import { printableJson } from '../printable.ts'
import { createStyle } from '../style.ts'
import type { Settings } from '../../admin/settings/settings.ts'
import { withDatabase } from '../with-database.ts'
import { addressFindings } from './address-findings.ts'
import { installation, migrations, serverVersion } from './database-findings.ts'
import { checkDeployed, type Target } from './deployed-findings.ts'
import { findingLine } from './finding.ts'
import { privileges } from './privilege-findings.ts'
import { egressProxy } from './proxy-findings.ts'
import { wakes } from './wake-findings.ts'

/** Long enough for a distant server. */
const serverMs = 5000

/** Runs all checks, or those of a deployed app, and prints each finding as soon as it is known. */
export async function runDoctor(cli: Cli, json: boolean, target?: Target): Promise<void> {
  const { io } = cli
  const style = createStyle(io.stdout, io.env)
  const report = (findings: Finding[]): void => {
    for (const finding of findings) {
      if (finding.level === 'fail') cli.exitCode = 1
      io.stdout.write(json ? `${printableJson(finding)}\n` : findingLine(finding, style))
    }
  }
  const text = `Millrace ${version} on Node ${process.versions.node}, ${process.platform}`
  report([{ level: 'ok', topic: 'version', text }])
  if (target !== undefined) return checkDeployed(io, target, report)
  report(await httpServer(io))
  report(await attempt('proxy', () => egressProxy(io.env)))
  report(await attempt('database', () => database(io, report)))
}

/** The database works without a server, so a missing one is only a warning. */
async function httpServer(io: Io): Promise<Finding[]> {
  const topic = 'server'
  const { url, key } = findServer(io.env, io.sources)
  try {
    const client = createClient({ url, key: key?.value ?? null, fetch: io.fetch, timeoutMs: serverMs })
    const health = await client.health({ signal: io.signal })
    const mode = health.mode === undefined ? '' : `, wakes: ${health.mode}`
    if (health.ready)
      return [{ level: 'ok', topic, text: `${url} is ready${mode}` }, ...(await keyFinding(client, key))]
    const delivery = health.delivery === undefined ? '' : `, delivery: ${health.delivery}`
    const problem = `database: ${health.database}, migrations: ${health.migrations}${delivery}`
    return [{ level: 'fail', topic, text: `${url} responds, but is not ready (${problem})` }]
  } catch (error) {
    return [{ level: 'warn', topic, text: error instanceof Error ? error.message : String(error) }]
  }
}

async function keyFinding(
  client: ReturnType<typeof createClient>,
  key: ReturnType<typeof findServer>['key'],
): Promise<Finding[]> {
  const topic = 'key'
  if (key === null) return [{ level: 'warn', topic, text: 'no API key: set MILLRACE_KEY' }]
  return attempt(topic, async () => {
    await client.webhooks.list({ limit: 1 })
    return [{ level: 'ok', topic, text: `the server accepts the key from ${key.source}` }]
  })
}

/** Without DATABASE_URL, the database is the embedded one. A check must not create it. */
function missingFolder(io: Io): Finding[] | null {
  const { databaseUrl, dataDir } = settingsIn(io)
  if (databaseUrl !== null || existsSync(dataDir)) return null
  const text = `DATABASE_URL is not set, and there is no embedded database in ${dataDir}: set it, or start one with \`millrace dev\``
  return [{ level: 'fail', topic: 'database', text }]
}

/** `millrace dev` keeps its own key in the data folder. */
async function sealerOf({
  encryptionKey,
  dataDir,
  previousEncryptionKeys,
}: Settings): Promise<Sealer | null> {
  const current = encryptionKey ?? (await readLocalKey(dataDir, encryptionKeyFile))
  return current === null ? null : createSealer({ current, previous: previousEncryptionKeys })
}

async function database(io: Io, report: (findings: Finding[]) => void): Promise<Finding[]> {
  const missing = missingFolder(io)
  if (missing !== null) return missing

  async function check({ db, description }: OpenedDatabase, settings: Settings): Promise<Finding[]> {
    report(await serverVersion(db, description))
    report(addressFindings(settings))
    const other = await findOtherDatabase(db, settings, io.signal)
    if (other !== null) report([{ level: 'warn', topic: 'pooler', text: other.problem }])
    const sealer = settings.databaseUrl === null ? undefined : () => sealerOf(settings)
    const subject = { db, clock: io.clock, sealer, settings, isDeployed: false }
    await runChecks(serverChecks, subject, report)
    const state = await attempt('migrations', () => migrations(db))
    report(state)
    report(await attempt('wakes', () => wakes(db, settings, io.signal)))
    if (state.some(({ level }) => level === 'fail')) return []
    await runChecks(lossChecks, subject, report)
    report(await attempt('privileges', () => privileges(db)))
    report(await attempt('installation', () => installation(db)))
    if (settings.databaseUrl !== null)
      report(await attempt('environment', () => unnamed(db, settings.databaseUrl)))
    await runChecks(tableChecks, subject, report)
    return []
  }

  await withDatabase(io, 'millrace doctor', async (opened, settings) => {
    const failed = await attempt('database', () => check(opened, settings))
    report(failed.map((finding) => ({ ...finding, text: `${opened.description}: ${finding.text}` })))
  })
  return []
}
