import type { ErrorCode } from '../../base/errors/codes.ts'
import { describeError } from '../../base/errors/describe-error.ts'
import { isMillraceError, MillraceError, type JsonSafe } from '../../base/errors/millrace-error.ts'
import { rethrowNextSignal } from '../../base/errors/next-signal.ts'
import { connectionAdvice } from './address/connection-advice.ts'
import { readNeonError } from './neon-error.ts'

/** What it means that this process may not work on a database (W7). */
export const notOurDatabase =
  'the database belongs to another environment, or is a copy: nothing is delivered, fired or claimed'

const afterMove = 'A database that was moved counts as a copy until you adopt it'

/** The same with advice, for callers that don't know which of the two it is. A copy must never get the original's processes. */
export const foreignDatabase: string = `${notOurDatabase}. \`millrace doctor\` says which, if you run it with the settings of this process. ${afterMove}. A copy needs a name of its own: see \`millrace adopt --help\`. If you use \`createMillrace\`, that doesn't read MILLRACE_ENVIRONMENT: it takes the driver's option \`environment\``

/** The same for callers that know the database's name. Naming an unnamed one would stop its own processes. */
export function foreignDatabaseNamed(name: string | null): string {
  if (name !== null) return foreignDatabase
  return `${notOurDatabase}. It has no name, so it counts as production's, unless it is a copy. ${afterMove}. For a copy, see \`millrace adopt --help\``
}

/** A read-only server: a standby, or one with a full disk. */
export const readOnlyState = '25006'

/** `lock_timeout` has ended a statement. */
export const lockNotAvailable = '55P03'

/** `append` raises this in a batch, where it can't return a result: see neon-http-batch.ts. */
const outdatedCatalogue = 'MR007'

/**
 * SQLSTATEs (complete, or their two-character class) and what they mean for the caller. All others are
 * DATABASE_ERROR: the statement or its data are wrong, and the same call fails again.
 */
const byState: Record<string, { code: ErrorCode; message?: string }> = {
  // raised by our own functions, with messages for the caller
  MR001: { code: 'ISOLATION_LEVEL' },
  MR002: { code: 'IDEMPOTENCY_CONFLICT' },
  MR003: { code: 'DATABASE_UNAVAILABLE' },
  MR004: { code: 'WRONG_ENVIRONMENT', message: foreignDatabase },
  MR005: { code: 'CONFLICT' },
  MR006: { code: 'BODY_TOO_LARGE' },
  MR020: { code: 'NOT_FOUND' },
  MR021: { code: 'OFFSET_AHEAD' },
  MR022: { code: 'FORBIDDEN' },
  [outdatedCatalogue]: { code: 'DATABASE_BUSY', message: 'the event types of a stream have changed' },

  // the caller has to change something
  '2D000': {
    code: 'CONFLICT',
    message: 'publish commits by itself and cannot run inside a transaction: pass the transaction as { tx }',
  },
  '25P02': { code: 'CONFLICT', message: 'an earlier statement of the transaction failed: roll it back' },
  '22P02': { code: 'INVALID_JSON', message: 'a value is not valid JSON' },
  '22P05': { code: 'INVALID_INPUT', message: 'a text contains a character that Postgres cannot store' },
  '22023': { code: 'INVALID_INPUT', message: 'a value is not allowed' },
  '22021': { code: 'INVALID_INPUT', message: 'a text is not valid UTF-8, or contains a NUL' },
  '54001': { code: 'JSON_TOO_DEEP', message: 'a value is nested too deep for Postgres' },

  // the operator has to change something
  '28': {
    code: 'PERMISSION_DENIED',
    message:
      'the database refused the login: check DATABASE_URL. Write a $ in its password as %24, because loaders of .env files take it for a variable',
  },
  '3D': { code: 'INVALID_SETTING', message: 'the database does not exist: check DATABASE_URL' },
  '57P04': { code: 'INVALID_SETTING', message: 'the database was dropped' },
  '42501': {
    code: 'PERMISSION_DENIED',
    message: 'the database role lacks a grant: see `millrace grants --help`',
  },
  '42P01': { code: 'NOT_MIGRATED', message: 'a table is missing: run `millrace migrate`' },
  '42703': { code: 'NOT_MIGRATED', message: 'a column is missing: run `millrace migrate`' },
  '42883': { code: 'NOT_MIGRATED', message: 'a function is missing: run `millrace migrate`' },
  '3F000': { code: 'NOT_MIGRATED', message: 'the schema is missing: run `millrace migrate`' },

  // caused by concurrent transactions: trying again helps at once
  '40': { code: 'DATABASE_BUSY', message: 'the transaction conflicted with another' },
  '40P01': { code: 'DATABASE_BUSY', message: 'the transaction was the victim of a deadlock' },
  [lockNotAvailable]: {
    code: 'DATABASE_BUSY',
    message: 'a lock was not available in time: see lock_timeout',
  },
  '55006': { code: 'DATABASE_BUSY', message: 'an object is in use' },
  '57014': {
    code: 'DATABASE_BUSY',
    message: 'the statement was cancelled, by statement_timeout or on request',
  },
  '25P04': { code: 'DATABASE_BUSY', message: 'the transaction took longer than transaction_timeout allows' },
  '72': { code: 'DATABASE_BUSY', message: 'the snapshot is too old' },

  // caused by the server or the network: trying again helps when it has recovered, or another server has taken over
  '08': { code: 'DATABASE_UNAVAILABLE', message: 'the connection to the database failed' },
  [readOnlyState]: {
    code: 'DATABASE_UNAVAILABLE',
    message: 'the database is read-only: it is a standby, or default_transaction_read_only is on',
  },
  '25P03': {
    code: 'DATABASE_UNAVAILABLE',
    message: 'the database ended an idle transaction: see idle_in_transaction_session_timeout',
  },
  '57P05': {
    code: 'DATABASE_UNAVAILABLE',
    message: 'the database ended an idle session: see idle_session_timeout',
  },
  // the pool drops a session whose statement failed, so that the next attempt prepares its own
  '26': { code: 'DATABASE_UNAVAILABLE', message: 'the session lost its prepared statements' },
  '42P05': {
    code: 'DATABASE_UNAVAILABLE',
    message: 'the session has the prepared statements of another one',
  },
  '0A000': {
    code: 'DATABASE_UNAVAILABLE',
    message: 'the session prepared a statement before the tables changed',
  },
  '53': { code: 'DATABASE_UNAVAILABLE', message: 'the database is out of resources' },
  '53300': {
    code: 'DATABASE_UNAVAILABLE',
    message: 'the database has no connections left: use a pooler, or allow more connections',
  },
  '57': { code: 'DATABASE_UNAVAILABLE', message: 'the database is shutting down or starting up' },
  '58': { code: 'DATABASE_UNAVAILABLE', message: "the database server's system or disk failed" },
  // internal errors of Postgres while tables are changed; poolers also use this code if they have no connections
  // left
  XX000: { code: 'DATABASE_UNAVAILABLE', message: 'the database failed to run a statement' },
}

/**
 * Converts any error of a driver to a MillraceError. It looks for the SQLSTATE along `.cause` and doesn't check
 * classes, because Drizzle wraps errors of single queries, but not of batches. Drizzle's own message contains all
 * parameters, so only Postgres's message is kept.
 */
export function translateError(error: unknown): MillraceError {
  for (const cause of causes(error)) if (isMillraceError(cause)) return cause
  const fromPostgres = findPostgresError(error)
  if (fromPostgres === undefined) return connectionError(error)
  const known = meaningOf(fromPostgres)
  const words = fromPostgres.message
  const own = known !== undefined && known.message === undefined
  const advice = /^(28|08|XX)/.test(fromPostgres.code) ? connectionAdvice(fromPostgres) : ''
  const message = own ? words : `${known?.message ?? 'the database refused a statement'} (${words})${advice}`
  return new MillraceError(known?.code ?? 'DATABASE_ERROR', message, {
    details: own ? {} : { sqlState: fromPostgres.code, ...namesIn(fromPostgres) },
    cause: fromPostgres,
  })
}

function meaningOf({ code, message }: PostgresError): (typeof byState)[string] | undefined {
  // Operators and Postgres's own functions have this state too. We call ours with their schema, which the error repeats in any language.
  if (code === '42883' && !/(?<!pg_catalog)\.(?:"\w+"|\w+[("])/.test(message)) return undefined
  return byState[code] ?? byState[code.slice(0, 2)]
}

/** What `byState` says about these is only true of our own statements. */
const ofOurStatements = new Set(['0A000', '22P02', '3F000', '42501', '42703', '42883', '42P01'])

/**
 * Translates an error that may come from the caller's SQL: that of a batch, or of a commit, which runs deferred
 * triggers. Postgres doesn't say whose it is, so we only give our advice if the error names our schema.
 */
export function translateSharedError(error: unknown, schema: string): MillraceError {
  const translated = translateError(error)
  const fromPostgres = findPostgresError(error)
  if (fromPostgres === undefined || !ofOurStatements.has(fromPostgres.code)) return translated
  const { message, where } = fromPostgres
  if (new RegExp(`(^|[\\s"])${schema}[."]`).test(`${message} ${where}`)) return translated
  const code = translated.code === 'PERMISSION_DENIED' ? translated.code : 'DATABASE_ERROR'
  return new MillraceError(code, `the database refused a statement (${message})`, {
    details: translated.details,
    cause: fromPostgres,
  })
}

/** Whether a publish was rejected because its event types have changed since they were loaded. */
export function isCatalogueOutdated(error: unknown): boolean {
  return isMillraceError(error) && error.details.sqlState === outdatedCatalogue
}

interface PostgresError {
  code: string
  message: string
  /** The functions in which it happened. */
  where?: unknown
  table?: unknown
  constraint?: unknown
  /** As postgres.js names them. */
  table_name?: unknown
  constraint_name?: unknown
}

/** The error and its causes, from the outside in. */
export function* causes(error: unknown): Generator<Record<string, unknown>> {
  let current = error
  // deeper than any driver nests errors, and ends a cycle
  for (let depth = 0; depth < 8 && typeof current === 'object' && current !== null; depth++) {
    yield current as Record<string, unknown>
    // Neon's driver has a name of its own for the cause
    const { cause, sourceError } = current as Record<string, unknown>
    current = cause ?? sourceError
  }
}

/** Call it before you translate the error of a statement that may have gone through `fetch`. Neon's driver and Drizzle wrap what that throws. */
export function rethrowWrappedSignal(error: unknown): void {
  for (const cause of causes(error)) rethrowNextSignal(cause)
}

function findPostgresError(error: unknown): PostgresError | undefined {
  for (const cause of causes(error)) {
    if (
      typeof cause.code === 'string' &&
      /^[0-9A-Z]{5}$/.test(cause.code) &&
      !/^E[A-Z]{4}$/.test(cause.code)
    ) {
      return cause as unknown as PostgresError
    }
    // Bun.sql has codes of its own
    if (cause.code === 'ERR_POSTGRES_SERVER_ERROR' && typeof cause.errno === 'string')
      return Object.assign(new Error(String(cause.message)), cause, { code: cause.errno })
    const fromNeon = readNeonError(cause)
    if (fromNeon !== undefined) return fromNeon
  }
  return undefined
}

function namesIn(error: PostgresError): { [key: string]: JsonSafe } {
  const names: { [key: string]: JsonSafe } = {}
  const { table = error.table_name, constraint = error.constraint_name } = error
  if (typeof table === 'string') names.table = table
  if (typeof constraint === 'string') names.constraint = constraint
  return names
}

/** There is no SQLSTATE: the statement never got an answer. */
function connectionError(error: unknown): MillraceError {
  let innermost: unknown = error
  for (const cause of causes(error)) innermost = cause
  const words = describeError(innermost)
  if (isMistake(error, innermost))
    return new MillraceError('DATABASE_ERROR', `the database client failed: ${words}`, { cause: innermost })
  const isPrivate = innermost === error && error instanceof Error && words.startsWith('Failed query')
  return new MillraceError(
    'DATABASE_UNAVAILABLE',
    `the database gave no answer${isPrivate || words === '' ? '' : `: ${words}${connectionAdvice(innermost)}`}`,
    { cause: innermost },
  )
}

/** Whether it is a TypeError, apart from those with which `fetch` reports a failure of the network. */
function isMistake(error: unknown, innermost: unknown): boolean {
  const { name, code, message } = Object(innermost) as Record<string, unknown>
  if (name !== 'TypeError') return false
  // Those have a cause or a code, or Neon's driver has wrapped them. Deno's only have a message.
  const isOfNetwork =
    (typeof code === 'string' && !code.startsWith('ERR_')) ||
    [...causes(error)].some((cause) => cause.name === 'NeonDbError') ||
    /^(fetch failed|error sending request|error reading a body)/.test(String(message))
  return !isOfNetwork
}
