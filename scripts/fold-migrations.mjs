// Folds the migrations since the last release into as few as fold-plan.mjs allows. It checks everything before it writes.
//   --name NAME      what the migrations do, for their file names
//   --oldest NAME    the last released migration (default: `oldestProcess`). Give it to confirm that no later one is released
//   --folder FOLDER  default: drizzle
import { spawnSync } from 'node:child_process'
import { renameSync, rmSync, writeFileSync } from 'node:fs'
import { basename, join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { tsImport } from 'tsx/esm/api'
import { planFold } from './fold-plan.mjs'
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
  textsOf,
  writeJson,
} from './migration-folder.mjs'
import { breakpoint } from './sql-sources.mjs'

const root = fileURLToPath(new URL('..', import.meta.url))
const { oldestProcess } = await tsImport('../src/postgres/db/migrate/older-processes.ts', import.meta.url)
const { namesOf } = await tsImport('../src/postgres/db/migrate/migration-file.ts', import.meta.url)

const { values: flags } = parseArgs({
  options: {
    name: { type: 'string', default: 'changes' },
    oldest: { type: 'string' },
    folder: { type: 'string', default: join(root, 'drizzle') },
  },
})
const { folder, oldest = oldestProcess.knows } = flags

/** @typedef {{ name: string, sql: string }} File */

/** @returns {[released: File[], unreleased: File[]]} */
function readFiles() {
  const { version } = readJson(join(root, 'package.json'))
  if (flags.oldest === undefined && version !== oldestProcess.version)
    throw new Error(
      `\`oldestProcess\` is ${oldestProcess.version}, but this is ${version}. If that is released, set \`oldestProcess\` to it. If not, confirm with --oldest ${oldest}`,
    )
  assertUnchanged(folder)
  const names = Object.keys(readJson(hashesOf(folder)))
  const files = textsOf(folder).map((sql, index) => ({ name: names[index], sql }))
  if (files.length > names.length) throw new Error('A migration is not complete: run `npm run db:generate`')
  const count = names.indexOf(oldest) + 1
  if (count === 0) throw new Error(`--oldest: there is no migration ${oldest}`)
  return [files.slice(0, count), files.slice(count)]
}

/** @type {(released: File[], unreleased: File[]) => string} The strictest of their lines about older processes. */
function firstLine(released, unreleased) {
  const lines = released.map(({ name }) => compatibleLine(name))
  const indexes = unreleased.map(({ name, sql }) => {
    const index = lines.indexOf(sql.split('\n', 1)[0])
    if (index === -1)
      throw new Error(`${name} is not compatible with the processes of a release, so it can't be folded`)
    return index
  })
  return lines[Math.max(...indexes)]
}

/** @type {(unreleased: File[]) => void} The grants are exempt, because they also find a migration by `namesOf`. */
function assertUnnamed(unreleased) {
  const patterns = unreleased.flatMap(({ name }) => ['-e', `${name}|['"]${name.slice(0, 4)}_?['"]`])
  const exempt = ['drizzle/[0-9]*.sql', 'drizzle/meta', namesFile, 'src/postgres/db/grants/extend-grants.ts']
  const args = ['grep', '--untracked', '-InowE', ...patterns, '--', ...exempt.map((path) => `:!${path}`)]
  const { status, stdout, stderr, error } = spawnSync('git', args, { cwd: root, encoding: 'utf8' })
  if (status === 0)
    throw new Error(
      `These lines name a migration that the fold would replace. Find it by its SQL instead:\n${stdout}`,
    )
  if (status !== 1) throw new Error(`git could not search for the migrations' names: ${error ?? stderr}`)
}

/** @type {(released: File[], unreleased: File[]) => File[]} */
function foldedFiles(released, unreleased) {
  const line = firstLine(released, unreleased)
  const plan = planFold(...[released, unreleased].map((files) => files.map(({ sql }) => sql)))
  return plan.map(({ parts, from }, index) => {
    const origins = from.flatMap((own) => namesOf(unreleased[own])).map((name) => `-- Folded from ${name}.`)
    const suffix = parts[0]?.kind === 'view' ? '_view' : ''
    const sql = [line, ...origins, parts.map(({ text }) => text).join(breakpoint), ''].join('\n')
    return { name: tagOf(released.length + index, flags.name + suffix), sql }
  })
}

/** @type {(released: File[], unreleased: File[], folded: File[]) => void} */
function replace(released, unreleased, folded) {
  const journal = readJson(journalOf(folder))
  const entries = [...released, ...folded].map(({ name }, index) => ({
    ...journal.entries[index],
    tag: name,
  }))
  for (const { name, sql } of folded) writeFileSync(pathOf(folder, { tag: name }), sql)
  writeJson(journalOf(folder), { ...journal, entries })
  writeJson(hashesOf(folder), Object.fromEntries(entries.map((entry) => [entry.tag, hashOf(folder, entry)])))
  for (const { name } of unreleased) rmSync(pathOf(folder, { tag: name }))
  // drizzle-kit takes the snapshot with the highest number for the latest
  const snapshot = snapshotsOf(folder).at(-1)
  const last = `${tagOf(entries.length - 1, 'snapshot')}.json`
  if (basename(snapshot) > last) renameSync(snapshot, join(folder, 'meta', last))
  if (folder === join(root, 'drizzle')) writeFileSync(join(root, namesFile), namesText(folder))
}

try {
  assertName(flags.name)
  const [released, unreleased] = readFiles()
  const folded = foldedFiles(released, unreleased)
  if (folded.length === unreleased.length) console.log(`There is nothing to fold after ${oldest}.`)
  else {
    // processes without the migrations' files only compare names, so they would miss the difference
    const taken = folded.find(({ name }) => unreleased.flatMap(namesOf).includes(name))
    if (taken !== undefined)
      throw new Error(`Databases may already have a ${taken.name}: choose another --name`)
    assertUnnamed(unreleased)
    replace(released, unreleased, folded)
    console.log(`Folded ${unreleased.length} migrations into ${folded.length}.`)
    for (const { name } of folded)
      console.log(`Wrote ${relative(process.cwd(), pathOf(folder, { tag: name }))}`)
  }
} catch (error) {
  console.error(error.message)
  process.exitCode = 1
}
