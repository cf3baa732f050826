// Who may set the columns that say when a webhook is claimed. A writer that gets one wrong, or forgets the wake, delays
// deliveries without any error. This reads texts, so it misses a column whose name is only known at run time.

/**
 * The SQL functions that may set each column of `webhooks`. No TypeScript may. These lists may only get shorter.
 *
 * @type {Record<string, string[]>}
 */
const writers = {
  due_at: ['keep_pause', 'settle_webhook', 'write_webhooks'],
  saturated: ['settle_webhook', 'write_webhooks'],
}

/** Stands for every column, as in an INSERT without a list of columns. */
const all = '*'

/** Texts, names and single signs. */
const token = /'[^']*'|"\w+"|\w+|\S/g

const nameOf = (word) => word.replaceAll('"', '').toLowerCase()

/**
 * The columns in a list of assignments, such as `a = 1, (b, c) = (…)`. The list begins with the text, and ends with its statement.
 *
 * @param {string} text
 * @returns {string[]}
 */
function assignedIn(text) {
  const columns = []
  let [depth, target] = [0, []]
  for (const [word] of text.matchAll(token)) {
    if ('([{'.includes(word)) depth++
    else if (')]}'.includes(word)) depth--
    if (depth < 0 || (depth === 0 && /^(;|`|where|returning)$/i.test(word))) break
    if (depth === 0 && word === ',') target = []
    else if (depth === 0 && word === '=' && target !== null) {
      columns.push(...target)
      target = null
    } else target?.push(nameOf(word))
  }
  return columns
}

/**
 * The columns that the statements in a text set, in a table whose name passes a test.
 *
 * @param {string} text
 * @param {(table: string) => boolean} isWebhooks
 * @returns {string[]}
 */
function setByStatements(text, isWebhooks) {
  const table = String.raw`(?:only\s+)?(?<table>\$\{[^}]*\}|[\w".%]+)`
  const alias = String.raw`(?:\s+(?:as\s+)?(?!set\b|values\b|select\b)"?\w+"?)?`
  const parts = new RegExp(
    String.raw`\b(?<verb>insert|merge)\s+into\s+${table}${alias}\s*(?:\((?!\s*select\b)(?<listed>[^)]*)\))?` +
      String.raw`|\bupdate\s+(?:${table.replace('<table>', '<updated>')}${alias}\s+)?(?<set>set)\b` +
      String.raw`|\bthen\s+insert\s*(?:\((?<merged>[^)]*)\))?`,
    'gi',
  )
  const columns = []
  // ON CONFLICT and the branches of a MERGE belong to the last table that was named
  let isOurs = false
  for (const { groups, index, 0: part } of text.matchAll(parts)) {
    const named = groups.table ?? groups.updated
    if (named !== undefined) isOurs = isWebhooks(nameOf(named).match(/\w+/g)?.at(-1) ?? '')
    if (!isOurs || groups.verb?.toLowerCase() === 'merge') continue
    if (groups.set) columns.push(...assignedIn(text.slice(index + part.length)))
    else columns.push(...((groups.listed ?? groups.merged)?.match(token).map(nameOf) ?? [all]))
  }
  return columns
}

/** The columns that a trigger's function sets in its row. */
function setByTrigger(text) {
  const assigned = text.matchAll(/(?:;|\b(?:begin|then|else|loop))\s+new(?:\.("?\w+"?))?\s*:?=/gi)
  const selected = text.matchAll(/\binto\s+(?:strict\s+)?([\w."]+(?:\s*,\s*[\w."]+)*)/gi)
  const targets = Array.from(selected, ([, list]) =>
    list.split(',').map((name) => nameOf(name.trim())),
  ).flat()
  return [
    ...Array.from(assigned, ([, column]) => nameOf(column ?? all)),
    ...targets.flatMap((name) => (name === 'new' ? all : (/^new\.(\w+)/.exec(name)?.[1] ?? []))),
  ]
}

/** The columns that a TypeScript file sets: in a statement, in a piece of one, or with Drizzle's builder. */
function setByScript(path, text) {
  const renames = text.matchAll(/\bwebhooks: (\w+)|\b(\w+) = (?:alias\()?[\w.]*\bwebhooks\b(?![.(])/g)
  const names = new Set(['webhooks', ...Array.from(renames, ([, one, other]) => nameOf(one ?? other))])
  const isWebhooks = (table) => names.has(nameOf(table))
  const built = Array.from(text.matchAll(/\.(?:update|insert)\(\s*(?:\w+\.)*(\w+)\s*\)/g))
    .filter(([, table]) => isWebhooks(table))
    .flatMap(({ index }) => keysOfChain(text.slice(index)))
  const written = [...setByStatements(text, isWebhooks), ...built]
  // nothing says which table a piece is for
  if (!path.startsWith('src/webhooks/') && written.length === 0) return []
  const pieces = Array.from(text.matchAll(/\bsql`(?=[\s,]*(?:\([\w\s",]+\)|"?\w+"?)\s*=)/g))
  return [
    ...written,
    ...pieces.flatMap(({ index, 0: start }) => assignedIn(text.slice(index + start.length))),
  ]
}

/** The keys of the objects in a chain of calls, such as `.update(t).set({ dueAt })`, as the names of columns. */
function keysOfChain(text) {
  const words = Array.from(text.matchAll(token), ([word]) => word)
  const keys = []
  let depth = 0
  for (const [n, word] of words.entries()) {
    if (word === '(') depth++
    if (word === ')' && --depth === 0 && words[n + 1] !== '.') break
    if (/^[{,]$/.test(words[n - 1]) && /^[:,}]$/.test(words[n + 1]))
      keys.push(word.replace(/['"]/g, '').replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`))
  }
  return keys
}

/**
 * @param {Map<string, string>} files the texts of all SQL and TypeScript sources, by their path in the repository
 * @param {Record<string, string[]>} allowed
 * @returns {string[]}
 */
export function writerProblems(files, allowed = writers) {
  const texts = Array.from(files, ([path, text]) => [
    path,
    text.replace(
      path.endsWith('.sql') ? /('[^']*')|--.*|\/\*[^]*?\*\//g : /^()\s*(?:\/\/|\/?\*|--).*/gm,
      '$1',
    ),
  ])
  const trigger = /\bTRIGGER\b[^;]*?\bON\s+\S*\bwebhooks"?\s[^;]*?\bEXECUTE\s+\w+\s+\S*?(\w+)"?\(/gi
  const triggers = new Set(
    texts.flatMap(([, text]) => Array.from(text.matchAll(trigger), ([, name]) => name)),
  )
  const found = texts.map(([path, text]) => {
    if (!path.endsWith('.sql')) return { path, columns: setByScript(path, text) }
    const name = /(\w+)\.sql$/.exec(path)[1]
    const columns = setByStatements(text, (table) => table === 'webhooks')
    return { path, name, columns: triggers.has(name) ? [...columns, ...setByTrigger(text)] : columns }
  })
  return Object.entries(allowed).flatMap(([column, names]) => {
    const setters = found.filter(({ columns }) => columns.includes(column) || columns.includes(all))
    return [
      ...setters
        .filter(({ name }) => !names.includes(name))
        .map(
          ({ path }) =>
            `${path} may not set webhooks.${column}: change the deliveries, and then call settle_webhook. Only ${names.join(', ')} may set it`,
        ),
      ...names
        .filter((name) => !setters.some((setter) => setter.name === name))
        .map(
          (name) => `${name} no longer sets webhooks.${column}: remove it from scripts/column-writers.mjs`,
        ),
    ]
  })
}
