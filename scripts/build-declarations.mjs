// Writes the package's declarations. Most modules are internal, and no public type refers to theirs.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { entries } from './bundle-entries.mjs'
import { mergeDeclarations } from './merge-declarations.mjs'
import { readDeclarations } from './read-declarations.mjs'

const root = fileURLToPath(new URL('..', import.meta.url))

/**
 * Writes the declarations of the entries, and those that they import.
 *
 * @param {string} outDir
 */
export async function buildDeclarations(outDir) {
  const all = mkdtempSync(join(tmpdir(), 'millrace-types-'))
  try {
    await compile(all)
    const fileOf = (source) => source.replace(/\.ts$/, '.d.ts')
    const modules = readDeclarations(entries, (source) => readFileSync(join(all, fileOf(source)), 'utf8'))
    for (const [source, text] of mergeDeclarations(entries, modules)) {
      const file = join(outDir, fileOf(source))
      mkdirSync(dirname(file), { recursive: true })
      // before 5.7, TypeScript's `Uint8Array` had no type parameter for its buffer
      writeFileSync(file, withoutDeepLines(text.replaceAll('Uint8Array<ArrayBuffer>', 'Uint8Array')))
    }
  } finally {
    rmSync(all, { recursive: true, force: true })
  }
}

/**
 * Joins deeply nested lines. The types of the tables have thousands, whose indentation would be half of their size.
 *
 * @param {string} text
 */
function withoutDeepLines(text) {
  return text.replace(/\n {12,}(?=[\w}])/g, ' ')
}

/** @param {string} folder */
async function compile(folder) {
  const tsc = join(root, 'node_modules/typescript/bin/tsc')
  // a type error in unfinished work must not fail `npm install`: `npm run typecheck` finds those
  const flags = ['-p', 'tsconfig.build.json', '--noCheck', '--emitDeclarationOnly', '--outDir', folder]
  const [code] = await once(spawn(process.execPath, [tsc, ...flags], { cwd: root, stdio: 'inherit' }), 'exit')
  if (code !== 0) throw new Error('tsc could not write the declarations')
}
