// Writes one migration for all changes since the last one: to the tables in src/postgres/schema, to drizzle/tables.sql and to the
// functions in drizzle/functions, and a second one for drizzle/views. It works on a copy, so a failure leaves nothing behind.
// It also completes a migration that `drizzle-kit generate` wrote. The settings are in drizzle.config.ts.
// It keeps the list of the migrations' names and docs/public/schema.sql up to date.
//   --name NAME      what the migration does, for its file name
//   --oldest NAME    needed if something is dropped: the first migration whose processes don't use it any more
//   --check          write nothing, and fail if there are changes
//   --folder FOLDER  default: `out` of the settings
import { spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { tsImport } from 'tsx/esm/api'
import { schemaText } from './schema-file.mjs'
import { breakpoint, changedParts, readSources } from './sql-sources.mjs'

const root = fileURLToPath(new URL('..', import.meta.url))
const { default: config } = await tsImport('../drizzle.config.ts', import.meta.url)

const { values: flags } = parseArgs({
  options: {
    name: { type: 'string', default: 'changes' },
    oldest: { type: 'string' },
    check: { type: 'boolean', default: false },
    folder: { type: 'string', default: join(root, config.out) },
  },
})

const journalOf = (folder) => join(folder, 'meta', '_journal.json')
const hashesOf = (folder) => join(folder, 'meta', '_hashes.json')
const readJson = (path) => JSON.parse(readFileSync(path, 'utf8'))
const writeJson = (path, value) => writeFileSync(path, JSON.stringify(value, null, 2))
const pathOf = (folder, { tag }) => join(folder, `${tag}.sql`)
const textOf = (folder, entry) => readFileSync(pathOf(folder, entry), 'utf8').replaceAll('\r\n', '\n')
const hashOf = (folder, entry) => createHash('sha256').update(textOf(folder, entry)).digest('hex')

/** Databases store the hash of each migration, and Millrace refuses to run on them if the file is different. */
function assertUnchanged(folder) {
  const { entries } = readJson(journalOf(folder))
  for (const [index, [tag, hash]] of Object.entries(readJson(hashesOf(folder))).entries())
    if (entries[index]?.tag !== tag || hashOf(folder, { tag }) !== hash)
      throw new Error(`Migration ${tag} was changed or removed. Restore it, and generate a new one instead`)
}

/**
 * Runs drizzle-kit and returns the entry of the migration that it wrote; undefined: the tables have not changed.
 */
function generateTables(folder, known, name) {
  // drizzle-kit accepts either a file of settings or --out
  const settings = `${folder}.json`
  writeJson(settings, { ...config, out: `./${relative(root, folder)}`, dbCredentials: undefined })
  const program = join(root, 'node_modules', 'drizzle-kit', 'bin.cjs')
  const args = [program, 'generate', `--config=${settings}`, `--name=${name}`]
  const run = (stdio) => spawnSync(process.execPath, args, { cwd: root, encoding: 'utf8', stdio })
  // without input, it fails if a change is ambiguous, instead of waiting for an answer
  const { stdout, stderr } = run(['ignore', 'pipe', 'pipe'])
  if (/No schema changes/.test(stdout)) return undefined
  const added = () => readJson(journalOf(folder)).entries[known]
  if (added() === undefined && process.stdin.isTTY && !flags.check) run('inherit')
  if (added() === undefined) throw new Error(`drizzle-kit did not finish:\n${stdout}${stderr}`)
  return added()
}

/** Adds an entry for a migration that changes no table. drizzle-kit continues from the existing snapshot. */
function addEntry(folder, name) {
  const journal = readJson(journalOf(folder))
  const { idx, version } = journal.entries.at(-1)
  const tag = `${String(idx + 1).padStart(4, '0')}_${name}`
  const entry = { idx: idx + 1, version, when: Date.now(), tag, breakpoints: true }
  writeJson(journalOf(folder), { ...journal, entries: [...journal.entries, entry] })
  writeFileSync(pathOf(folder, entry), '')
  return entry
}

/** Statements that may break older processes. */
const breaking =
  /^(DROP (?!INDEX)|ALTER TABLE .* (DROP COLUMN|RENAME|SET NOT NULL|SET DATA TYPE)|ALTER TABLE .* ADD COLUMN (?!.*(DEFAULT|GENERATED)).* NOT NULL).*$/m

/** Says which older processes can keep running; src/postgres/db/migrate/migration-file.ts reads it. */
const compatibleLine = (name) => `-- Compatible with processes that know ${name}.`

function oldestFor(previous, statements) {
  if (flags.oldest !== undefined) {
    if (readdirSync(flags.folder).includes(`${flags.oldest}.sql`)) return flags.oldest
    throw new Error(`--oldest: there is no migration ${flags.oldest}`)
  }
  const lost = breaking.exec(statements)
  if (lost !== null)
    throw new Error(
      `"${lost[0]}" may break older processes that are still running. Name the migration that a process must know to do without it: --oldest NAME`,
    )
  return /^-- Compatible with processes that know (\w+)\.$/m.exec(previous)[1]
}

/** Adds our parts and the line about older processes to drizzle-kit's statements, and records the hash. */
function complete(folder, entry, ours) {
  const hashes = readJson(hashesOf(folder))
  const theirs = textOf(folder, entry).split(/\s*--> statement-breakpoint\s*/)
  const parts = [...theirs, ...ours].map((part) => part.trim()).filter((part) => part !== '')
  const previous = textOf(folder, { tag: Object.keys(hashes).at(-1) })
  const oldest = oldestFor(previous, parts.join('\n').replace(/AS \$\$[^]*?\$\$/g, ''))
  writeFileSync(pathOf(folder, entry), `${compatibleLine(oldest)}\n${parts.join(breakpoint)}\n`)
  writeJson(hashesOf(folder), { ...hashes, [entry.tag]: hashOf(folder, entry) })
}

/** Brings the migrations in the folder up to date, and returns the entries of those that it wrote. */
function addMigrations(folder, name) {
  const { entries } = readJson(journalOf(folder))
  const earlier = entries.map((entry) => textOf(folder, entry))
  const parts = changedParts(readSources(folder), earlier)
  const views = parts.filter((part) => part.startsWith('-- From drizzle/views/'))
  const ours = parts.filter((part) => !views.includes(part))
  const drafts = entries.slice(Object.keys(readJson(hashesOf(folder))).length)
  const tables = generateTables(folder, entries.length, name)
  if (tables !== undefined) drafts.push(tables)
  if (drafts.length === 0 && ours.length > 0) drafts.push(addEntry(folder, name))
  for (const entry of drafts) complete(folder, entry, entry === drafts.at(-1) ? ours : [])
  // Its readers hold the view while they wait for a table, so a migration that has locked one would hardly ever get it.
  if (views.length > 0) {
    drafts.push(addEntry(folder, drafts.length === 0 ? name : `${name}_view`))
    complete(folder, drafts.at(-1), views)
  }
  return drafts
}

/** drizzle-kit only compares with the last snapshot, and each is as long as all tables together. */
function keepLastSnapshot(folder) {
  const meta = join(folder, 'meta')
  const snapshots = readdirSync(meta)
    .filter((file) => file.endsWith('_snapshot.json'))
    .toSorted()
  for (const file of snapshots.slice(0, -1)) rmSync(join(meta, file))
}

/** @type {(file: string, text: string) => void} With --check, it fails instead if the file has another text. */
function writeGenerated(file, text) {
  const path = join(root, file)
  if (!flags.check) writeFileSync(path, text)
  else if (readFileSync(path, 'utf8').replaceAll('\r\n', '\n') !== text)
    throw new Error(`${file} is out of date: run \`npm run db:generate\``)
}

/** Bundled apps have no migration files, so the code gets their names. Only for the package's own migrations. */
function writeNames() {
  const names = Object.keys(readJson(hashesOf(flags.folder))).map((name) => `  '${name}',\n`)
  const text = `// Written by \`npm run db:generate\`.\n\n/** The migrations of this version, in order. */\nexport const migrationNames: readonly string[] = [\n${names.join('')}]\n`
  writeGenerated('src/postgres/db/migrate/migration-names.ts', text)
}

// inside the package, since drizzle-kit only accepts a relative folder
const scratch = mkdtempSync(join(root, 'node_modules', '.migrations-'))
const copy = join(scratch, 'drizzle')
try {
  if (!/^\w+$/.test(flags.name)) throw new Error('--name may only have letters, digits and underscores')
  assertUnchanged(flags.folder)
  cpSync(flags.folder, copy, { recursive: true })
  const written = addMigrations(copy, flags.name)
  if (written.length === 0)
    console.log('The migrations make all that src/postgres/schema and drizzle/functions declare.')
  else if (flags.check) {
    console.error(
      `Something has changed without a migration: run \`npm run db:generate\`. It would be:\n${written.map((entry) => textOf(copy, entry)).join('')}`,
    )
    process.exitCode = 1
  } else {
    cpSync(copy, flags.folder, { recursive: true })
    keepLastSnapshot(flags.folder)
    for (const entry of written) console.log(`Wrote ${relative(process.cwd(), pathOf(flags.folder, entry))}`)
  }
  if (flags.folder === join(root, config.out)) {
    writeNames()
    const tables = await tsImport(`../${config.schema}`, import.meta.url)
    writeGenerated('docs/public/schema.sql', await schemaText(flags.folder, tables))
  }
} catch (error) {
  console.error(error.message)
  process.exitCode = 1
} finally {
  rmSync(scratch, { recursive: true, force: true })
}
