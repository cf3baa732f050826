// Bundles the modules that package.json exports. Node takes about a millisecond to find, read and link a file, and an
// app would load more than six hundred.
import { build } from 'esbuild'
import jsTokens from 'js-tokens'
import { readFileSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { inBuild, leavePageFiles, writeBundled } from './build-imports.mjs'
import { builtInPackages, writeBuiltInLicenses } from './built-in-packages.mjs'
import { drizzleModuleOf, loadedByCall, writeDrizzleModules } from './drizzle-modules.mjs'
import { mergeChunks } from './merge-chunks.mjs'

const root = fileURLToPath(new URL('..', import.meta.url))
const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))

const workers = ['workers/edge.ts', 'workers/edge-with-agents.ts', 'workers/edge-worker.ts']

/** The sources of the modules that users load, relative to the package. */
export const entries = [...new Set(sourcesOf(manifest.exports)), ...workers]

/** Loaded only with `import()`. It keeps its path, so that a later step can put a package into it. */
export const moduleWithPg = 'src/postgres/db/drivers/workerd-pg.ts'

/** What `#parts` in package.json chooses from. */
const modulesWithParts = ['src/app/entries/node-parts.ts', 'src/app/entries/imported-parts.ts']

/**
 * All entries are built together, so each module is in one file only, and they share their classes and their state.
 * No dependency is included: apps pass us Drizzle's objects and get ours, so it has to be their copy. Nothing is minified,
 * so stack traces name each function, and the files show each module's path above its code.
 *
 * @param {string} outDir
 */
export async function bundleEntries(outDir) {
  const entryPoints = [...entries, ...modulesWithParts, moduleWithPg]
  const built = await build({
    absWorkingDir: root,
    entryPoints,
    outbase: root,
    outdir: outDir,
    chunkNames: 'chunks/[name]-[hash]',
    bundle: true,
    splitting: true,
    format: 'esm',
    platform: 'neutral',
    target: 'es2023',
    packages: 'external',
    alias: builtInPackages,
    plugins: [leadToDrizzleModules, leadToParts, leavePageFiles],
    write: false,
    metafile: true,
    logLevel: 'warning',
  })
  const files = await mergeChunks(built, { root, outDir, entries: entryPoints })
  for (const { path, text } of files) writeBundled(outDir, path, withAsciiComments(tightened(text)))
  // Node 22 and 24 parse the nearest package.json again for each import, and ours has many exports
  writeFileSync(join(outDir, 'chunks/package.json'), '{ "type": "module" }\n')
  await writeDrizzleModules(outDir)
  writeBuiltInLicenses(outDir)
}

/**
 * Indents with tabs, and drops the doc comments that esbuild leaves on members. Editors read those of the declarations.
 *
 * @param {string} code
 */
function tightened(code) {
  return Array.from(jsTokens(code), ({ type, value }) => {
    if (type === 'MultiLineComment' && value.startsWith('/**')) return ''
    return type === 'WhiteSpace' ? value.replaceAll('  ', '\t') : value
  }).join('')
}

/**
 * With a single other character, V8 keeps all of a Worker's code in two bytes per character. esbuild escapes them in
 * strings, but not in comments.
 *
 * @param {string} code
 */
function withAsciiComments(code) {
  return code.replace(/^ *(?:\/\/|\/?\*).*/gm, (line) => line.replace(/[\u0080-\uffff]/g, '?'))
}

/**
 * Leads the imports of Drizzle and of `loadedByCall` to the modules that scripts/drizzle-modules.mjs writes.
 *
 * @type {import('esbuild').Plugin}
 */
const leadToDrizzleModules = {
  name: 'lead-to-drizzle-modules',
  setup({ onResolve }) {
    const ours = Object.keys(loadedByCall).map((source) => `/${basename(source)}$`)
    onResolve({ filter: new RegExp(['^drizzle-orm($|/)', ...ours].join('|')) }, ({ path }) => ({
      path: `${inBuild}/${drizzleModuleOf(path)}`,
      external: true,
      sideEffects: false,
    }))
  },
}

/**
 * @param {string | object} target an export, or its conditions
 * @returns {string[]}
 */
function sourcesOf(target) {
  if (typeof target !== 'string') return Object.values(target).flatMap(sourcesOf)
  const module = /^\.\/dist\/(src\/.*)\.js$/.exec(target)?.[1]
  return module === undefined ? [] : [`${module}.ts`]
}

/**
 * In a CommonJS project, tsx converts our modules but keeps each `import()`, which would load second copies of our chunks
 * and of Neon's driver. A converted module resolves `#parts` with `require`, and so gets the parts that are imported at once.
 *
 * @type {import('esbuild').Plugin}
 */
const leadToParts = {
  name: 'lead-to-parts',
  setup({ onResolve }) {
    onResolve({ filter: /^\.\/node-parts\.ts$/ }, () => ({ path: '#parts', external: true }))
  },
}
