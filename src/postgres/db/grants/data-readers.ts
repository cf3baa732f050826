import { sql } from 'drizzle-orm'
import type { MigrationFile } from '../migrate/migration-file.ts'
import type { Executor } from '../port.ts'
import { runQuery } from '../run.ts'
import { namesOf } from './excess-grants.ts'

/** A way in which a role gets at Millrace's data. */
export type DataReader = {
  /** Null: PUBLIC. */
  role: string | null
  /** It stands for everybody, or for the visitors of a Data API, as in Supabase, Neon and PostgREST. */
  isExposed: boolean
  /** A table or a view, with its schema; null: default privileges give it the tables of later versions. */
  relation: string | null
}

/**
 * Finds who can read the tables, directly or through any chain of views. It leaves out the roles that run Millrace,
 * unless they are exposed. Only reads the catalog.
 *
 * Postgres checks what a view reads against its owner, or with `security_invoker` against the reader, and ignores
 * the privileges on schemas there. A materialized view has its own copy. A grant on Millrace's own tables also counts
 * without `USAGE` on the schema, because a publisher's grants would add that. Roles go by their oid, since
 * a name causes an error if its role has just been dropped.
 */
export function dataReaders(on: Executor, files: readonly MigrationFile[]): Promise<DataReader[]> {
  return runQuery<DataReader>(
    on,
    sql`with recursive own as (
        select c.oid, c.relname, c.relowner, c.relnamespace
        from pg_catalog.pg_class c join pg_catalog.pg_namespace n on n.oid = c.relnamespace
        where n.nspname = ${on.schema}::text and c.relname::text = any (${namesOf(files, 'table', 'view')})
      ), roles as materialized (
        select r.oid, r.rolname, r.rolname::text ~ '(^|_)(anon|anonymous|authenticated)(_|$)'::text
            or not r.rolbypassrls and exists (
              select from pg_catalog.pg_auth_members m join pg_catalog.pg_roles a on a.oid = m.member
              where m.roleid = r.oid and a.rolname::text = 'authenticator'::text) as exposed
        from pg_catalog.pg_roles r where not r.rolsuper and r.rolname::text !~ '^pg_'::text
      ), readers as materialized (
        select null::name as role, true as exposed, 0::oid as oid
        union all
        select r.rolname, true, m.oid from roles r join pg_catalog.pg_roles m
          on r.exposed and pg_catalog.pg_has_role(r.oid, m.oid, 'MEMBER'::text)
        union all
        select r.rolname, false, r.oid from roles r where not r.exposed and not exists (
          select from own o where o.relname::text = 'api_keys'::text
            and pg_catalog.has_table_privilege(r.oid, o.oid, 'INSERT'::text))
      ), chains (oid, needed, works) as (
        select o.oid, array[]::oid[], true from own o
        union
        select v.oid,
          case when v.relkind::text = 'm'::text then array[]::oid[]
            when i.invoker and c.oid <> all (c.needed) then pg_catalog.array_append(c.needed, c.oid) else c.needed end,
          v.relkind::text = 'm'::text
            or c.works and (i.invoker or pg_catalog.has_any_column_privilege(v.relowner, c.oid, 'SELECT'::text))
        from chains c
        join pg_catalog.pg_depend d on d.refobjid = c.oid and d.refclassid = 'pg_catalog.pg_class'::regclass::oid
          and d.classid = 'pg_catalog.pg_rewrite'::regclass::oid
        join pg_catalog.pg_rewrite w on w.oid = d.objid and w.ev_type::text = '1'::text and w.ev_class <> c.oid
        join pg_catalog.pg_class v on v.oid = w.ev_class and v.oid not in (select o.oid from own o)
        cross join lateral (select exists (select from pg_catalog.pg_options_to_table(v.reloptions) o
          where case when o.option_name = 'security_invoker'::text then o.option_value::boolean end) as invoker) i
      )
      select r.role::text as role, r.exposed as "isExposed", pg_catalog.format('%I.%I', n.nspname, v.relname) as relation
        from chains c join pg_catalog.pg_class v on v.oid = c.oid
        join pg_catalog.pg_namespace n on n.oid = v.relnamespace cross join readers r
        where c.works
          and (c.oid in (select o.oid from own o) or pg_catalog.has_schema_privilege(r.oid, n.oid, 'USAGE'::text))
          and not exists (select from pg_catalog.unnest(pg_catalog.array_append(c.needed, c.oid)) t (oid)
            where not pg_catalog.has_any_column_privilege(r.oid, t.oid, 'SELECT'::text))
      union
      select r.role::text, r.exposed, null
        from pg_catalog.pg_default_acl d cross join lateral pg_catalog.aclexplode(d.defaclacl) g
        join readers r on r.oid = g.grantee and r.exposed
        where d.defaclobjtype::text = 'r'::text and g.privilege_type = 'SELECT'::text and exists (
          select from own o where o.relowner = d.defaclrole and d.defaclnamespace in (0::oid, o.relnamespace))
      order by 1 nulls first, 3`,
  )
}
