// Decides which parts of the unreleased migrations go into which folded one. The last release runs between any two migrations,
// so all functions change in one, and a statement stays on its side of that change. Where that is impossible, the migrations
// before and after the obstacle are folded separately. docs/contributing/migrations.md has the rules.
import { tsImport } from 'tsx/esm/api'
import { delayedDrops } from './delayed-drops.mjs'
import { neededParts, partsOf } from './fold-parts.mjs'
import { calledFirst, functionsIn, readMigrated } from './sql-sources.mjs'

const { locksOf } = await tsImport('../src/postgres/db/migrate/table-locks.ts', import.meta.url)

/** @typedef {import('./fold-parts.mjs').Part} Part */

/**
 * Parts that stay together: the statements of one migration, or all functions.
 *
 * @typedef {object} Step
 * @property {Part[]} parts
 * @property {string} code without the bodies of functions
 * @property {string[]} locked the tables that it locks
 * @property {string[]} names those tables, and all else of our schema that it names
 * @property {string | symbol | undefined} work Only steps with the same work share a migration. undefined goes with any.
 */

/**
 * A folded migration. `from` has the indexes of the unreleased migrations whose work is complete with it.
 *
 * @typedef {{ parts: Part[], from: number[] }} Folded
 */

/**
 * @param {string[]} released the texts of the migrations, in order
 * @param {string[]} unreleased
 * @returns {Folded[]}
 */
export function planFold(released, unreleased) {
  const all = unreleased.map((text, from) => ({ parts: partsOf(text, from), from: [from] }))
  const views = all.filter(({ parts }) => parts.length > 0 && parts.every(({ kind }) => kind === 'view'))
  const others = all.filter((migration) => !views.includes(migration))
  const indexes = [...released, ...unreleased].join().matchAll(/INDEX "(\w+)" ON "millrace"\."(\w+)"/g)
  const tableOf = new Map(Array.from(indexes, ([, index, table]) => [index, table]))
  const known = new Map([[others.length, []]])
  /** @type {(start: number) => Folded[]} All at once if that is possible, or else with the best place to part them. */
  function foldFrom(start) {
    if (known.has(start)) return known.get(start)
    const texts = [...released, ...unreleased.slice(0, others[start].from[0])]
    const before = { existing: readMigrated(texts), due: delayedDrops(texts), tableOf }
    const plans = []
    for (let end = others.length; end > start; end--) {
      const run = others.slice(start, end)
      const plan = run.length === 1 ? run : foldRun(before, run, others.slice(end))
      if (plan !== undefined) plans.push([...plan, ...foldFrom(end)])
      if (plan !== undefined && end === others.length) break
    }
    known.set(start, plans.toSorted((one, other) => one.length - other.length)[0])
    return known.get(start)
  }
  const folded = foldFrom(0)
  if (views.length === 0) return folded
  return [
    ...folded,
    { parts: neededParts(partsIn(views), new Map(), []), from: views.flatMap(({ from }) => from) },
  ]
}

/** @type {(some: { parts: Part[] }[]) => Part[]} */
const partsIn = (some) => some.flatMap(({ parts }) => parts)

/** @type {(some: string[], others: string[]) => boolean} */
const overlap = (some, others) => some.some((name) => others.includes(name))

/**
 * Folds migrations that follow each other; undefined: their order doesn't allow it, or it would save none.
 *
 * @param {{ existing: Map<string, unknown>, due: Map<string, number>, tableOf: Map<string, string> }} before the files and the
 *   delayed drops of the migrations before them, and the table of each index
 * @param {Folded[]} run
 * @param {Folded[]} later
 * @returns {Folded[] | undefined}
 */
function foldRun({ existing, due, tableOf }, run, later) {
  const parts = neededParts(partsIn(run), existing, partsIn(later))
  const of = (...kinds) => parts.filter(({ kind }) => kinds.includes(kind))
  if (of('view').length > 0) return undefined
  const texts = new Map(of('function').map((part) => [part.name, part]))
  const functions = stepOf([...of('drop'), ...calledFirst(texts)], tableOf)
  const steps = run
    .map(({ from }) => of('statement', 'tables').filter((part) => from.includes(part.from)))
    .flatMap((own) => (own.length === 0 ? [] : stepOf(own, tableOf)))
  const changes = partsIn(run).filter(({ kind }) => kind === 'function' || kind === 'drop')
  // the drops come before all texts
  const wasChanged = ({ name, from }) => changes.some((part) => part.name === name && part.from < from)
  if (of('drop').some(wasChanged)) return undefined
  const order = arrange(steps, changes, due)
  if (order === undefined || !fits([], functions)) return undefined
  const groups = group(order.first, [...order.early, functions, ...order.late, ...order.last])
  const home = groups.findIndex((own) => own.includes(functions))
  if (!order.bound.every((step) => groups[home].includes(step))) return undefined
  const endOf = (from) =>
    Math.max(
      home,
      groups.findLastIndex((own) => partsIn(own).some((part) => part.from === from)),
    )
  const indexes = run.flatMap(({ from }) => from)
  const folded = groups.map((own, index) => ({
    parts: partsIn(own),
    from: indexes.filter((from) => endOf(from) === index),
  }))
  // at the end, because a later text of a function would cancel its delayed drop
  folded.at(-1).parts.push(...of('delayed'))
  const left = folded.filter((migration) => migration.parts.length > 0)
  return left.length < run.length ? left : undefined
}

/** @type {(parts: Part[], tableOf: Map<string, string>) => Step} */
function stepOf(parts, tableOf) {
  const codeOf = (some) => some.map(({ code }) => code.replace(/AS \$\$[^]*?\$\$/g, '')).join('\n')
  const code = codeOf(parts)
  const locked = locksOf(code).map(({ name }) => {
    const bare = name.split('"').at(-2)
    return tableOf.get(bare) ?? bare
  })
  const names = [...locked, ...Array.from(code.matchAll(/"millrace"\."?(\w+)/g), (match) => match[1])]
  const work = workOf(codeOf(parts.filter(({ kind }) => kind === 'statement')), locked.length > 0)
  return { parts, code, locked, names, work }
}

/** @type {(statements: string, locks: boolean) => Step['work']} A symbol is for work that no other step can join. */
function workOf(statements, locks) {
  if (/^(?:\s*ALTER TABLE \S+ VALIDATE [^;]*;)+$/.test(statements)) return 'validations'
  const others = statements.replace(/^(?:ALTER|CREATE|DROP|LOCK|GRANT|REVOKE) [^;]*;/gim, '').trim()
  if (others === '' && !/\bVALIDATE /i.test(statements)) return locks ? 'locks' : undefined
  // A step that only reads may scan a large table, which it mustn't do while it holds rows.
  return !locks && /\b(?:INSERT|UPDATE|DELETE)\b/i.test(others) ? 'rows' : Symbol()
}

/**
 * Whether a step only adds what older functions don't notice, or runs the drops that are due.
 *
 * @type {(step: Step, due: Map<string, number>) => boolean}
 */
function isHarmless({ parts, code }, due) {
  const isNew = (table, column) =>
    code.includes(`CREATE TABLE ${table}`) || code.includes(`${table} ADD COLUMN ${column}`)
  const adds = (statement) => {
    const [, table, column] =
      /^(?:ALTER TABLE|CREATE UNIQUE INDEX \S+ ON) (\S+)(?: ALTER COLUMN (\S+))?/.exec(statement) ?? []
    const plain =
      /^CREATE (?:TABLE|SEQUENCE|INDEX) |^ALTER TABLE \S+ (?:ADD COLUMN|ALTER COLUMN \S+ SET DEFAULT) /
    return functionsIn(statement).size === 0 && (plain.test(statement) || isNew(table, column))
  }
  return parts.every(
    (part) => part.kind === 'tables' || due.has(part.code) || part.code.split(/;\s*(?=\S)/).every(adds),
  )
}

/**
 * Sorts the steps around the change of the functions; undefined: no order is right. `early` and `late` keep their order, before
 * and after that change, and `bound` has those of them that need its transaction. `first` and `last` can pass the others.
 *
 * @param {Step[]} steps
 * @param {Part[]} changes every text and drop of a function, also those that aren't needed
 * @param {Map<string, number>} due
 * @returns {Record<'first' | 'early' | 'late' | 'last' | 'bound', Step[]> | undefined}
 */
function arrange(steps, changes, due) {
  const order = { first: [], early: [], late: [], last: [], bound: [] }
  for (const [index, step] of steps.entries()) {
    const meets = (other) => overlap(step.names, other.names)
    const stops = (other) => meets(other) && /\b(?:ADD|CREATE|DROP|INSERT|RENAME)\b/i.test(other.code)
    if (isHarmless(step, due) && ![...order.early, ...order.late].some(stops)) order.first.push(step)
    else if (
      step.work === 'validations' &&
      steps.slice(index + 1).every((other) => !meets(other) || isHarmless(other, due))
    )
      order.last.push(step)
    else if (!place(step, order, changes)) return undefined
  }
  return order
}

/** @type {(step: Step, order: Record<string, Step[]>, changes: Part[]) => boolean} Adds it to `early` or `late`, if either is right. */
function place(step, order, changes) {
  const [{ from }] = step.parts
  const past = changes.filter((part) => part.from < from)
  const coming = changes.filter((part) => part.from >= from)
  const isBetween = past.length > 0 && coming.length > 0
  const needsPast = functionsIn(step.code).size > 0 || past.some(({ name }) => step.names.includes(name))
  const isLate = past.length > 0 && (coming.length === 0 || needsPast || order.late.length > 0)
  order[isLate ? 'late' : 'early'].push(step)
  if (isBetween || coming[0]?.from === from) order.bound.push(step)
  if (!isBetween) return true
  const hasTrigger = overlap(stepOf(changes, new Map()).locked, step.names)
  const isNeeded =
    /\bADD COLUMN|\bCREATE (?:TABLE|SEQUENCE)|\bRENAME\b/i.test(step.code) ||
    coming.some(({ name }) => step.names.includes(name))
  return !hasTrigger && !(isLate && isNeeded)
}

/**
 * Divides steps into migrations.
 *
 * @param {Step[]} free These join the first migration that they can.
 * @param {Step[]} ordered
 * @returns {Step[][]}
 */
function group(free, ordered) {
  const groups = []
  for (const step of [...free, ...ordered]) {
    const earliest = groups.findLastIndex(
      (own) => ordered.includes(step) || own.some(({ names }) => overlap(names, step.names)),
    )
    const found = groups.find((own, index) => index >= earliest && fits(own, step))
    if (found === undefined) groups.push([step])
    else found.push(step)
  }
  return groups
}

/** @type {(steps: Step[], step: Step) => boolean} Whether the rules on locks let a step join others. */
function fits(steps, step) {
  const all = [...steps, step]
  const works = new Set(all.map(({ work }) => work))
  if (!works.has('validations')) works.delete(undefined)
  return (
    works.size <= 1 &&
    !['events', 'messages'].every((table) => all.some(({ locked }) => locked.includes(table)))
  )
}
