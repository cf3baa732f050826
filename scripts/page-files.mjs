// Writes the built portal and console into the modules `portal-files` and `console-files` of src/runtime/edge, so that
// apps can serve them without any files beside their code.
import { buildSync } from 'esbuild'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { extname, join } from 'node:path'
import { deflateRawSync } from 'node:zlib'

const types = {
  '.css': 'text/css; charset=utf-8',
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.svg': 'image/svg+xml',
  '.woff2': 'font/woff2',
}

/** @param {string} outDir the folder of the build, with the console */
export function writePageFiles(outDir) {
  mkdirSync(join(outDir, 'pages'))
  for (const [page, files] of Object.entries(readPageFiles(join(outDir, 'console')))) {
    // the content is CommonJS, so that both kinds of modules can load the same file
    const content = `pages/${page}.cjs`
    const module = `src/runtime/edge/${page}-files.js`
    writeFileSync(join(outDir, content), moduleOf(page, files))
    writeFileSync(join(outDir, module), `export { ${page}Files } from '../../../${content}'\n`)
    writeFileSync(join(outDir, 'commonjs', module), `module.exports = require('../../../../${content}')\n`)
  }
}

/**
 * Scripts and styles are packed. Each is unpacked when it is first asked for. The module imports nothing.
 *
 * @param {string} page
 * @param {import('../src/runtime/edge/portal-files.ts').PortalFiles} built
 */
function moduleOf(page, { headers, files }) {
  const literal = (value) => hideFromBundlers(JSON.stringify(value))
  const members = Object.entries(files).map(([name, [type, content]], place) => {
    if (!/\.(js|css)$/.test(name)) return `${literal(name)}: ${literal([type, content])}`
    const packed = deflateRawSync(content, { level: 9 }).toString('base64')
    const size = Buffer.byteLength(content)
    return `get ${literal(name)}() { return once(${place}, "${type}", "${packed}", ${size}) }`
  })
  return `${bundledFflate()}
const unpacked = new Map()
function once(place, type, packed, size) {
  if (!unpacked.has(place)) {
    const bytes = fflate().inflateSync(fflate().strToU8(atob(packed), true), { out: new Uint8Array(size) })
    unpacked.set(place, [type, new TextDecoder().decode(bytes)])
  }
  return unpacked.get(place)
}
exports.${page}Files = { headers: ${literal(headers)}, files: {\n${members.join(',\n')}\n} }
`
}

/**
 * Not every runtime has Node's zlib, and a getter can't wait for a DecompressionStream.
 *
 * @returns {string} code that declares `fflate`, and fills its tables only when it is called
 */
function bundledFflate() {
  const licence = readFileSync(new URL('../node_modules/fflate/LICENSE', import.meta.url), 'utf8')
  const stdin = { contents: "export { inflateSync, strToU8 } from 'fflate'", resolveDir: import.meta.dirname }
  const [{ text }] = buildSync({
    stdin,
    bundle: true,
    minify: true,
    globalName: 'made',
    write: false,
  }).outputFiles
  return `/*! fflate\n${licence}*/\nlet loaded\nconst fflate = () => (loaded ??= (() => { ${text} return made })())`
}

/**
 * Nitro replaces texts such as `typeof window` and `import.meta.url` even inside strings. An escape keeps their value.
 *
 * @param {string} json
 */
function hideFromBundlers(json) {
  return json.replaceAll('typeof ', 'typeof\\x20').replace(/(import|process)\./g, '$1\\x2e')
}

/** @type {typeof import('./page-files.d.mts').readPageFiles} */
export function readPageFiles(folder) {
  const ofPortal = filesOfPage(folder, 'portal.html')
  const ofConsole = ['favicon.svg', ...filesOfPage(folder, 'index.html')].filter(
    (name) => !ofPortal.has(name),
  )
  return { portal: readFiles(folder, [...ofPortal]), console: readFiles(folder, ofConsole) }
}

/**
 * @param {string} folder
 * @param {string[]} names
 */
function readFiles(folder, names) {
  const files = names.map((name) => {
    const type = types[extname(name)]
    if (type === undefined) throw new Error(`${name} has no media type here`)
    return [name, [type, readFileSync(join(folder, name), type.startsWith('font/') ? 'base64' : 'utf8')]]
  })
  return { headers: headersIn(folder), files: Object.fromEntries(files) }
}

/** The page, and all that it can load. */
function filesOfPage(folder, page) {
  const manifest = JSON.parse(readFileSync(join(folder, '.vite/manifest.json'), 'utf8'))
  const files = new Set([page])
  const seen = new Set()
  const visit = (key) => {
    if (seen.has(key)) return
    seen.add(key)
    const { file, css = [], assets = [], imports = [], dynamicImports = [] } = manifest[key]
    for (const name of [file, ...css, ...assets]) files.add(name)
    for (const next of [...imports, ...dynamicImports]) visit(next)
  }
  visit(page)
  return files
}

/** The headers that Cloudflare reads from the same file. */
function headersIn(folder) {
  const lines = readFileSync(join(folder, '_headers'), 'utf8').matchAll(/^ {2}([\w-]+): (.*)$/gm)
  return Object.fromEntries(Array.from(lines, ([, name, value]) => [name, value]))
}
