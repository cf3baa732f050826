// Writes the package's declarations. Most modules are internal, and no public type refers to theirs.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, realpathSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'rolldown'
import { dts } from 'rolldown-plugin-dts'
import { inBuild, writeBundled } from './build-imports.mjs'
import { entries } from './bundle-entries.mjs'
import { withColumnAliases } from './shrink-declarations.mjs'

const root = fileURLToPath(new URL('..', import.meta.url))

/**
 * Writes the declarations of the entries, and those that they import. Modules only share a file if the same entries
 * import them, so no entry needs the types of another's optional peer.
 *
 * @param {string} outDir
 */
export async function buildDeclarations(outDir) {
  const all = realpathSync(mkdtempSync(join(tmpdir(), 'millrace-types-')))
  try {
    await compile(all)
    const names = entries.map((source) => source.replace(/\.ts$/, ''))
    const { output } = await build({
      cwd: all,
      input: Object.fromEntries(names.map((name) => [`${name}.d`, join(all, `${name}.d.ts`)])),
      plugins: [
        keepImports(all),
        dropUnusedImports,
        dts({ cwd: all, dtsOnly: true, generator: 'oxc', tsconfig: false }),
      ],
      preserveEntrySignatures: 'strict',
      output: {
        chunkFileNames: 'src/types/[hash].d.ts',
        hashCharacters: 'base36',
        minifyInternalExports: false,
      },
      checks: { bundlerTimings: false },
      write: false,
    })
    for (const { fileName, code } of output)
      // before 5.7, TypeScript's `Uint8Array` had no type parameter for its buffer
      writeBundled(
        outDir,
        join(outDir, fileName),
        withColumnAliases(code).replaceAll('Uint8Array<ArrayBuffer>', 'Uint8Array'),
      )
  } finally {
    rmSync(all, { recursive: true, force: true })
  }
}

/**
 * Keeps the imports of packages and of entries. An app's compiler can only name a type through an entry that it has
 * loaded, so one entry has to reach the types of another through that entry, and not through a file that both share.
 *
 * @param {string} folder
 * @returns {import('rolldown').Plugin}
 */
function keepImports(folder) {
  const entryAt = new Map(entries.map((source) => [join(folder, source), source]))
  return {
    name: 'keep-imports',
    resolveId: {
      order: 'pre',
      handler(name, importer) {
        if (importer === undefined) return null
        if (!name.startsWith('.')) return false
        const entry = entryAt.get(join(dirname(importer), name))
        return entry === undefined
          ? null
          : { id: `${inBuild}/${entry.replace(/\.ts$/, '.js')}`, external: true }
      },
    },
  }
}

/**
 * Otherwise an entry loads the packages of declarations that it doesn't use. `dts` overrides the option for this.
 *
 * @type {import('rolldown').Plugin}
 */
const dropUnusedImports = { name: 'drop-unused-imports', transform: () => ({ moduleSideEffects: false }) }

/** @param {string} folder */
async function compile(folder) {
  const tsc = join(root, 'node_modules/typescript/bin/tsc')
  // a type error in unfinished work must not fail `npm install`: `npm run typecheck` finds those
  const flags = ['-p', 'tsconfig.build.json', '--noCheck', '--emitDeclarationOnly', '--outDir', folder]
  const [code] = await once(spawn(process.execPath, [tsc, ...flags], { cwd: root, stdio: 'inherit' }), 'exit')
  if (code !== 0) throw new Error('tsc could not write the declarations')
}
