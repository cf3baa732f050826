// An installation that isn't upgraded yet can have its tenants in several databases. One migration makes each of them an installation
// of its own. Nothing can finish a tenant's move after that.
import { firstNames } from '../../../base/errors/text.ts'
import { isMillraceError } from '../../../base/errors/millrace-error.ts'
import { quotedText } from '../sql-text.ts'
import type { Migrator } from './apply.ts'
import type { MigrationFile } from './migration-file.ts'

/** A database that is joined with others. */
export interface JoinedDatabase {
  name: string
  isHome: boolean
  /** The tenants whose move to or from it isn't finished, also if only their old copy is left. */
  moving: string[]
  /** For the home database, the tenants that live elsewhere. For another one, those that live in it. */
  placed: string[]
}

const maxNamed = 10

/** Whether this is that migration. */
export function separatesDatabases({ sql }: MigrationFile): boolean {
  return sql.includes('TRUNCATE "millrace"."placements"')
}

/**
 * Only the home database records a move from its start to its end. Another one finds copies by their rows. `stored` steps through
 * the index `events_tenant`, with one look-up for each tenant and stream. Two streams accepted the notices of any tenant.
 */
function selectJoined(schema: string): string {
  return `with recursive stored (tenant, stream_id) as (
      (select e.tenant, e.stream_id from "${schema}"."events" e where e.tenant is not null order by 1, 2 limit 1)
      union all
      select n.* from stored s cross join lateral (
        select e.tenant, e.stream_id from "${schema}"."events" e
        where e.tenant is not null and (e.tenant, e.stream_id) > (s.tenant, s.stream_id) order by 1, 2 limit 1) n
    ), copies as (
      select e.tenant from stored e join "${schema}"."streams" s on s.id = e.stream_id
        where s.name not in ('millrace.webhooks', 'millrace.audit')
      union select w.tenant from "${schema}"."webhooks" w where w.tenant is not null
      except select p.tenant from "${schema}"."placements" p where not p.away
    )
    select i.database_name as name, i.home as "isHome",
      array(select p.tenant from "${schema}"."placements" p where p.copy_in is not null or p.held_until is not null or p.untold
        union select c.tenant from copies c where not i.home order by 1) as moving,
      array(select p.tenant from "${schema}"."placements" p where p.away = i.home order by 1) as placed
    from "${schema}"."installation" i where i.database_name is not null`
}

/** Null: it was never joined, or this role may not read that, and so can't migrate either. */
export async function readJoined({ connection, schema }: Migrator): Promise<JoinedDatabase | null> {
  const [row] = await connection
    .query(`select pg_catalog.row_to_json(j.*)::text as joined from (${selectJoined(schema)}) j`)
    .catch((error: unknown) => {
      if (isMillraceError(error) && error.details.sqlState === '42501') return []
      throw error
    })
  return row === undefined ? null : (JSON.parse(String(row.joined)) as JoinedDatabase)
}

/** False for a home database that has all tenants: nothing changes for those, or for its processes. */
export function losesTenants(joined: JoinedDatabase | null): boolean {
  return joined !== null && (!joined.isHome || joined.placed.length > 0)
}

/** Why the database can't be migrated yet, and what to do; null: it can. */
export function separationRefusal(joined: JoinedDatabase | null, confirmed: boolean): string | null {
  if (joined === null) return null
  const { name, isHome, moving, placed } = joined
  if (moving.length > 0)
    return `the move of ${tenantsText(moving)} to or from the database "${name}" is not finished, and this version can't move tenants. Finish it with Millrace 0.9.0 and MILLRACE_DATABASES: run its command \`tenants move TENANT --to DATABASE\` again, until it has removed the old copy. Then migrate again`
  if (confirmed || !losesTenants(joined)) return null
  const confirm =
    'stop every process that has MILLRACE_DATABASES, and confirm with `millrace migrate --yes` (in the library, `confirmed: true`). Each database must keep the old MILLRACE_ENCRYPTION_KEY, or its webhooks deliver nothing'
  return isHome
    ? `this version uses one database, but other databases than "${name}" have the events and webhooks of ${tenantsText(placed)}. What you publish for those tenants here would no longer reach their webhooks, also through their sources. Either move them here with Millrace 0.9.0: run its command \`tenants move TENANT --to ${name}\`. Or run each database as an installation of its own, and publish for each tenant in its database. That revokes their API keys here: \`millrace migrate --dry-run\` lists those, and their sources. To do so, ${confirm}`
    : `this version uses one database, but "${name}" is one of several, and only has ${tenantsText(placed)}. All other tenants live elsewhere, and what you publish for them here would not reach their webhooks. The home database has all API keys, sources, queues and schedules, so migrate that one first. To run "${name}" as an installation of its own, with new API keys, ${confirm}`
}

function tenantsText(tenants: readonly string[]): string {
  if (tenants.length === 0) return 'no tenants'
  const names = tenants.map((tenant) => JSON.stringify(tenant))
  return `${tenants.length} ${tenants.length === 1 ? 'tenant' : 'tenants'} (${firstNames(names, maxNamed)})`
}

/** An SQL condition: the webhook `w` is an agent's subscription whose API key is in another database. */
export function lacksItsKey(schema: string): string {
  return `pg_catalog.starts_with(w.owner, 'key_'::text) and not exists (select from "${schema}"."api_keys" k where k.id = w.owner)`
}

/**
 * Statements that begin that migration's transaction, and repeat the check under its locks. The migration itself locks
 * `placements`, which every move writes first in the home database.
 *
 * There, they also revoke the keys of tenants that live elsewhere, which would publish where no webhook listens. In the other
 * databases, they end the subscriptions of keys, which nobody could revoke any more.
 */
export function guardSeparation(schema: string, joined: JoinedDatabase | null, confirmed: boolean): string[] {
  const check = `BEGIN
    IF EXISTS (SELECT FROM (${selectJoined(schema)}) j
        WHERE j.moving <> '{}' OR NOT (${confirmed} OR j."isHome" AND j.placed = '{}')) THEN
      RAISE 'a tenant was just moved or placed: migrate again to see what to do' USING ERRCODE = 'MR005';
    END IF;
  END`
  const lock = `LOCK TABLE "${schema}"."events", "${schema}"."webhooks" IN SHARE ROW EXCLUSIVE MODE`
  const revoke = `WITH gone AS (
      DELETE FROM "${schema}"."api_keys" k USING "${schema}"."placements" p WHERE p.tenant = k.tenant AND p.away RETURNING k.id
    ) SELECT pg_notify('${schema}.wake', 'k')::text FROM gone LIMIT 1`
  const guard = `DO ${quotedText(check)}`
  if (joined === null) return [guard]
  return joined.isHome
    ? [guard, revoke]
    : [lock, guard, `DELETE FROM "${schema}"."webhooks" w WHERE ${lacksItsKey(schema)}`]
}
