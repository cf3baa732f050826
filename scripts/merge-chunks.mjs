// Merges the chunks that an app loads on Node. esbuild makes one for each set of entries that share code, which are more
// than a hundred, and Node takes longer to find and link them than to compile them.
import { dirname, join } from 'node:path'
import { rollup } from 'rollup'

/** What `#parts` in package.json stands for on Node. */
const nodeParts = 'src/app/entries/node-parts.ts'

/** What a started app loads. */
const startedApp = ['src/app/entries/node-app.ts', nodeParts, 'src/runtime/node/process.ts']

/**
 * These get no code that they don't import, because a program or a page may use them alone. Any other entry may load
 * more than it needs of our code, but no driver and nothing of Node.
 */
const keptApart = [
  'src/app/entries/node-app.ts',
  'src/app/entries/fetch-app.ts',
  'src/runtime/edge/fetch-edge.ts',
  'src/millrace.ts',
  'src/base/errors/errors-entry.ts',
  'src/base/ports/ports-entry.ts',
  'src/client/client.ts',
  'src/client/live.ts',
  'src/react/hooks.ts',
  'src/webhooks/signing/receive.ts',
  'src/webhooks/chat/formats.ts',
  'src/postgres/schema/job-runs.ts',
]

/** Packages that are in every program with a database. */
const ofEveryDatabase = /\/(drizzle-orm|pg-core|pg-proxy|tracing-package)\.js$|^ipaddr/

/**
 * @param {import('esbuild').BuildResult<{ write: false, metafile: true }>} built
 * @param {{ root: string, outDir: string, entries: string[] }} setup
 * @returns {Promise<{ path: string, text: string }[]>}
 */
export async function mergeChunks({ outputFiles, metafile }, { root, outDir, entries }) {
  const texts = new Map(outputFiles.map(({ path, text }) => [path, text]))
  const fileOf = (source) =>
    join(root, Object.entries(metafile.outputs).find(([, { entryPoint }]) => entryPoint === source)[0])
  const groups = groupsOf(importsOf(metafile, root).set('#parts', [fileOf(nodeParts)]), fileOf)
  const bundle = await rollup({
    input: Object.fromEntries(entries.map((source) => [source.replace(/\.ts$/, ''), fileOf(source)])),
    external: (name) => !name.startsWith('.') && !texts.has(name),
    treeshake: false,
    preserveEntrySignatures: 'strict',
    onwarn(warning) {
      if (warning.code !== 'MODULE_LEVEL_DIRECTIVE') throw new Error(warning.message)
    },
    plugins: [
      {
        name: 'from-esbuild',
        resolveId: (name, importer) => (importer === undefined ? name : join(dirname(importer), name)),
        load: (path) => texts.get(path),
      },
    ],
  })
  const { output } = await bundle.generate({
    chunkFileNames: 'chunks/[name]-[hash].js',
    hashCharacters: 'base36',
    manualChunks: (path) => groups.get(path),
    hoistTransitiveImports: false,
    minifyInternalExports: false,
    // Rollup drops directives
    banner: ({ facadeModuleId }) => /^"use client";/.exec(texts.get(facadeModuleId) ?? '')?.[0] ?? '',
  })
  return output.map(({ fileName, code }) => ({ path: join(outDir, fileName), text: code }))
}

/**
 * The files and packages that each file imports statically.
 *
 * @param {import('esbuild').Metafile} metafile
 * @param {string} root
 * @returns {Map<string, string[]>}
 */
function importsOf({ outputs }, root) {
  return new Map(
    Object.entries(outputs).map(([file, { imports }]) => [
      join(root, file),
      imports
        .filter(({ kind }) => kind === 'import-statement')
        .map(({ path, external }) => (external ? path : join(root, path))),
    ]),
  )
}

/**
 * Chunks are merged if the same entries load them, and they need the same packages. Along an import, the entries only
 * get more and the packages fewer, so the merged chunks import each other in no circle.
 *
 * @param {Map<string, string[]>} imports
 * @param {(source: string) => string} fileOf
 * @returns {Map<string, string>} the name of each file's group
 */
function groupsOf(imports, fileOf) {
  const loadedBy = (...files) => {
    // the loop also visits what it adds
    const loaded = new Set(files)
    for (const file of loaded) for (const next of imports.get(file) ?? []) loaded.add(next)
    return loaded
  }
  const ofEntries = keptApart.map((source) => loadedBy(fileOf(source)))
  const names = new Map()
  const groups = new Map()
  const starts = startedApp.map(fileOf)
  for (const file of loadedBy(...starts)) {
    if (!imports.has(file) || starts.includes(file)) continue
    const packages = [...loadedBy(file)].filter((name) => !imports.has(name) && !ofEveryDatabase.test(name))
    const key = JSON.stringify([ofEntries.map((loaded) => loaded.has(file)), packages.sort()])
    if (!names.has(key)) names.set(key, `app-${names.size + 1}`)
    groups.set(file, names.get(key))
  }
  return groups
}
