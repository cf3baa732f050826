// Leads the imports of `drizzle-orm` through modules in `drizzle/` of the build, one for each of its entries. They load
// the app's own copy: on Node with src/postgres/db/drivers/node-load-drizzle.ts, which says why, and elsewhere as usual.
import { transform } from 'esbuild'
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('..', import.meta.url))
const loader = 'src/postgres/db/drivers/node-load-drizzle.ts'

/**
 * Modules that import nothing but packages which many apps never use, with their only export. They take the same way, but
 * Node loads each with the first call of that function. `import()` can't do that, because the callers are synchronous.
 */
export const loadedByCall = {
  'src/postgres/db/drivers/neon-package.ts': 'loadNeon',
  'src/base/ports/tracing-package.ts': 'loadTracing',
}

/**
 * The module that stands for an entry of Drizzle, relative to the build.
 *
 * @param {string} entry such as `drizzle-orm/pg-core`, or a file of `loadedByCall`
 */
export function drizzleModuleOf(entry) {
  return `drizzle/${basename(entry, '.ts')}.js`
}

/**
 * The `imports` of package.json choose between them. File tracers and most bundlers lack the condition `node-addons`, and
 * get Drizzle. Node and Jest get a module that leaves it to the loader. So does `bun build`, which has exactly Node's
 * conditions. It follows the `require` in that module, where Node has none, or only the global one of `node -e`.
 *
 * @param {string} outDir
 */
export async function writeDrizzleModules(outDir) {
  const files = { 'drizzle/load.js': await compile(loader, 'esm') }
  for (const [entry, names] of importedNames()) {
    const list = [...names].join(', ')
    const plain = `export { ${list} } from '${entry}'\n`
    const onNode = (load) => `export const { ${list} } = ${load}`
    Object.assign(files, standIns(basename(entry), { list, plain, onNode, required: entry }))
  }
  for (const [source, name] of Object.entries(loadedByCall)) {
    const base = basename(source, '.ts')
    const plain = await compile(source, 'esm')
    const onNode = (load) => `let loaded\nexport const ${name} = () => (loaded ??= ${load}).${name}()`
    Object.assign(files, standIns(base, { list: name, plain, onNode, required: `./${base}.plain.js` }))
    files[`commonjs/drizzle/${base}.plain.js`] = await compile(source, 'cjs')
  }
  for (const [file, text] of Object.entries(files)) {
    mkdirSync(dirname(join(outDir, file)), { recursive: true })
    writeFileSync(join(outDir, file), text)
  }
}

/**
 * The files for one module, by their paths in the build.
 *
 * @param {string} name
 * @param {object} module
 * @param {string} module.list its exports
 * @param {string} module.plain its code for bundlers and other runtimes
 * @param {(load: string) => string} module.onNode its exports on Node, given the call of the loader
 * @param {string} module.required what its CommonJS copy requires
 */
function standIns(name, { list, plain, onNode, required }) {
  const commonJs = `commonjs/${drizzleModuleOf(name)}`
  // @vercel/nft needs the second import to copy what Node resolves the first one to, and the `return` to follow the URL
  const load = `loadDrizzle(found, './${name}.plain.js', () => {
  return new URL('../${commonJs}', import.meta.url)
})`
  return {
    [drizzleModuleOf(name)]: `export { ${list} } from '#drizzle/${name}'\n`,
    [`drizzle/${name}.plain.js`]: plain,
    [`drizzle/${name}.lazy.js`]: `export function fromBundle() {
  if (typeof require === 'function' && require !== globalThis.require) return require('./${name}.plain.js')
}
`,
    [`drizzle/${name}.node.js`]: `import * as found from '#drizzle-or-loader/${name}'
import './${name}.lazy.js'
import { loadDrizzle } from './load.js'
${onNode(load)}
`,
    [commonJs]: `module.exports = require('${required}')\n`,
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
