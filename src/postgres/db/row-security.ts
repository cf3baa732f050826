import type { Query } from './migrate/read-state.ts'
import { quotedText } from './sql-text.ts'

/** A table of ours with row-level security that applies to the current role. */
export interface SecuredTable {
  name: string
  /** The names of the role's policies, as a list for people. Null: it has none, so it sees no row. */
  policies: string | null
}

/** Leaves out the tables whose policies plainly allow the role everything. One statement, which only reads the catalog. */
export async function securedTables(query: Query, schema: string): Promise<SecuredTable[]> {
  const rows = await query(`select c.relname::text as name, p.policies
    from pg_catalog.pg_class c join pg_catalog.pg_namespace n on n.oid = c.relnamespace, lateral (
      select pg_catalog.string_agg(pg_catalog.quote_ident(p.polname::text), ', '::text order by p.polname) as policies,
        pg_catalog.bool_and(p.polpermissive) and pg_catalog.bool_or(p.polcmd = '*'::"char"
          and pg_catalog.pg_get_expr(p.polqual, p.polrelid) = 'true'::text
          and coalesce(pg_catalog.pg_get_expr(p.polwithcheck, p.polrelid), 'true'::text) = 'true'::text) as is_open
      from pg_catalog.pg_policy p where p.polrelid = c.oid and exists (select from pg_catalog.unnest(p.polroles) r (id)
        where case when r.id = 0::oid then true else pg_catalog.pg_has_role(r.id, 'USAGE'::text) end)) p
    where n.nspname = ${quotedText(schema)}::name and c.relrowsecurity and pg_catalog.row_security_active(c.oid)
      and p.is_open is not true
    order by c.relname <> 'migrations'::name, c.relname`)
  return rows as unknown as SecuredTable[]
}

/** Names the first few tables with their policies, and the way out. */
export function rowSecurityText(tables: readonly SecuredTable[], schema: string): string {
  const named = tables
    .slice(0, 5)
    .map(
      ({ name, policies }) => `${schema}.${name} (${policies === null ? 'no policy' : `policy ${policies}`})`,
    )
  const more = tables.length > 5 ? ` and ${tables.length - 5} more tables` : ''
  return `row-level security limits this role on ${named.join(', ')}${more}. Millrace needs all rows: run \`alter table "${schema}"."${tables[0]!.name}" disable row level security\`${tables.length > 1 ? ', and the same for the others' : ''}, or give the role a policy that allows everything`
}
