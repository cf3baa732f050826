// Reads the declarations that the entries need, from the files of tsc. It starts each statement at the start of a line,
// and indents the rest, so no parser is needed. Any word counts as a name, which at worst keeps too much.
import { posix } from 'node:path'

/**
 * @typedef {{ from: string, name: string }} Origin a package or the path of a source, and its export
 * @typedef {{ text: string, name: string | undefined, words: string[], reaches: Origin[] }} Statement
 * @typedef {object} Module
 * @property {Map<string, Origin>} imports by their local names
 * @property {Statement[]} statements
 * @property {boolean} isWhole it is an entry, or more than a list of declarations, so it keeps its file and all in it
 */

const statementStart = /^(?=\/\*\*|(?:import|export|declare|interface|type) )(?<!^(?:\/\*\*.*| )\*\/\n)/m
const comment = /\/\*\*[^]*?\*\//g
const namedImport = /^import (?:type )?\{([^}]*)\} from '([^']+)'/
const declaration = /^(?:export )?(?:declare )?(?:class|const|function|interface|type) (\w+)/

/** A module's name in an import, as a statement or inside a type. Comments have examples, so they match as a whole. */
export const moduleName = /\/\*\*[^]*?\*\/|(from |import\()['"]([^'"]+)['"](?:\)\.(\w+))?/g

/**
 * @param {string[]} entries
 * @param {(source: string) => string} declarationsOf
 * @returns {Map<string, Module>} by their sources, without the statements and imports that no entry needs
 */
export function readDeclarations(entries, declarationsOf) {
  const modules = new Map()
  const needed = new Set()
  /** @param {Origin} origin */
  function need({ from, name }) {
    if (!isSource(from)) return
    if (!modules.has(from)) modules.set(from, parse(from, declarationsOf(from), entries.includes(from)))
    const module = modules.get(from)
    for (const statement of module.statements) {
      if (needed.has(statement) || !(module.isWhole || name === '*' || statement.name === name)) continue
      needed.add(statement)
      statement.reaches.forEach(need)
      for (const word of statement.words) need(module.imports.get(word) ?? { from, name: word })
    }
  }
  for (const from of entries) need({ from, name: '*' })
  for (const module of modules.values()) {
    module.statements = module.statements.filter((statement) => needed.has(statement))
    const words = new Set(module.statements.flatMap((statement) => statement.words))
    module.imports = new Map([...module.imports].filter(([local]) => words.has(local)))
  }
  return modules
}

/**
 * @param {string} source the importing module
 * @param {string} name
 */
export function resolveFrom(source, name) {
  return name.startsWith('.') ? posix.join(posix.dirname(source), name) : name
}

/** @param {string} from */
export function isSource(from) {
  return /^(src|workers)\/.*\.ts$/.test(from)
}

/**
 * @param {string} source
 * @param {string} file
 * @param {boolean} isEntry
 * @returns {Module}
 */
function parse(source, file, isEntry) {
  const imports = new Map()
  const statements = []
  for (const text of file.split(statementStart)) {
    const code = text.replace(comment, '').trim()
    const [, list, from] = namedImport.exec(code) ?? []
    if (list === undefined) {
      if (code !== '' && code !== 'export {};') statements.push(statementOf(source, text, code))
      continue
    }
    for (const [, name, local = name] of list.matchAll(/(?:type )?(\w+)(?: as (\w+))?/g))
      imports.set(local, { from: resolveFrom(source, from), name })
  }
  return { imports, statements, isWhole: isEntry || statements.some(({ name }) => name === undefined) }
}

/**
 * @param {string} source
 * @param {string} text
 * @param {string} code the same without comments
 * @returns {Statement}
 */
function statementOf(source, text, code) {
  const passedOn = /^export (?:type )?\{([^}]*)\} from/.exec(code)?.[1].match(/\w+/g)
  const reaches = [...code.matchAll(moduleName)].flatMap(([, , from, name = '*']) =>
    (passedOn ?? [name]).map((one) => ({ from: resolveFrom(source, from), name: one })),
  )
  const words = [...new Set(code.replace(moduleName, '').match(/\w+/g))]
  return { text, name: declaration.exec(code)?.[1], words, reaches }
}
