import { existsSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { gunzipSync } from 'node:zlib'
import { MillraceError } from '../../../base/errors/millrace-error.ts'
import type { MigrationFile } from './migration-file.ts'

const journalPath = join('meta', '_journal.json')

/**
 * Reads the migrations of this version, in the order of drizzle-kit's journal.
 *
 * @param folder default: the package's own `drizzle/`
 */
export async function readMigrationFiles(folder: string = packagedFolder()): Promise<MigrationFile[]> {
  const journal = JSON.parse(await readFile(join(folder, journalPath), 'utf8')) as Journal
  const entries = journal.entries.toSorted((a, b) => a.idx - b.idx)
  const archived = await readArchive(folder, entries)
  return Promise.all(entries.map(({ tag }) => readMigration(folder, tag, archived[tag])))
}

interface Journal {
  entries: { idx: number; tag: string }[]
}

/** The package has the SQL only in an archive, by name. A checkout has the files, which can be newer than its archive. */
async function readArchive(folder: string, entries: Journal['entries']): Promise<Record<string, string>> {
  const path = join(folder, 'migrations.json.gz')
  if (!existsSync(path) || entries.every(({ tag }) => existsSync(join(folder, `${tag}.sql`)))) return {}
  return JSON.parse(gunzipSync(await readFile(path)).toString('utf8')) as Record<string, string>
}

async function readMigration(folder: string, name: string, archived?: string): Promise<MigrationFile> {
  const text = archived ?? (await readFile(join(folder, `${name}.sql`), 'utf8'))
  // a checkout on Windows can have other line endings, which must not change the hash
  return { name, sql: text.replaceAll('\r\n', '\n') }
}

/** Sources and build have different depths below the package, so this looks for the folder upwards. */
function packagedFolder(): string {
  let current = dirname(fileURLToPath(import.meta.url))
  while (!existsSync(join(current, 'drizzle', journalPath))) {
    const parent = dirname(current)
    if (parent === current)
      throw new MillraceError('INTERNAL', 'the migration files of this version are missing')
    current = parent
  }
  return join(current, 'drizzle')
}
