// Compresses the migrations for the package. Each repeats the functions that it changes, so as files they would take a
// quarter of it. src/postgres/db/migrate/node-files.ts reads the archive.
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { gzipSync } from 'node:zlib'

const folder = fileURLToPath(new URL('../drizzle', import.meta.url))

/** It is beside the journal, because a bundled app copies that folder and passes it to `readMigrationFiles`. */
export const migrationsArchive = join(folder, 'migrations.json.gz')

export function archiveMigrations() {
  const texts = readdirSync(folder)
    .filter((file) => /^\d.*\.sql$/.test(file))
    .sort()
    .map((file) => [basename(file, '.sql'), readFileSync(join(folder, file), 'utf8')])
  const archive = gzipSync(JSON.stringify(Object.fromEntries(texts)))
  // tests pack at the same time, and must not see half of the file
  if (!existsSync(migrationsArchive) || !archive.equals(readFileSync(migrationsArchive)))
    writeFileSync(migrationsArchive, archive)
}
