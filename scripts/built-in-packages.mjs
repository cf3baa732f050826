// Small packages whose code goes into the build. An app then finds and links no file for them when it starts, and Jest can
// require those that only have ES modules.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { licenseOf } from './bundle-package.mjs'

const names = ['@scure/base', 'tiny-lru']

/** As esbuild's `alias`, which applies before it leaves packages out. */
export const builtInPackages = Object.fromEntries(
  names.map((name) => [name, fileURLToPath(import.meta.resolve(name))]),
)

/** @param {string} outDir */
export function writeBuiltInLicenses(outDir) {
  const folders = names.map((name) => fileURLToPath(new URL(`../node_modules/${name}`, import.meta.url)))
  writeFileSync(join(outDir, 'LICENSES.txt'), folders.map(licenseOf).join('\n'))
}
