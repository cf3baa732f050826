import { sql } from 'drizzle-orm'
import type { Finding } from '../../base/api/diagnosis.ts'
import type { Executor } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'

/**
 * Finds parts of the schema that use another schema's function, operator or type in place of Postgres's own. A migrator without
 * a fixed search path binds them for good. It goes by the name, so the app's own triggers on our tables don't count.
 */
export async function foreignBindings(on: Executor): Promise<Finding[]> {
  const bound = await runQuery<{ text: string }>(
    on,
    sql`with recursive ours (class, id) as (
        select 'pg_catalog.pg_namespace'::regclass::oid, n.oid from pg_catalog.pg_namespace n where n.nspname = ${on.schema}::name
        union
        select d.classid, d.objid from ours o join pg_catalog.pg_depend d on d.refclassid = o.class and d.refobjid = o.id
          where o.class = 'pg_catalog.pg_namespace'::regclass::oid or d.deptype in ('a'::"char", 'i'::"char")
      ), named (class, id, name, home) as (
        select p.tableoid, p.oid, p.proname, p.pronamespace from pg_catalog.pg_proc p
        union all select p.tableoid, p.oid, p.oprname, p.oprnamespace from pg_catalog.pg_operator p
        union all select t.tableoid, t.oid, t.typname, t.typnamespace from pg_catalog.pg_type t
      ), used as materialized (
        select d.* from ours o join pg_catalog.pg_depend d on d.classid = o.class and d.objid = o.id
        except select d.* from ours o join pg_catalog.pg_depend d on d.refclassid = o.class and d.refobjid = o.id
      )
      select distinct concat(pg_catalog.pg_describe_object(d.classid, d.objid, d.objsubid), ' uses the ', i.type, ' ', i.identity) as text
        from used d join named n on n.class = d.refclassid and n.id = d.refobjid and n.home <> 'pg_catalog'::regnamespace::oid
        cross join lateral pg_catalog.pg_identify_object(n.class, n.id, 0) i
        where exists (select from named b where b.class = n.class and b.name = n.name and b.home = 'pg_catalog'::regnamespace::oid)
          and not exists (select from pg_catalog.pg_depend e where e.classid = n.class and e.objid = n.id and e.deptype = 'e'::"char")
        order by 1`,
  )
  if (bound.length === 0) return []
  const shown = bound.slice(0, maxShown).map(({ text }) => text)
  const more = bound.length > maxShown ? `, and ${bound.length - maxShown} more` : ''
  const text = `${shown.join(', ')}${more}. Whoever owns those can run code with Millrace's rights. Create each part again, after \`set search_path = pg_catalog\``
  return [{ level: 'fail', topic: 'installation', text }]
}

const maxShown = 5
