import pg from 'pg'
import { createNodePostgresDb } from '../../src/postgres/db/drivers/node-postgres.ts'
import { migrate } from '../../src/postgres/db/migrate/migrate.ts'
import { readMigrationFiles } from '../../src/postgres/db/migrate/node-files.ts'

/** The schema of one run, and the direct address of its database. */
export interface OwnSchema {
  url: string
  schema: string
}

/** Runs `work` on a connection of its own. */
export async function withClient<T>(
  url: string,
  work: (client: pg.Client) => Promise<T>,
  name = 'millrace',
): Promise<T> {
  const client = new pg.Client({
    connectionString: url,
    connectionTimeoutMillis: 30_000,
    application_name: name,
  })
  // the next query fails with it
  client.on('error', () => {})
  await client.connect()
  try {
    return await work(client)
  } finally {
    await client.end()
  }
}

/** Its sessions have the schema's name, so that {@link dropSchema} finds them. */
export async function createSchema({ url, schema }: OwnSchema, signal: AbortSignal): Promise<string> {
  const db = createNodePostgresDb({ url, schema, applicationName: schema })
  try {
    const { applied } = await migrate(db, { files: await readMigrationFiles(), signal })
    return `${applied.length} migrations`
  } finally {
    await db.close()
  }
}

export function dropSchema({ url, schema }: OwnSchema): Promise<void> {
  return withClient(url, async (client) => {
    // a migration that has lost its client would still commit, and could bring the schema back
    await client.query(
      `select pg_catalog.pg_terminate_backend(pid, 30000) from pg_catalog.pg_stat_activity
        where application_name = $1 and usename = session_user and state <> 'idle'`,
      [schema],
    )
    for (let attempt = 1; ; attempt++) {
      try {
        return void (await client.query(`drop schema if exists ${schema} cascade`))
      } catch (error) {
        // it can deadlock with a statement that an interrupted check has left running
        if (attempt === 5 || (error as pg.DatabaseError).code !== '40P01')
          throw new Error(`run \`drop schema ${schema} cascade\` yourself`, { cause: error })
      }
    }
  })
}
