import { sql } from 'drizzle-orm'
import type { Settings } from '../admin/settings/settings.ts'
import { readApplied } from '../postgres/db/migrate/read-state.ts'
import type { Db } from '../postgres/db/port.ts'
import { runQuery } from '../postgres/db/run.ts'
import { describeAddress } from '../runtime/node/open-database.ts'

/** The database at the direct address, if it isn't the one of DATABASE_URL. */
export interface OtherDatabase {
  description: string
  isMigrated: boolean
  /** Whether the database of DATABASE_URL has the tables. */
  isPooledMigrated: boolean
  problem: string
}

/** The parts of `database_identity`, which a new database lacks. They don't depend on the role, or on a pooler's alias. */
const identityParts = [
  'select d.oid::text as part from pg_catalog.pg_database d where d.datname = pg_catalog.current_database()',
  `select pg_catalog.current_setting('neon.branch_id'::text, true) as part`,
  // last, because some services hide it
  'select c.system_identifier::text as part from pg_catalog.pg_control_system() c',
]

/** Asks both addresses which database they lead to. Null: the same one, or one of them doesn't tell. */
export async function findOtherDatabase(
  db: Db,
  { databaseUrl, directUrl }: Settings,
  signal?: AbortSignal,
): Promise<OtherDatabase | null> {
  if (databaseUrl === null || directUrl === null || directUrl === databaseUrl) return null
  const direct = await db.connectDirect({ signal }).catch(() => null)
  if (direct === null) return null
  try {
    for (const statement of identityParts) {
      const [ofPooled] = await runQuery<{ part: string | null }>(db, sql.raw(statement))
      const [ofDirect] = await direct.query(statement)
      if (ofPooled?.part === ofDirect?.part) continue
      const description = describeAddress(directUrl)
      return {
        description,
        isMigrated: (await readApplied((text) => direct.query(text), db.schema)).length > 0,
        isPooledMigrated: await readApplied((text) => runQuery(db, sql.raw(text)), db.schema).then(
          (applied) => applied.length > 0,
          // the app's role may lack the grant
          () => true,
        ),
        problem: `DATABASE_URL (${describeAddress(databaseUrl)}) and DATABASE_URL_UNPOOLED (${description}) lead to different databases: correct one of them`,
      }
    }
    return null
  } catch {
    return null
  } finally {
    await direct.close()
  }
}
