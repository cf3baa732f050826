import { sql, type SQL } from 'drizzle-orm'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import type { Executor } from './port.ts'
import { reloadSteps } from './reload-advice.ts'
import { qualified, runQuery } from './run.ts'
import { notOurDatabase } from './translate-error.ts'

/** The environment of a developer's machine, or of a preview without a name, whose database is elsewhere (J5). */
export const guestEnvironment = 'dev-or-preview'

export const guestAdvice =
  "this is a developer's machine or a preview, and the database may be production's. Use another database. Only if this one is for development, run `millrace adopt --environment development`, which pauses its webhooks. If this process is deployed, set MILLRACE_DEPLOYMENT, and take NODE_ENV=development out of its settings and its build"

/**
 * An SQL condition: whether the database belongs to the environment of this process (W7). It is part of the
 * statement that does the work, so it needs no round trip, and it is evaluated once per statement. The rule is in
 * the SQL function of the same name. If the installation row is missing, the condition is false.
 */
export function belongsToEnvironment(on: Executor): SQL<boolean> {
  return sql`coalesce((
    select ${qualified(on, 'belongs_to_environment')}(i.environment, i.database_identity, ${on.environment}::text)
    from ${on.tables.installation} i), false)`
}

/** The owner of a database, as a process sees it. */
export interface DatabaseOwner {
  installationId: string
  environment: string | null
  /** Null: this process may work on it. Otherwise, the reason why not, and what to do about it. */
  problem: string | null
  /** It has the name of this process, which is no preview, but was moved or copied. Only a person can say which. */
  isElsewhere: boolean
}

/**
 * Reads which environment owns the database, and whether this process may work on it. One statement.
 *
 * @throws NOT_MIGRATED if the row is missing
 */
export async function readOwner(on: Executor): Promise<DatabaseOwner> {
  const [row] = await runQuery<{ id: string; environment: string | null; ours: boolean; copied: boolean }>(
    on,
    sql`select i.id::text as id, i.environment, ${belongsToEnvironment(on)} as ours,
        coalesce(i.database_identity <> ${qualified(on, 'database_identity')}(), false) or exists (
          select from ${on.tables.ancestry} a where a.installation_id = i.id and a.table_oid <> a.tableoid::bigint) as copied
      from ${on.tables.installation} i`,
  )
  if (row === undefined)
    throw new MillraceError('NOT_MIGRATED', 'the installation row is missing: run `millrace migrate`')
  const { id, environment, ours, copied } = row
  const names = { database: environment, process: on.environment, copied }
  return {
    installationId: id,
    environment,
    problem: ours ? null : problemOf(names, on.schema),
    isElsewhere: isElsewhere(names),
  }
}

/**
 * Throws if this process may not work on the database. One statement.
 *
 * @throws WRONG_ENVIRONMENT, with a message that says what to do
 */
export async function assertEnvironment(on: Executor): Promise<void> {
  const { environment, problem } = await readOwner(on)
  if (problem === null) return
  throw new MillraceError('WRONG_ENVIRONMENT', problem, {
    details: { database: environment, process: on.environment },
  })
}

interface Names {
  database: string | null
  process: string | null
  copied: boolean
}

/** The names that platforms give to other deployments than production. Several previews can have the same one. */
const ofPreviews = /^(?:preview|development|deploy-preview|branch-deploy|dev|git-branch-.*)$/

/** Whether production finds a database with the name of a preview. */
export function isTakenByPreview({ database, process }: Omit<Names, 'copied'>): boolean {
  return process === 'production' && ofPreviews.test(database ?? '')
}

function isElsewhere({ database, process, copied }: Names): boolean {
  return copied && database !== null && database === process && !ofPreviews.test(database)
}

const idle = 'nothing is delivered, fired or claimed'

/** Each command has its condition, and the one that is safe for a copy comes first. */
function problemOf({ database, process, copied }: Names, schema: string): string {
  if (process === guestEnvironment) return `${idle}: ${guestAdvice}`
  const fits = database === null ? (process ?? 'production') === 'production' : database === process
  const adopt = `run \`millrace adopt${process === null ? '' : ` --environment ${process}`}\`, which pauses its webhooks`
  const rename =
    'run `millrace adopt --environment staging`, which pauses its webhooks, and give this process that name'
  if (copied && (database === null || fits)) {
    const forCopy = isElsewhere({ database, process, copied }) ? rename : adopt
    const copy = `the database is a copy, or was moved to another server: ${idle}. If it is a copy, ${forCopy}`
    if (!fits) return copy
    return `${copy}. Only if it replaces the original, run \`millrace adopt --keep-identity\`. Add --restored if it is from a backup`
  }
  // all that is left to refuse it is the table `ancestry`
  if (fits)
    return `the database has rows of another installation, from a dump that was loaded in part: ${idle}. If it is a copy, ${adopt}. Only if it replaces the original, ${reloadSteps(schema)}`
  if (isTakenByPreview({ database, process }))
    return `the database is named "${database}", so production delivers, fires and claims nothing. If it is production's, a preview has migrated it first: run \`millrace adopt --keep-identity --environment production\``
  const names = `${notOurDatabase}. The database's name is ${quoted(database)}, MILLRACE_ENVIRONMENT is ${quoted(process)}`
  if (database === null)
    return `${names}. Without a name, it counts as production's. Only if it isn't, ${adopt}`
  const place = copied
    ? 'It was copied or moved since it was named'
    : "It is the original, unless its server's files were copied"
  return `${names}. ${place}. If it is a copy, ${process === null ? rename : adopt}. Only the original's processes may be named "${database}"`
}

function quoted(name: string | null): string {
  return name === null ? 'not set' : `"${name}"`
}
