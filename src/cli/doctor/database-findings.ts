import { sql } from 'drizzle-orm'
import { toNumber } from '../../postgres/db/decode.ts'
import { changedRoutines } from '../../postgres/db/migrate/changed-routines.ts'
import { checkMigrations } from '../../postgres/db/migrate/check-migrations.ts'
import { format1Text } from '../../postgres/db/migrate/format-1/recognize.ts'
import { findLostSchema } from '../../postgres/db/migrate/lost-data.ts'
import { lackingText } from '../../postgres/db/migrate/objects.ts'
import { readMigrationFiles } from '../../postgres/db/migrate/node-files.ts'
import { migrationsText } from '../../postgres/db/migrate/plan.ts'
import { readOwner } from '../../postgres/db/environment.ts'
import type { Db } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import type { Finding } from '../../base/api/diagnosis.ts'

/** Postgres 14 is the oldest version that the SQL functions support. */
const oldestVersion = 140_000

/** Whether the server answers, how fast, and whether it is one that Millrace can use. */
export async function serverVersion(db: Db, description: string): Promise<Finding[]> {
  // the first query includes the time to connect
  await runQuery(db, sql`select 1`)
  const startedAt = performance.now()
  const [row] = await runQuery<{ number: string; version: string; standby: boolean }>(
    db,
    sql`select current_setting('server_version_num') as number, current_setting('server_version') as version,
      pg_is_in_recovery() as standby`,
  )
  const tookMs = (performance.now() - startedAt).toFixed(1)
  const number = toNumber(row?.number)
  const findings: Finding[] = [
    { level: 'ok', topic: 'database', text: `${description} answers in ${tookMs} ms (${db.driver})` },
    {
      level: number >= oldestVersion ? 'ok' : 'fail',
      topic: 'version',
      text: `Postgres ${row?.version}${number >= oldestVersion ? '' : ': Millrace needs 14 or newer'}`,
    },
  ]
  if (row?.standby === true) {
    findings.push({ level: 'fail', topic: 'standby', text: 'this is a standby: Millrace needs the primary' })
  }
  return findings
}

/** Whether the tables match this version. */
export async function migrations(db: Db): Promise<Finding[]> {
  const topic = 'migrations'
  const fail = (text: string): Finding[] => [{ level: 'fail', topic, text }]
  const files = await readMigrationFiles()
  const { already, missing, changed, newer, unknown, lacking, format } = await checkMigrations(db, files)
  if (format === 1) return fail(format1Text(db.schema))
  const where = `in schema ${db.schema}`
  if (changed.length > 0)
    return fail(`${changed.join(', ')} ${where}: the files have changed since they were applied`)
  if (unknown.length > 0)
    return fail(
      `${unknown.join(', ')} ${where}: from a newer version of Millrace, which is not compatible with this one`,
    )
  if (lacking.length > 0) return fail(lackingText(lacking, db.schema))
  const lost = already.length === 0 ? await findLostSchema(db) : null
  if (lost !== null) return fail(lost)
  if (missing.length > 0) return fail(`${migrationsText(missing)} missing ${where}: run \`millrace migrate\``)
  const altered = newer.length > 0 ? [] : await changedRoutines(db, files)
  if (altered.length > 0)
    return fail(`${altered.join(', ')} ${where}: changed since the migrations created it`)
  const beside =
    newer.length === 0
      ? ''
      : `; ${newer.join(', ')} too, from a newer version of Millrace that is compatible with this one`
  return [{ level: 'ok', topic, text: `all ${already.length} applied ${where}${beside}` }]
}

/** Which installation the database belongs to, and whether this process may use it (W7). */
export async function installation(db: Db): Promise<Finding[]> {
  const { installationId, environment, problem } = await readOwner(db)
  const text = `${installationId}, environment ${environment ?? 'not named'}`
  return [{ level: problem === null ? 'ok' : 'fail', topic: 'installation', text: problem ?? text }]
}
