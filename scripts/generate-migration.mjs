// Writes one migration for all changes since the last one: to the tables in src/postgres/schema, to drizzle/tables.sql and to the
// functions in drizzle/functions, and a second one for drizzle/views. It works on a copy, so a failure leaves nothing behind.
// It also completes a migration that `drizzle-kit generate` wrote. The settings are in drizzle.config.ts.
// It delays drops by one release: see delayed-drops.mjs.
// It keeps the list of the migrations' names up to date.
//   --name NAME      what the migration does, for its file name
//   --oldest NAME    the last migration of the last release (default: `oldestProcess`). Give it to confirm that its processes
//                    survive a statement that could break them
//   --check          write nothing, and fail if there are changes
//   --folder FOLDER  default: `out` of the settings
import { spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { tsImport } from 'tsx/esm/api'
import { assertOptionalColumns, delayDrops, delayedDrops } from './delayed-drops.mjs'
import {
  assertName,
  assertUnchanged,
  compatibleLine,
  hashesOf,
  hashOf,
  journalOf,
  namesFile,
  namesText,
  pathOf,
  readJson,
  snapshotsOf,
  tagOf,
  textOf,
  textsOf,
  writeJson,
} from './migration-folder.mjs'
import { breakpoint, changedParts, readSources } from './sql-sources.mjs'

const root = fileURLToPath(new URL('..', import.meta.url))
const { default: config } = await tsImport('../drizzle.config.ts', import.meta.url)
const { oldestProcess } = await tsImport('../src/postgres/db/migrate/older-processes.ts', import.meta.url)

const { values: flags } = parseArgs({
  options: {
    name: { type: 'string', default: 'changes' },
    oldest: { type: 'string' },
    check: { type: 'boolean', default: false },
    folder: { type: 'string', default: join(root, config.out) },
  },
})

const oldest = flags.oldest ?? oldestProcess.knows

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
  const tag = tagOf(idx + 1, name)
  const entry = { idx: idx + 1, version, when: Date.now(), tag, breakpoints: true }
  writeJson(journalOf(folder), { ...journal, entries: [...journal.entries, entry] })
  writeFileSync(pathOf(folder, entry), '')
  return entry
}

/** Statements that may break older processes. */
const breaking =
  /^(DROP (?!INDEX)|ALTER TABLE .* (DROP COLUMN|RENAME|SET NOT NULL|SET DATA TYPE)|ALTER TABLE .* ADD COLUMN (?!.*(DEFAULT|GENERATED)).* NOT NULL).*$/m

function assertHarmless(parts) {
  const lost = breaking.exec(parts.join('\n').replace(/AS \$\$[^]*?\$\$/g, ''))
  if (lost !== null && flags.oldest === undefined)
    throw new Error(
      `"${lost[0]}" may break the last release's processes. If it doesn't, confirm that with --oldest ${oldest}`,
    )
}

/**
 * The drops that the last release can do without: those that it has delayed itself, and those of a function that was already
 * dropped once since then. Such a function has the name of an older one, so the processes of older releases would call it.
 */
function dueDrops(folder) {
  const released = readJson(journalOf(folder)).entries.findIndex(({ tag }) => tag === oldest)
  if (released === -1) throw new Error(`--oldest: there is no migration ${oldest}`)
  const texts = textsOf(folder)
  const unreleased = new Set(texts.slice(released + 1).flatMap((text) => text.split('\n')))
  return [...delayedDrops(texts)].flatMap(([drop, index]) =>
    index <= released || unreleased.has(drop) ? drop : [],
  )
}

/** Adds the due drops, our parts and the line about older processes to drizzle-kit's statements, and records the hash. */
function complete(folder, entry, ours) {
  const theirs = textOf(folder, entry).split(/\s*--> statement-breakpoint\s*/)
  const parts = [...theirs, ...ours].map((part) => delayDrops(part.trim())).filter((part) => part !== '')
  assertHarmless(parts)
  assertOptionalColumns(parts, readJson(snapshotsOf(folder)[0]))
  const text = [...dueDrops(folder), ...parts].join(breakpoint)
  writeFileSync(pathOf(folder, entry), `${compatibleLine(oldest)}\n${text}\n`)
  writeJson(hashesOf(folder), { ...readJson(hashesOf(folder)), [entry.tag]: hashOf(folder, entry) })
}

/** Brings the migrations in the folder up to date, and returns the entries of those that it wrote. */
function addMigrations(folder, name) {
  const { entries } = readJson(journalOf(folder))
  const parts = changedParts(readSources(folder), textsOf(folder))
  const views = parts.filter((part) => part.startsWith('-- From drizzle/views/'))
  const ours = parts.filter((part) => !views.includes(part))
  const drafts = entries.slice(Object.keys(readJson(hashesOf(folder))).length)
  const tables = generateTables(folder, entries.length, name)
  if (tables !== undefined) drafts.push(tables)
  if (drafts.length === 0 && ours.length + dueDrops(folder).length > 0) drafts.push(addEntry(folder, name))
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
  for (const path of snapshotsOf(folder).slice(0, -1)) rmSync(path)
}

/** Only for the package's own migrations. */
function writeNames() {
  const text = namesText(flags.folder)
  if (!flags.check) writeFileSync(join(root, namesFile), text)
  else if (readFileSync(join(root, namesFile), 'utf8').replaceAll('\r\n', '\n') !== text)
    throw new Error(`${namesFile} is out of date: run \`npm run db:generate\``)
}

// inside the package, since drizzle-kit only accepts a relative folder
const scratch = mkdtempSync(join(root, 'node_modules', '.migrations-'))
const copy = join(scratch, 'drizzle')
try {
  assertName(flags.name)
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
  if (flags.folder === join(root, config.out)) writeNames()
} catch (error) {
  console.error(error.message)
  process.exitCode = 1
} finally {
  rmSync(scratch, { recursive: true, force: true })
}
