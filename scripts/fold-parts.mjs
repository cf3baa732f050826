// Takes migrations apart for `npm run db:fold`, and finds the parts that the result doesn't need.
import { delayedDrops, mark } from './delayed-drops.mjs'

/**
 * What lies between two breakpoints.
 *
 * @typedef {object} Part
 * @property {number} from the index of its migration
 * @property {string} text
 * @property {string} code the text without its comments
 * @property {Set<string>} words those of its code
 * @property {string | undefined} statement its only one, whether that is delayed or not
 * @property {'function' | 'tables' | 'view' | 'drop' | 'delayed' | 'statement'} kind The first three are the text of a file in
 *   drizzle/. `drop` drops a function at once, and `delayed` only has comments, as a delayed drop does.
 * @property {string | undefined} name that of the file
 */

/** @type {(migration: string, from: number) => Part[]} */
export function partsOf(migration, from) {
  const body = migration.replace(/^-- (?:Compatible with processes|Folded from) .*\n/gm, '').trim()
  return (body === '' ? [] : body.split(/\s*--> statement-breakpoint\s*/)).map((text) => {
    const [, verb, start, name] =
      /^-- (From|Without) drizzle\/(?=(\w+))(?:\S+\/)?(\w+)\.sql$/m.exec(text) ?? []
    const code = text.replace(/^ *--.*$/gm, '').trim()
    const file = { functions: 'function', tables: 'tables', views: 'view' }[start]
    const kind = code === '' ? 'delayed' : ({ From: file, Without: 'drop' }[verb] ?? 'statement')
    return {
      from,
      text,
      code,
      words: new Set(code.match(/\w+/g)),
      statement: statementOf(text, code),
      kind,
      name,
    }
  })
}

/**
 * Leaves out the earlier texts of each file, delayed drops that no longer apply, and what comes and goes within these parts.
 *
 * @param {Part[]} parts
 * @param {Map<string, unknown>} existing the files that the migrations before theirs contain
 * @param {Part[]} later the parts of the migrations after theirs
 * @returns {Part[]}
 */
export function neededParts(parts, existing, later) {
  const pending = delayedDrops(parts.map(({ text }) => text))
  const isOutdated = (part) =>
    part.kind === 'delayed'
      ? part.statement !== undefined &&
        (!pending.has(part.statement) || parts.findLast(({ text }) => text === part.text) !== part)
      : !['statement', 'drop'].includes(part.kind) &&
        parts.findLast(({ kind, name }) => kind === part.kind && name === part.name) !== part
  let needed = parts.filter((part) => !isOutdated(part))
  for (;;) {
    const unused = needed.flatMap((part) => shortLived(part, needed, existing, later))
    if (unused.length === 0) return needed
    needed = needed.filter((part) => !unused.includes(part))
  }
}

/** @type {(text: string, code: string) => string | undefined} */
function statementOf(text, code) {
  const delayed = text.split('\n').flatMap((line) => (line.startsWith(mark) ? line.slice(mark.length) : []))
  const statements = code === '' ? delayed : [...delayed, code]
  return statements.length === 1 && /^[^;]*;$/.test(statements[0]) ? statements[0] : undefined
}

/** The statements that drop an object, or a part of a table. The last group is its name. */
const drops = [
  /^DROP (?:FUNCTION|PROCEDURE|TABLE|SEQUENCE|INDEX) "millrace"\."(\w+)"/,
  /^(ALTER TABLE \S+) DROP (COLUMN|CONSTRAINT) "(\w+)"/,
]

/**
 * If a part drops an object that an earlier one creates, and nothing else names that object, returns all parts about it.
 *
 * @param {Part} drop
 * @param {Part[]} parts
 * @param {Map<string, unknown>} existing
 * @param {Part[]} later
 * @returns {Part[]}
 */
function shortLived(drop, parts, existing, later) {
  const found = drops.map((pattern) => pattern.exec(drop.statement ?? '')).find(Boolean)
  if (found === undefined) return []
  const name = found.at(-1)
  const users = [...parts, ...later].filter((part) => part === drop || part.words.has(name))
  const own = new RegExp(
    found.length > 2
      ? `^${found[1]} (?:(ADD)|ALTER|VALIDATE) ${found[2]} "${name}"[^;]*;$`
      : `^(?:(CREATE) (?:UNIQUE )?\\w+ (?:"millrace"\\.)?|ALTER \\w+ "millrace"\\.|CREATE [A-Z ]*INDEX \\S+ ON "millrace"\\.)"${name}"[^;]*;$`,
  )
  const isNewFunction = (part) =>
    part.kind === 'function' && part.name === name && !existing.has(`functions/${name}.sql`)
  const creates = isNewFunction(users[0]) || own.exec(users[0].code)?.[1] !== undefined
  const isAlone = users.slice(1, -1).every(({ code }) => own.test(code))
  return creates && isAlone && users.at(-1) === drop ? users : []
}
