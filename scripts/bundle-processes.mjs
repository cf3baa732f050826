// Bundles the programs: the command line, and the two workers that it runs as commands.
import { build } from 'esbuild'
import { chmodSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { leavePageFiles, writeBundled } from './build-imports.mjs'

const root = fileURLToPath(new URL('..', import.meta.url))
const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))

/** Relative to the package; the build has their JavaScript at the same paths. */
export const processEntries = ['src/cli/main.ts', 'workers/forwarder.ts', 'workers/dev.ts']

/**
 * The only package that goes into the bundle. For each module that it loads, Node 24 keeps a copy of the
 * package.json above the module. The one of drizzle-orm has 179 KB, so its 900 modules cost 300 MB of memory and
 * seconds of garbage collection (Node 20: 82 MB). Bundled, a forwarder needs as little memory as on Node 20. The
 * other packages stay where npm installs them, so that they can be updated without a new version of this one.
 */
const inlined = 'drizzle-orm'

/**
 * Modules that are imported only when needed stay separate files.
 *
 * @param {string} outDir
 */
export async function bundleProcesses(outDir) {
  const packages = Object.keys({ ...manifest.dependencies, ...manifest.peerDependencies })
  const { outputFiles } = await build({
    absWorkingDir: root,
    entryPoints: processEntries,
    outbase: root,
    outdir: outDir,
    chunkNames: 'processes/[name]-[hash]',
    bundle: true,
    splitting: true,
    format: 'esm',
    platform: 'node',
    target: 'node20.19',
    external: packages.filter((name) => name !== inlined),
    legalComments: 'eof',
    plugins: [leavePageFiles],
    write: false,
    logLevel: 'warning',
  })
  for (const { path, text } of outputFiles) writeBundled(outDir, path, text)
  chmodSync(join(outDir, 'src/cli/main.js'), 0o755)
  writeFileSync(join(outDir, 'processes', 'NOTICE'), notice())
}

/** The package has no licence file of its own; its package.json names the licence. */
function notice() {
  const { version, license } = JSON.parse(
    readFileSync(join(root, 'node_modules', inlined, 'package.json'), 'utf8'),
  )
  return `The files in this folder contain parts of ${inlined} ${version} (https://github.com/drizzle-team/drizzle-orm),
under the ${license} license, by its authors. What is unused was left out, and the rest was minified.
`
}
