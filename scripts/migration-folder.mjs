// The files that record the migrations in a folder: drizzle-kit's journal and snapshot, our hashes, and the list of names.
import { createHash } from 'node:crypto'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

export const journalOf = (folder) => join(folder, 'meta', '_journal.json')
export const hashesOf = (folder) => join(folder, 'meta', '_hashes.json')
export const readJson = (path) => JSON.parse(readFileSync(path, 'utf8'))
export const writeJson = (path, value) => writeFileSync(path, JSON.stringify(value, null, 2))
export const pathOf = (folder, { tag }) => join(folder, `${tag}.sql`)
export const textOf = (folder, entry) => readFileSync(pathOf(folder, entry), 'utf8').replaceAll('\r\n', '\n')
export const textsOf = (folder) => readJson(journalOf(folder)).entries.map((entry) => textOf(folder, entry))
export const snapshotsOf = (folder) =>
  readdirSync(join(folder, 'meta'))
    .filter((file) => file.endsWith('_snapshot.json'))
    .toSorted()
    .map((file) => join(folder, 'meta', file))
export const hashOf = (folder, entry) => createHash('sha256').update(textOf(folder, entry)).digest('hex')

/** @type {(idx: number, name: string) => string} */
export const tagOf = (idx, name) => `${String(idx).padStart(4, '0')}_${name}`

/** @type {(name: string) => void} */
export function assertName(name) {
  if (!/^\w+$/.test(name)) throw new Error('--name may only have letters, digits and underscores')
}

/** Says which older processes can keep running; src/postgres/db/migrate/migration-file.ts reads it. */
export const compatibleLine = (name) => `-- Compatible with processes that know ${name}.`

/** Databases store the hash of each migration, and Millrace refuses to run on them if the file is different. */
export function assertUnchanged(folder) {
  const { entries } = readJson(journalOf(folder))
  for (const [index, [tag, hash]] of Object.entries(readJson(hashesOf(folder))).entries())
    if (entries[index]?.tag !== tag || hashOf(folder, { tag }) !== hash)
      throw new Error(`Migration ${tag} was changed or removed. Restore it, and generate a new one instead`)
}

/** Bundled apps have no migration files, so the code gets their names. */
export const namesFile = 'src/postgres/db/migrate/migration-names.ts'

/** @type {(folder: string) => string} The text of {@link namesFile}. */
export function namesText(folder) {
  const names = Object.keys(readJson(hashesOf(folder))).map((name) => `  '${name}',\n`)
  return `// Written by \`npm run db:generate\`.\n\n/** The migrations of this version, in order. */\nexport const migrationNames: readonly string[] = [\n${names.join('')}]\n`
}
