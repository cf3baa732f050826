// Leads the imports of `drizzle-orm` through modules in `drizzle/` of the build, one for each of its entries. They load
// the app's own copy: on Node with src/postgres/db/drivers/node-load-drizzle.ts, which says why, and elsewhere as usual.
import { transform } from 'esbuild'
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('..', import.meta.url))
const loader = 'src/postgres/db/drivers/node-load-drizzle.ts'
const lender = 'src/postgres/db/drivers/node-lend-drivers.ts'

/**
 * The module that stands for an entry of Drizzle, relative to the build.
 *
 * @param {string} entry such as `drizzle-orm/pg-core`
 */
export function drizzleModuleOf(entry) {
  return `drizzle/${basename(entry)}.js`
}

/**
 * The `imports` of package.json choose between them. File tracers and most bundlers lack the condition `node-addons`, and
 * get Drizzle. Node and Jest get a module that leaves it to the loader. So does `bun build`, which has exactly Node's
 * conditions. It follows the `require` in that module, where Node has none, or only the global one of `node -e`.
 *
 * @param {string} outDir
 */
export async function writeDrizzleModules(outDir) {
  const files = {
    'drizzle/load.js': await compile(loader, 'esm'),
    'commonjs/drizzle/lend-drivers.js': await compile(lender, 'cjs'),
  }
  for (const [entry, names] of importedNames()) {
    const name = basename(entry)
    const list = [...names].join(', ')
    const commonJs = `commonjs/${drizzleModuleOf(entry)}`
    files[drizzleModuleOf(entry)] = `export { ${list} } from '#drizzle/${name}'\n`
    files[`drizzle/${name}.plain.js`] = `export { ${list} } from '${entry}'\n`
    files[`drizzle/${name}.lazy.js`] = `export function fromBundle() {
  if (typeof require === 'function' && require !== globalThis.require) return require('./${name}.plain.js')
}
`
    // @vercel/nft needs the second import to copy what Node resolves the first one to, and the `return` to follow the URL
    files[`drizzle/${name}.node.js`] = `import * as found from '#drizzle-or-loader/${name}'
import './${name}.lazy.js'
import { loadDrizzle } from './load.js'
export const { ${list} } = loadDrizzle(found, './${name}.plain.js', () => {
  return new URL('../${commonJs}', import.meta.url)
})
`
    files[commonJs] =
      `module.exports = require('./lend-drivers.js').lendingDrivers(() => require('${entry}'))\n`
  }
  for (const [file, text] of Object.entries(files)) {
    mkdirSync(dirname(join(outDir, file)), { recursive: true })
    writeFileSync(join(outDir, file), text)
  }
}

/**
 * @param {string} source
 * @param {'esm' | 'cjs'} format
 */
async function compile(source, format) {
  const { code } = await transform(readFileSync(join(root, source), 'utf8'), { loader: 'ts', format })
  return code
}

/**
 * The values that the sources import from each entry. Its other exports depend on its version.
 *
 * @returns {Map<string, Set<string>>}
 */
function importedNames() {
  const imports = readdirSync(join(root, 'src'), { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.ts'))
    .flatMap((file) => [
      ...readFileSync(join(root, 'src', file), 'utf8').matchAll(
        /^import \{([^}]*)\} from '(drizzle-orm[^']*)'/gm,
      ),
    ])
  const byEntry = new Map()
  for (const [, list, entry] of imports) {
    const names = list.split(',').map((item) => item.trim().split(' ')[0])
    const values = names.filter((one) => one !== '' && one !== 'type')
    byEntry.set(entry, new Set([...(byEntry.get(entry) ?? []), ...values]))
  }
  return byEntry
}
