import { missingGrants } from '../postgres/db/grants/check-grants.ts'
import { grantStatements, publishGrantStatements } from '../postgres/db/grants/grant-statements.ts'
import { assertMigrated } from '../postgres/db/migrate/check-migrations.ts'
import { readMigrationFiles } from '../postgres/db/migrate/node-files.ts'
import { readSettings } from '../admin/settings/settings.ts'
import type { Cli, Io } from './io.ts'
import { createStyle } from './style.ts'
import { usageError } from './usage-error.ts'
import { withDatabase } from './with-database.ts'

/** The options of `millrace grants`. */
export interface GrantsFlags {
  role?: string
  schema?: string
  check?: boolean
  publishOnly?: boolean
}

/** Prints the GRANTs as a script for psql. */
export async function printGrants(io: Io, { role, schema, publishOnly }: GrantsFlags): Promise<void> {
  if (role === undefined) throw usageError('the role is missing: add --role')
  const statements = publishOnly === true ? publishGrantStatements : grantStatements
  for (const statement of statements(role, schemaOf(io, schema))) io.stdout.write(`${statement};\n`)
}

/** Asks the database which grants the role is missing. */
export async function checkGrants(cli: Cli, { role, schema, publishOnly }: GrantsFlags): Promise<void> {
  const env = { ...cli.io.env, MILLRACE_SCHEMA: schemaOf(cli.io, schema) }
  const io = { ...cli.io, env }
  await withDatabase(io, 'millrace grants', async ({ db, description }) => {
    const style = createStyle(io.stdout, io.env)
    const lacking = await missingGrants(db, role)
    for (const grant of lacking) io.stdout.write(`${style.red('lacks')} ${grant}\n`)
    if (lacking.length > 0 && publishOnly === true)
      io.stderr.write(
        '--check ignores --publish-only: a role that only publishes does not need all of these.\n',
      )
    if (lacking.length > 0) cli.exitCode = 1
    else {
      // missing tables have no grants to check
      await assertMigrated(db, await readMigrationFiles())
      io.stdout.write(
        `${style.green('✓')} ${role ?? 'the role'} has all grants that Millrace needs: ${description}\n`,
      )
    }
  })
}

function schemaOf(io: Io, schema: string | undefined): string {
  return readSettings({ ...io.env, ...(schema && { MILLRACE_SCHEMA: schema }) }).schema
}
