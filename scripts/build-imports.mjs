// Lets a bundle import files that another step of the build writes.
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join, relative, sep } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('..', import.meta.url))

/** Stands for the folder of the build in an import, until it is known which file has the import. */
export const inBuild = 'millrace-build:'

/**
 * Keeps the imports of the modules that scripts/page-files.mjs writes.
 *
 * @type {import('esbuild').Plugin}
 */
export const leavePageFiles = {
  name: 'leave-page-files',
  setup({ onResolve }) {
    onResolve({ filter: /\/(portal-files|console-files)\.ts$/ }, ({ path, resolveDir }) => {
      const source = relative(root, join(resolveDir, path)).replaceAll(sep, '/')
      return { path: `${inBuild}/${source.replace(/\.ts$/, '.js')}`, external: true }
    })
  },
}

/**
 * Writes a file of a bundle, with relative paths in the place of {@link inBuild}.
 *
 * @param {string} outDir
 * @param {string} path
 * @param {string} text
 */
export function writeBundled(outDir, path, text) {
  const toBuild = relative(dirname(path), outDir).replaceAll(sep, '/')
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, text.replaceAll(inBuild, toBuild))
}
