import { sql } from 'drizzle-orm'
import { textArray } from '../../postgres/db/array-literal.ts'
import type { Db } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { auditStream } from '../../events/streams/audit.ts'
import { invalidInput, isMillraceError, MillraceError } from '../../base/errors/millrace-error.ts'
import type { Clock } from '../../base/ports/ports.ts'
import { assertTenant } from '../../base/names/labels.ts'
import { tenantTag } from '../../webhooks/registry/webhook-id.ts'
import { awaitDecided } from './await-decided.ts'

/** The databases of an installation by name. The first is the home database, which knows where tenants live. */
export type Databases = ReadonlyMap<string, Db>

/** The home database and its name. */
export function homeOf(databases: Databases): [name: string, db: Db] {
  const [home] = databases
  if (home === undefined) throw new Error('an installation has at least one database')
  return home
}

/** @throws INVALID_INPUT if there is no database with this name */
export function databaseNamed(databases: Databases, name: string): Db {
  const db = databases.get(name)
  if (db === undefined) throw invalidInput('database', `must be one of ${[...databases.keys()].join(', ')}`)
  return db
}

/** @throws DATABASE_UNAVAILABLE if a tenant lives in a database that this process doesn't list */
export function databaseOfTenant(databases: Databases, name: string): Db {
  const db = databases.get(name)
  if (db !== undefined) return db
  const problem = `the tenant lives in the database "${name}", which is missing in MILLRACE_DATABASES`
  throw new MillraceError('DATABASE_UNAVAILABLE', problem)
}

/**
 * How long a process relies on a known placement. If it is out of date, the database itself refuses the tenant.
 */
const knownMs = 10_000
const maxKnown = 10_000

/** Looks up which database tenants live in, by their tags. */
export interface Directory {
  /**
   * The names of the tenants' databases, in the same order. For a tenant that was never placed, the home
   * database's.
   *
   * @throws DATABASE_UNAVAILABLE if this process doesn't list one of them
   */
  find(tags: readonly string[]): Promise<string[]>
  /** Looks these up again next time. */
  forget(tags: readonly string[]): void
}

/** Remembers what the home database says about tenants for a while, and for longer if it can't be reached. */
export function createDirectory(databases: Databases, clock: Clock): Directory {
  const [homeName, home] = homeOf(databases)
  const known = new Map<string, { database: string; until: number }>()
  return {
    async find(tags) {
      const askedAt = clock.now()
      const unsure = tags.filter((tag) => !((known.get(tag)?.until ?? 0) > askedAt))
      if (unsure.length > 0) {
        try {
          const placed = await readPlacements(home, unsure)
          if (known.size > maxKnown) known.clear()
          for (const tag of unsure)
            known.set(tag, { database: placed.get(tag)?.database ?? homeName, until: askedAt + knownMs })
        } catch (error) {
          const isKnown = unsure.every((tag) => known.has(tag))
          if (!isKnown || !isMillraceError(error) || !error.retryable) throw error
        }
      }
      const names = tags.map((tag) => known.get(tag)?.database ?? homeName)
      for (const name of names) databaseOfTenant(databases, name)
      return names
    },
    forget(tags) {
      // keep the old entries in case the home database can't be reached
      for (const tag of tags) known.set(tag, { database: known.get(tag)?.database ?? homeName, until: 0 })
    },
  }
}

/** What a database knows about tenants, by their tags. Those that were never placed are missing. */
export async function readPlacements(db: Db, tags: readonly string[]) {
  const rows = await runQuery<{ tag: string; database: string; copyIn: string | null }>(
    db,
    sql`select p.tag, p.database, p.copy_in as "copyIn" from ${db.tables.placements} p
      where p.tag = any(${textArray(tags)})`,
  )
  return new Map(rows.map((row) => [row.tag, row]))
}

/**
 * Chooses the database for a new tenant, before its first event. It can be repeated, also after an interruption.
 *
 * @throws INVALID_INPUT; CONFLICT if the tenant already lives in another database, or has data in the home database
 */
export async function placeTenant(
  databases: Databases,
  clock: Clock,
  { tenant, database }: { tenant: string; database: string },
): Promise<void> {
  assertTenant(tenant)
  const target = databaseNamed(databases, database)
  const [homeName, home] = homeOf(databases)
  const tag = await tenantTag(tenant)
  const { placements } = home.tables
  await runQuery(
    home,
    sql`insert into ${placements} (tenant, tag, database, away)
      values (${tenant}::text, ${tag}::text, ${database}::text, ${database !== homeName}::boolean) on conflict do nothing`,
  )
  const place = (await readPlacements(home, [tag])).get(tag)?.database
  if (place !== database) throw elsewhere(`lives in the database "${place}"`)
  if ((await readPlacements(target, [tag])).get(tag)?.database === database) return
  if (await hasAnything(home, tenant, clock)) {
    await runQuery(
      home,
      sql`delete from ${placements} p where p.tenant = ${tenant}::text and p.copy_in is null`,
    )
    throw elsewhere(`has events or webhooks in the database "${homeName}"`)
  }
  await settleTenant(target, tenant, tag)
}

function elsewhere(problem: string): MillraceError {
  return new MillraceError('CONFLICT', `the tenant ${problem}: use \`millrace tenants move\``)
}

/** Waits for publishes that had begun before the tenant was placed. The history of deleted webhooks can stay at home. */
async function hasAnything(home: Db, tenant: string, clock: Clock): Promise<boolean> {
  await awaitDecided(home, clock)
  const { events, streams, webhooks } = home.tables
  const [row] = await runQuery<{ any: boolean }>(
    home,
    sql`select exists (select from ${events} e where e.tenant = ${tenant}::text
        and e.stream_id not in (select s.id from ${streams} s where s.name = ${auditStream}::text))
      or exists (select from ${webhooks} w where w.tenant = ${tenant}::text) as any`,
  )
  return row?.any === true
}

/** From now on, the database accepts what is for the tenant. */
export async function settleTenant(db: Db, tenant: string, tag: string): Promise<void> {
  await runQuery(db, sql`select ${qualified(db, 'settle_tenant')}(${tenant}::text, ${tag}::text)::text`)
}
