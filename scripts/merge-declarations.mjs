// Puts the declarations of internal modules into few files, because each file takes at least 4 KB on a disk. Nothing is
// renamed, and no entry gets declarations that it doesn't import, which could need a package that the app lacks.
import { posix } from 'node:path'
import { isSource, moduleName, resolveFrom } from './read-declarations.mjs'

/** @import { Module } from './read-declarations.mjs' */

/**
 * @param {string[]} entries
 * @param {Map<string, Module>} modules
 * @returns {Map<string, string>} the text of each file, by the name that its source would have
 */
export function mergeDeclarations(entries, modules) {
  const fileOf = assignFiles(entries, modules)
  const files = new Map()
  for (const [source, { imports, statements }] of modules) {
    const file = fileOf.get(source)
    if (!files.has(file)) files.set(file, { lines: new Set(), parts: [] })
    const { lines, parts } = files.get(file)
    const nameOf = (from) => (isSource(from) ? relativeName(file, fileOf.get(from)) : from)
    for (const [local, { from, name }] of imports) {
      if (fileOf.get(from) === file && local === name) continue
      lines.add(`import { ${local === name ? name : `${name} as ${local}`} } from '${nameOf(from)}';\n`)
    }
    const redirect = (found, start, from) =>
      start === undefined ? found : found.replace(from, nameOf(resolveFrom(source, from)))
    parts.push(`// ${source}\n\n`, ...statements.map(({ text }) => text.replace(moduleName, redirect)))
  }
  // without the last line, a file exports all that it declares
  return new Map(
    Array.from(files, ([file, { lines, parts }]) => [file, [...lines, ...parts, 'export {};\n'].join('')]),
  )
}

/**
 * Modules share a file if the same entries import them, and no name means different things in them.
 *
 * @param {string[]} entries
 * @param {Map<string, Module>} modules
 * @returns {Map<string, string>}
 */
function assignFiles(entries, modules) {
  const ofEntries = entries.map((entry) => importedBy(entry, modules))
  const shared = []
  /** @param {string} source */
  function fileFor(source) {
    const users = ofEntries.map((imported) => imported.has(source)).join()
    const meanings = meaningsIn(source, modules.get(source))
    const fits = (file) =>
      file.users === users &&
      meanings.every(([word, meaning]) => (file.meanings.get(word) ?? meaning) === meaning)
    if (!shared.some(fits)) shared.push({ users, meanings: new Map() })
    const index = shared.findIndex(fits)
    for (const [word, meaning] of meanings) shared[index].meanings.set(word, meaning)
    return `src/types/part-${index + 1}.ts`
  }
  return new Map(Array.from(modules, ([source, { isWhole }]) => [source, isWhole ? source : fileFor(source)]))
}

/**
 * @param {string} entry
 * @param {Map<string, Module>} modules
 */
function importedBy(entry, modules) {
  // the loop also visits what it adds
  const sources = new Set([entry])
  for (const source of sources) {
    const { imports, statements } = modules.get(source)
    for (const { from } of [...imports.values(), ...statements.flatMap(({ reaches }) => reaches)])
      if (isSource(from)) sources.add(from)
  }
  return sources
}

/**
 * @param {string} source
 * @param {Module} module
 * @returns {[word: string, meaning: string][]}
 */
function meaningsIn(source, { imports, statements }) {
  const declared = new Set(statements.map(({ name }) => name))
  return statements
    .flatMap(({ words }) => words)
    .map((word) => {
      const { from, name } = imports.get(word) ?? { from: declared.has(word) ? source : 'global', name: word }
      return [word, `${name} of ${from}`]
    })
}

/**
 * @param {string} file
 * @param {string} other
 */
function relativeName(file, other) {
  return posix.relative(posix.dirname(file), other).replace(/^(?!\.)/, './')
}
