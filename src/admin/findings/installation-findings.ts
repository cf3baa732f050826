import { sql } from 'drizzle-orm'
import type { Finding } from '../../base/api/diagnosis.ts'
import { isLocalDatabase } from '../../postgres/db/address/is-local.ts'
import { belongsToEnvironment, readOwner } from '../../postgres/db/environment.ts'
import type { Db } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { insecureTargetsText } from '../../webhooks/sending/targets/insecure-targets.ts'

export const namingAdvice: string =
  'Only if it is production, first set MILLRACE_ENVIRONMENT=production for every deployed process (Vercel and Netlify set their own), then run `millrace adopt --keep-identity --environment production`. Any other needs a name of its own: see `millrace adopt --help`'

/**
 * Asks for a name, without which some copies count as the original (W7). A local database is taken to be for development,
 * unless the process is named production.
 *
 * @param url null: a binding or a client has it
 */
export async function unnamed(db: Db, url: string | null): Promise<Finding[]> {
  if (db.environment !== 'production' && url !== null && isLocalDatabase(url, null)) return []
  const rows = await runQuery(
    db,
    sql`select 1 as one from ${db.tables.installation} i where i.environment is null and ${belongsToEnvironment(db)}`,
  )
  return rows.map(() => ({
    level: 'note',
    topic: 'environment',
    text: `the database has no name, so a copy can count as the original, and send real webhooks. ${namingAdvice}`,
  }))
}

/** For a process whose target guard is off. */
export async function insecureTargets(db: Db): Promise<Finding[]> {
  const name = (await readOwner(db)).environment ?? db.environment
  return name === 'production' ? [{ level: 'warn', topic: 'targets', text: insecureTargetsText }] : []
}
