// The package has the library's code three times: as ES modules, as CommonJS, and in the programs. The first stays
// readable. This shrinks the other two, but keeps the names of functions and classes for stack traces.
import { transform } from 'esbuild'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { minify } from 'rolldown/utils'

/** @param {string} outDir */
export async function shrinkCopies(outDir) {
  const files = ['commonjs/chunks', 'commonjs/src', 'processes']
    .flatMap((folder) =>
      readdirSync(join(outDir, folder), { recursive: true, encoding: 'utf8' }).map((name) =>
        join(outDir, folder, name),
      ),
    )
    .filter((file) => file.endsWith('.js'))
  await Promise.all(files.map(shrink))
}

/** @param {string} file */
async function shrink(file) {
  // Node finds the exports of CommonJS in dead code at the end
  const [text, exported = ''] = readFileSync(file, 'utf8').split(/^(?=0 && \(module\.exports = )/m)
  // esbuild can only keep names with a call that runs for each closure
  const { code, errors } = await minify(file, text, {
    compress: { target: 'es2023', keepNames: { function: true, class: true } },
    mangle: { toplevel: true, keepNames: true },
  })
  if (errors.length > 0) throw new Error(`${file}: ${errors[0].message}`)
  // Node prints the whole line of an uncaught error
  const inLines = await transform(code, { minifyWhitespace: true, lineLimit: 500 })
  writeFileSync(file, inLines.code + exported)
}
