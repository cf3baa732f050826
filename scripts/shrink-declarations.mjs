// Removes what the built declarations repeat. The types stay the same.
import { readdirSync, readFileSync, rmSync } from 'node:fs'
import { basename, join } from 'node:path'
import { inBuild, writeBundled } from './build-imports.mjs'

const imported = /(?<=(?:from |import[ (])")[^"]+/g

/**
 * `tsc` writes 17 lines for each of our hundreds of columns, though most differ only in their names.
 *
 * @param {string} code
 * @returns {string}
 */
export function withColumnAliases(code) {
  const column =
    /^( +)(\w+): (import\("drizzle-orm\/pg-core"\)\.PgColumn<\{)\n +name: ("\w+");\n +tableName: ("\w+");(\n[^]*?\n\1\}.*>;)$/gm
  const aliases = new Map()
  const shortened = code.replace(column, (_, indent, key, start, name, table, rest) => {
    const type = `${start}\n  name: Name;\n  tableName: Table;${rest.replaceAll(`\n${indent}`, '\n')}`
    if (!aliases.has(type)) aliases.set(type, `PgColumn${aliases.size + 1}`)
    return `${indent}${key}: ${aliases.get(type)}<${name}, ${table}>;`
  })
  const declared = Array.from(
    aliases,
    ([type, alias]) => `type ${alias}<Name extends string, Table extends string> = ${type}`,
  )
  return [shortened, ...declared].join('\n')
}

/**
 * Keeps only the CommonJS copy of the files in `src/types` that mean the same in both kinds of modules, because both can
 * import that one. The others lead to a package or an entry, which has separate types for each kind.
 *
 * @param {string} outDir
 */
export function shareDeclarations(outDir) {
  const types = join(outDir, 'src/types')
  const shared = new Set(readdirSync(types).filter((name) => isSelfContained(types, name)))
  for (const name of shared) rmSync(join(types, name))
  const files = ['src', 'workers'].flatMap((folder) =>
    readdirSync(join(outDir, folder), { recursive: true, encoding: 'utf8' }).map((name) =>
      join(outDir, folder, name),
    ),
  )
  for (const file of files.filter((name) => name.endsWith('.d.ts'))) {
    const code = readFileSync(file, 'utf8').replace(imported, (path) =>
      shared.has(declarationOf(path)) ? `${inBuild}/commonjs/src/types/${basename(path)}` : path,
    )
    writeBundled(outDir, file, code)
  }
}

/**
 * @param {string} folder
 * @param {string} name
 */
function isSelfContained(folder, name) {
  // the loop also visits what it adds
  const loaded = new Set([name])
  for (const file of loaded)
    for (const path of readFileSync(join(folder, file), 'utf8').match(imported) ?? []) {
      if (!path.startsWith('./')) return false
      loaded.add(declarationOf(path))
    }
  return true
}

/** @param {string} path */
function declarationOf(path) {
  return `${basename(path, '.js')}.d.ts`
}
