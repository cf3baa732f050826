// Puts a package into the one module that imports it, for runtimes that can't load the package as it is installed.
import { build } from 'esbuild'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('..', import.meta.url))

/**
 * @param {string} source the module, relative to the package; it may import only types from our other modules
 * @param {string} outDir
 * @param {import('esbuild').BuildOptions} options
 */
export async function inlinePackages(source, outDir, options) {
  const outfile = join(outDir, source.replace(/\.ts$/, '.js'))
  const { metafile } = await build({
    ...options,
    absWorkingDir: root,
    entryPoints: [source],
    outfile,
    bundle: true,
    metafile: true,
  })
  const folders = Object.keys(metafile.inputs).flatMap(
    (path) => /.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path) ?? [],
  )
  writeFileSync(
    `${outfile}.LICENSE.txt`,
    [...new Set(folders)].map((folder) => licenseOf(join(root, folder))).join('\n'),
  )
}

/** @param {string} folder */
export function licenseOf(folder) {
  const { name, version, license } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'))
  const files = readdirSync(folder)
  // some packages have the text in their README
  const file = files.find((one) => /^licen[cs]e/i.test(one)) ?? files.find((one) => /^readme/i.test(one))
  return `${name} ${version} (${license})\n\n${file ? readFileSync(join(folder, file), 'utf8') : ''}`
}
