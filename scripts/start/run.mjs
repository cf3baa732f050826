// `npm start`: bundles main.ts with the current source, and runs it. Loading its 1,200 modules one by one, as tsx does,
// takes several times as long.
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { build, stop } from 'esbuild'

const root = fileURLToPath(new URL('../..', import.meta.url))
const { dependencies, devDependencies } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
/** These have hundreds of modules. Node loads the other packages from where they are. */
const inlined = new Set(['drizzle-orm', 'zod'])

// Inside the project, where the bundle finds the packages and the migrations. Each start has a folder of its own,
// because another one may still load modules from its bundle.
mkdirSync(join(root, '.build'), { recursive: true })
const outdir = mkdtempSync(join(root, '.build/start-'))
process.once('exit', () => rmSync(outdir, { recursive: true, force: true }))

await build({
  absWorkingDir: root,
  entryPoints: ['scripts/start/main.ts'],
  outdir,
  bundle: true,
  splitting: true,
  format: 'esm',
  platform: 'node',
  target: 'node20.19',
  external: Object.keys({ ...dependencies, ...devDependencies }).filter((name) => !inlined.has(name)),
  sourcemap: true,
  sourcesContent: false,
}).catch((error) => {
  // esbuild has printed the mistakes in the source, with their places
  if (error.errors === undefined) throw error
  process.exit(1)
})
await stop()

process.setSourceMapsEnabled(true)
await import(pathToFileURL(join(outdir, 'main.js')).href)
