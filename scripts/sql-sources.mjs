// The SQL that is written by hand: drizzle/tables.sql, and one file each in drizzle/functions and drizzle/views. A migration
// contains whole files, each below a line with its name, so comparing texts is enough to find changes.
import { readdirSync, readFileSync } from 'node:fs'
import { basename, join, sep } from 'node:path'

const readText = (path) => readFileSync(path, 'utf8').replaceAll('\r\n', '\n').trim()

/** A function's text from `LANGUAGE` up to its body. */
const options = /^LANGUAGE[^]*?(?=\sAS \$\$|\nRETURN )/m

/**
 * Replaces `PLANNER (a, b)` with the SET clauses of these sets.
 *
 * @param {string} clauses
 * @param {Map<string, string>} sets
 * @param {string} path the file, for errors
 * @returns {string}
 */
function expandSets(clauses, sets, path) {
  const expanded = clauses.replace(/PLANNER \((.*?)\)/g, (_, list) => {
    const names = list.split(',').map((name) => name.trim())
    const unknown = names.find((name) => !sets.has(name))
    if (unknown !== undefined)
      throw new Error(
        `drizzle/${path}: there is no planner set "${unknown}". drizzle/planner-sets.sql has ${[...sets.keys()].join(', ')}`,
      )
    return names.map((name) => sets.get(name)).join('\n')
  })
  if (expanded.includes('PLANNER')) throw new Error(`drizzle/${path}: write PLANNER (a, b), on one line`)
  // Postgres would only keep the last one, and `doctor` would report the function as changed.
  const twice = /\bSET (\w+) [^]*\bSET \1 /.exec(expanded)
  if (twice !== null) throw new Error(`drizzle/${path} sets ${twice[1]} twice: see drizzle/planner-sets.sql`)
  return expanded
}

/**
 * The SET clauses of each planner set, by name.
 *
 * @param {string} folder
 * @returns {Map<string, string>}
 */
function readSets(folder) {
  const path = 'planner-sets.sql'
  const sets = new Map()
  for (const [, name, clauses] of readText(join(folder, path)).matchAll(/^(\w+): ([^;]*);/gm))
    sets.set(name, expandSets(clauses, sets, path))
  return sets
}

/** @type {(text: string) => Set<string>} The names of the functions that a text makes or calls. */
export const functionsIn = (text) =>
  new Set(Array.from(text.matchAll(/(?<!REFERENCES )"millrace"\."(\w+)"\(/g), (match) => match[1]))

/**
 * The functions by name, in alphabetical order. `path` is like `functions/events/append.sql`, `text` has its planner sets
 * expanded, and `calls` has the names of the others that a function calls.
 *
 * @param {string} folder
 * @returns {Map<string, { path: string, text: string, calls: string[] }>}
 */
export function readFunctions(folder) {
  const sets = readSets(folder)
  const paths = new Map()
  for (const file of readdirSync(join(folder, 'functions'), { recursive: true, encoding: 'utf8' })) {
    if (!file.endsWith('.sql')) continue
    const [name, path] = [basename(file, '.sql'), `functions/${file.replaceAll(sep, '/')}`]
    if (paths.has(name)) throw new Error(`drizzle/${path} has the name of drizzle/${paths.get(name)}`)
    paths.set(name, path)
  }
  return new Map(
    [...paths.keys()].toSorted().map((name) => {
      const path = paths.get(name)
      const text = readText(join(folder, path)).replace(options, (clauses) => expandSets(clauses, sets, path))
      const named = functionsIn(text)
      if (!named.delete(name)) throw new Error(`drizzle/${path} does not make the function it is named after`)
      return [name, { path, text, calls: [...named].filter((other) => paths.has(other)) }]
    }),
  )
}

/**
 * Puts each function after those that it calls.
 *
 * @template {{ text: string }} T
 * @param {Map<string, T>} functions by name
 * @returns {T[]}
 */
export function calledFirst(functions) {
  const ordered = []
  const visited = new Set()
  const visit = (name) => {
    if (visited.has(name) || !functions.has(name)) return
    visited.add(name)
    for (const called of functionsIn(functions.get(name).text)) visit(called)
    ordered.push(functions.get(name))
  }
  for (const name of [...functions.keys()].toSorted()) visit(name)
  return ordered
}

/**
 * The text of each file by path. A function comes after those that it calls.
 */
export function readSources(folder) {
  const ordered = new Map([['tables.sql', readText(join(folder, 'tables.sql'))]])
  for (const { path, text } of calledFirst(readFunctions(folder))) ordered.set(path, text)
  for (const file of readdirSync(join(folder, 'views')).toSorted())
    ordered.set(`views/${file}`, readText(join(folder, 'views', file)))
  return ordered
}

/** The parts of a migration: drizzle-kit's statements, and our files. */
export const breakpoint = '\n--> statement-breakpoint\n'

/** A function is known by its name, so moving its file to another folder changes nothing. */
const keyOf = (path) => path.replace(/^functions\/.*\//, 'functions/')

/**
 * The path and the text of each file in the latest migration that contains it, unless it was dropped. `isGone` says that only
 * the last release still needs it.
 */
export function readMigrated(migrations) {
  const migrated = new Map()
  for (const part of migrations.flatMap((text) => text.split(breakpoint))) {
    const [, verb, path, text] = /^-- (From|Without) drizzle\/(\S+)\n([^]*)$/m.exec(part.trim()) ?? []
    if (verb === 'From') migrated.set(keyOf(path), { path, text })
    if (verb === 'Without') migrated.get(keyOf(path)).isGone = true
    const dropped = /^DROP (?:FUNCTION|PROCEDURE) "millrace"\."(\w+)";$/m.exec(part)
    if (dropped !== null && verb !== 'From') migrated.delete(`functions/${dropped[1]}.sql`)
  }
  return migrated
}

/**
 * A file without what makes no difference to Postgres: comments that aren't indented, and the order and layout of its SET clauses.
 *
 * @param {string} text
 * @returns {string}
 */
const comparable = (text) =>
  text
    .replace(/^--.*\n/gm, '')
    .replace(options, (clauses) => clauses.replace(/\s+/g, ' ').split(' SET ').toSorted().join(' SET '))

/** The parts of the next migration that come from these files. */
export function changedParts(sources, migrations) {
  const migrated = readMigrated(migrations)
  const changed = [...sources].filter(([path, text]) => {
    const before = migrated.get(keyOf(path))
    return before === undefined || before.isGone || comparable(before.text) !== comparable(text)
  })
  const kept = new Set([...sources.keys()].map(keyOf))
  const gone = [...migrated.values()].filter(({ path, isGone }) => !isGone && !kept.has(keyOf(path)))
  for (const [path, text] of changed) assertSameSignature(path, migrated.get(keyOf(path))?.text, text)
  return [
    ...changed.map(([path, text]) => `-- From drizzle/${path}\n${text}`),
    ...callersFirst(gone).map(({ path, text }) => `-- Without drizzle/${path}\n${dropOf(text)}`),
  ]
}

const signature = /^CREATE OR REPLACE (FUNCTION|PROCEDURE) ("millrace"\."\w+")([^]*?)\nLANGUAGE/m

/**
 * Postgres would refuse to change a result type. Changed arguments would create a second function, and break
 * existing callers.
 */
function assertSameSignature(path, before, now) {
  const [old, wanted] = [before, now].map((text) => signature.exec(text ?? '')?.[0].replace(/\s+/g, ' '))
  if (old !== undefined && old !== wanted)
    throw new Error(
      `drizzle/${path}: its arguments or its result have changed. Give it a new name: the old function then stays in the database for one release`,
    )
}

/** Postgres refuses to drop a function that a body without quotes still calls. */
function callersFirst(files) {
  const isCalled = ({ path }) =>
    files.some((other) => other.path !== path && other.text.includes(`"${basename(path, '.sql')}"(`))
  const first = files.filter((file) => !isCalled(file))
  return first.length === 0 ? files : [...first, ...callersFirst(files.filter(isCalled))]
}

function dropOf(text) {
  const [, kind, name] = signature.exec(text)
  return `DROP ${kind} ${name};`
}
