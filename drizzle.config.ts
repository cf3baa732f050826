import { defineConfig } from 'drizzle-kit'
import { prepareDrizzleKit } from './scripts/drizzle-kit-commands.ts'
import { connectionStringOf } from './src/postgres/db/drivers/database-url.ts'
import { savedUrl } from './src/postgres/embedded/embedded-url.ts'

// `millrace migrate` finishes what `drizzle-kit migrate` installs, and does its upgrades. `push` and `drop` are refused.
const migrateUrl = prepareDrizzleKit()

// `drizzle-kit studio` connects to DATABASE_URL, or else to the database of a running `npm start`.
const { DATABASE_URL, MILLRACE_DATA_DIR } = process.env
const url =
  migrateUrl || (DATABASE_URL ? connectionStringOf(DATABASE_URL) : savedUrl(MILLRACE_DATA_DIR || '.millrace'))

export default defineConfig({
  dialect: 'postgresql',
  schema: './scripts/default-tables.cjs',
  out: './drizzle',
  schemaFilter: ['millrace'],
  // Drizzle skips what is older than its last record, so in an app's table, ours would hide the app's migrations
  migrations: { schema: 'millrace' },
  ...(url !== undefined && { dbCredentials: { url } }),
})
