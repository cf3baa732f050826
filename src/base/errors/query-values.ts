// The errors of database clients quote the values of a failed query. Those are users' data, such as a token or an address,
// which must not reach a stored error, a log or an alert. Code often copies such a message into its own, so texts are
// cleaned by their form, and not by the class of their error.

const framesStart = /\n +at /y
/** Drizzle's, also inside of JSON. */
const parameters = /(?:\n|\\n)params: /
/** Postgres's `detail`, which Prisma and MikroORM put into their messages. */
const row = /(Key \([^\n]{1,500}?\)=|Failing row contains )\((?!…\))[^]*/
/** Knex puts the statement in front of the message. MikroORM has filled in its values by then. */
const statement =
  /\b(?:insert into \S+ \(|update \S+ set |delete from \S+ where |select (?:"|\*|count\(|distinct ))/i
const literal = /(?:'[^']*')+|(?<=[(,=<>] ?)-?\d[\d.]*/g
/** Prisma prints the arguments of an invalid call between this line and the reason, which follows an empty line. */
const invocation = /Invalid `[^`\n]+` invocation[^\n]*/

/** A message or a stack without the values of a query. The statement, the reason and the frames stay. */
export function withoutValues(text: string): string {
  const end = endOfMessage(text)
  const message = withoutArguments(withoutParameters(text.slice(0, end)).replace(row, '$1(…)'))
  return withoutLiterals(message) + text.slice(end)
}

/** Where the frames at the end of a stack begin. */
function endOfMessage(text: string): number {
  let end = text.length
  for (let at = text.lastIndexOf('\n'); at > 0; at = text.lastIndexOf('\n', at - 1)) {
    framesStart.lastIndex = at
    if (!framesStart.test(text)) break
    end = at
  }
  return end
}

function withoutParameters(message: string): string {
  const start = message.indexOf('Failed query: ')
  const length = start < 0 ? -1 : message.slice(start).search(parameters)
  return length < 0 ? message : message.slice(0, start + length)
}

/** One pattern for all of it would take quadratic time, and a message can quote anybody's text. */
function withoutArguments(message: string): string {
  const found = invocation.exec(message)
  if (found === null) return message
  const start = found.index + found[0].length + 1
  const end = message.lastIndexOf('\n') + 1
  const hasReason = end - 2 >= start && message[end - 2] === '\n' && end < message.length
  return hasReason ? message.slice(0, start) + message.slice(end) : message
}

function withoutLiterals(message: string): string {
  const end = message.lastIndexOf(' - ')
  const start = end < 0 ? -1 : message.slice(0, end).search(statement)
  if (start < 0) return message
  return message.slice(0, start) + message.slice(start, end).replaceAll(literal, '…') + message.slice(end)
}

/** Of Drizzle, TypeORM, Sequelize, postgres.js, Prisma and Postgres itself. */
const valueFields = new Set([
  'params',
  'parameters',
  'args',
  'sql',
  'fields',
  'errors',
  'detail',
  'where',
  'internalQuery',
])

/** Whether a field of an error, or of an object in one, has the values of a query. Other errors use these names too. */
export function holdsValues(owner: unknown, field: string): boolean {
  return valueFields.has(field) && isOfQuery(owner)
}

/** Whether an object describes a failed query. It never throws. */
export function isOfQuery(value: unknown): boolean {
  try {
    const {
      query,
      params,
      parameters: given,
      sql,
      severity,
      code,
      originalCode,
    } = value as Record<string, unknown>
    const hasStatement =
      typeof sql === 'string' || (typeof query === 'string' && Array.isArray(params ?? given))
    return hasStatement || (typeof severity === 'string' && /^[\dA-Z]{5}$/.test(String(code ?? originalCode)))
  } catch {
    return false
  }
}
