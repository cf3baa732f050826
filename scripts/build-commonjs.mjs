// Copies the package's bundled modules as CommonJS, for Jest and for the types of TypeScript's `node16`.
// Node itself doesn't need it: its `require` loads ES modules, so both ways of loading share one copy.
import { transform } from 'esbuild'
import { mkdirSync, readFileSync, readdirSync, writeFileSync } from 'node:fs'
import { dirname, join, sep } from 'node:path'

const urlOfModule = `const moduleUrl = require('node:url').pathToFileURL(__filename).href`

/**
 * Converts `src` and `chunks` of the build into `commonjs`, file by file. So the entries still share their classes.
 *
 * @param {string} outDir
 */
export async function buildCommonJs(outDir) {
  const files = ['src', 'chunks']
    .flatMap((folder) =>
      readdirSync(join(outDir, folder), { recursive: true, encoding: 'utf8' }).map((file) =>
        join(folder, file),
      ),
    )
    // the command line is a program, so nobody requires it
    .filter((file) => /\.(js|d\.ts)$/.test(file) && !file.startsWith(join('src', 'cli', sep)))
    // `exports` gives these only as ES modules
    .filter((file) => !/(workerd|deno)-(app|edge)\./.test(file))
  await Promise.all(
    files.map(async (file) => {
      const code = readFileSync(join(outDir, file), 'utf8')
      const target = join(outDir, 'commonjs', file)
      mkdirSync(dirname(target), { recursive: true })
      writeFileSync(target, file.endsWith('.js') ? await toCommonJs(code) : code)
    }),
  )
  writeFileSync(join(outDir, 'commonjs/package.json'), '{ "type": "commonjs" }\n')
}

/** @param {string} code */
async function toCommonJs(code) {
  const result = await transform(code, {
    format: 'cjs',
    platform: 'node',
    target: 'node20.19',
    // Jest only has import() with a flag of Node
    supported: { 'dynamic-import': false },
    define: { 'import.meta.url': 'moduleUrl' },
    banner: code.includes('import.meta.url') ? urlOfModule : '',
  })
  // here, `import()` has become `require`, so parts can load on demand
  return result.code.replace('"#parts"', '"./node-parts.js"')
}
