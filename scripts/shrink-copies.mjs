// The package has the library's code three times: as ES modules, as CommonJS, and in the programs. The first stays
// readable. This shrinks the other two, but keeps the names of functions and classes for stack traces.
import jsTokens from 'js-tokens'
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
    // with a single other character, V8 keeps the whole file in two bytes per character
    codegen: { asciiOnly: true },
  })
  if (errors.length > 0) throw new Error(`${file}: ${errors[0].message}`)
  const wrapped = inLines(code)
  // js-tokens guesses where a regular expression begins, and a wrong guess could put a line break into a template
  const [before, after] = await Promise.all(
    [code, wrapped].map((one) => minify(file, one, { compress: false, mangle: false })),
  )
  if (before.code !== after.code) throw new Error(`${file}: a line break has changed the code`)
  writeFileSync(file, `${wrapped}\n${exported}`)
}

/**
 * Breaks long lines, because Node prints the whole line of an uncaught error. esbuild's `lineLimit` would also give a
 * suffix to each variable that shadows another, and most minified ones do.
 *
 * @param {string} code
 */
function inLines(code) {
  let length = 0
  return Array.from(jsTokens(code), ({ type, value }) => {
    length += value.length
    if (length < 500 || type !== 'Punctuator' || !',;{'.includes(value)) return value
    length = 0
    return `${value}\n`
  }).join('')
}
