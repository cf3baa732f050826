// Prints where `drizzle-kit migrate` may apply the migrations. It is a program, because a configuration can't await.
import pg from 'pg'
import { silentLog } from '../src/base/ports/system-ports.ts'
import { assertOneDatabaseIn, settingsIn } from '../src/cli/chosen-database.ts'
import { findOtherDatabase } from '../src/cli/other-database.ts'
import { createProcessIo } from '../src/cli/process-io.ts'
import { connectionStringOf } from '../src/postgres/db/drivers/database-url.ts'
import { defaultSchema } from '../src/postgres/schema/tables.ts'
import { withEnvFiles } from '../src/runtime/node/env-files.ts'
import { openDatabase } from '../src/runtime/node/open-database.ts'

/** The address that `millrace migrate` uses, or why Drizzle's migrator can't do the work there. */
export type Target = { url: string } | { reason: string }

async function findTarget(): Promise<Target> {
  const io = { ...createProcessIo(), ...withEnvFiles(process.env, '.', () => {}) }
  assertOneDatabaseIn(io)
  const settings = settingsIn(io)
  const address = settings.directUrl ?? settings.databaseUrl
  if (address === null) return { reason: "can't start the embedded database" }
  if (settings.schema !== defaultSchema) return { reason: 'would ignore MILLRACE_SCHEMA' }
  if (settings.databaseCa) return { reason: 'would ignore MILLRACE_DATABASE_CA' }
  const { db, close } = await openDatabase(settings, { log: silentLog, applicationName: 'millrace migrate' })
  if (await findOtherDatabase(db, settings).finally(close)) return { reason: 'would ignore DATABASE_URL' }
  const url = connectionStringOf(address)
  const { hasSchema, encoding } = await inspect(url)
  if (encoding !== 'UTF8') return { reason: `would send comments that the encoding ${encoding} may lack` }
  if (!hasSchema) return { url }
  return {
    reason:
      "can't upgrade the existing schema: it would repeat migrations, hold all their locks at once, and extend no grants",
  }
}

async function inspect(connectionString: string): Promise<{ hasSchema: boolean; encoding: string }> {
  const client = new pg.Client({ connectionString, connectionTimeoutMillis: 30_000 })
  await client.connect()
  const found = client.query(
    `select exists (select from pg_catalog.pg_namespace where nspname = $1::name) as "hasSchema",
      pg_catalog.getdatabaseencoding()::text as encoding`,
    [defaultSchema],
  )
  return (await found.finally(() => client.end())).rows[0]
}

// `millrace migrate` explains a failure, and drizzle-kit doesn't
console.log(JSON.stringify(await findTarget().catch(() => ({ reason: "can't connect with these settings" }))))
