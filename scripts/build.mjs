// Builds dist/ (or the folder in the argument): the package's entries and their declarations, a CommonJS copy of both,
// the programs, and the console. The archive of the migrations goes into drizzle/, and schema.sql into docs/public.
// With --if-changed, as npm calls it after an install and before it packs, a current build is kept.
import { createHash } from 'node:crypto'
import { existsSync, statSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { buildConsole } from '../console/build.mjs'
import { archiveMigrations, migrationsArchive } from './archive-migrations.mjs'
import { buildCommonJs } from './build-commonjs.mjs'
import { buildDeclarations } from './build-declarations.mjs'
import { forWorkerd } from './bundle-edge.mjs'
import { bundleEntries, moduleWithPg } from './bundle-entries.mjs'
import { inlinePackages } from './bundle-package.mjs'
import { bundleProcesses } from './bundle-processes.mjs'
import { writePageFiles } from './page-files.mjs'
import { writeSchemaFile } from './schema-file.mjs'
import { shrinkCopies } from './shrink-copies.mjs'
import { shareDeclarations } from './shrink-declarations.mjs'

const root = fileURLToPath(new URL('..', import.meta.url))
const { values, positionals } = parseArgs({
  options: { 'if-changed': { type: 'boolean' } },
  allowPositionals: true,
})
const outDir = resolve(root, positionals[0] ?? 'dist')
const stamp = join(outDir, '.built-from')
const sources = [
  'src',
  'workers',
  'console',
  'scripts',
  'drizzle',
  'package.json',
  'package-lock.json',
  'tsconfig.json',
  'tsconfig.build.json',
]

const builtFrom = hashOf(sources.map((source) => join(root, source)))
const isCurrent = existsSync(stamp) && readFileSync(stamp, 'utf8') === builtFrom
if (!values['if-changed'] || !isCurrent) await build()
archiveMigrations()
await writeSchemaFile()

async function build() {
  clear(outDir)
  await Promise.all([buildDeclarations(outDir), bundleEntries(outDir)])
  await buildCommonJs(outDir)
  shareDeclarations(outDir)
  // without its comments, because a Worker reads all of its code at each start
  await inlinePackages(moduleWithPg, outDir, { ...forWorkerd, minifyWhitespace: true })
  await bundleProcesses(outDir)
  await shrinkCopies(outDir)
  await buildConsole(join(outDir, 'console'))
  writePageFiles(outDir)
  writeFileSync(stamp, builtFrom)
}

/**
 * @param {string[]} paths files and folders
 * @returns {string}
 */
function hashOf(paths) {
  const hash = createHash('sha256')
  for (const path of paths) {
    if (basename(path) === 'node_modules' || path.endsWith('.tsbuildinfo') || !existsSync(path)) continue
    if (path === migrationsArchive) continue
    const content = statSync(path).isDirectory()
      ? hashOf(
          readdirSync(path)
            .sort()
            .map((name) => join(path, name)),
        )
      : readFileSync(path)
    hash.update(basename(path)).update(content)
  }
  return hash.digest('hex')
}

/**
 * Deletes the last build except for the console, which a running `npm start` serves until the new one replaces it.
 *
 * @param {string} folder
 */
function clear(folder) {
  const entries = existsSync(folder) ? readdirSync(folder) : []
  for (const entry of entries)
    if (entry !== 'console') rmSync(join(folder, entry), { recursive: true, force: true })
}
