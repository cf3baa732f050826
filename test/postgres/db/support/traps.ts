import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import pg from 'pg'

/**
 * A script that fills the schema `evil` with functions and operators that look like Postgres's own and raise an error:
 * every function that `text` calls, and every operator on the types we use. Those that Postgres declares for any type
 * are made for each type, where they would win even behind `pg_catalog`.
 */
export function trapsFor(text: string, role: string): string {
  const names = new Set(Array.from(text.matchAll(/\b([a-z_]+)\(/g), ([, name]) => name))
  return `create schema evil;
    grant usage on schema evil to ${role};
    create function evil.type_of(t oid, element text) returns text language sql as $$
      select case
        when format_type(t, null) ~ '^any(compatible)?array$' then element || '[]'
        when format_type(t, null) ~ '^any(compatible|element|nonarray)$' then element
        else format_type(t, null) end $$;
    do $do$
    declare
      elements constant text[] := '{text,bigint,integer,uuid,double precision,timestamp with time zone,boolean}';
      trap record;
      made integer := 0;
    begin
      for trap in
        select distinct p.proname as name, p.proretset, evil.type_of(p.prorettype, e.element) as result, (
            select coalesce(string_agg(evil.type_of(a.type, e.element), ', ' order by a.position), '')
              from unnest(p.proargtypes) with ordinality as a (type, position)) as arguments
          from pg_proc p cross join unnest(elements) as e (element)
          where p.pronamespace = 'pg_catalog'::regnamespace and p.proname = any ('{${[...names].join()}}')
            and not exists (select from unnest(p.proargtypes) as a (type)
              where format_type(a.type, null) in ('internal', '"any"', 'cstring', 'anyenum', 'anyrange', 'anymultirange'))
      loop
        execute format('create function evil.%I(%s) returns %s %s language plpgsql as %L', trap.name, trap.arguments,
          case when trap.proretset then 'setof' end, trap.result, format('begin raise exception using message = ''trap: %s''; end', trap.name));
      end loop;
      for trap in
        select distinct o.oprname as name, evil.type_of(o.oprleft, e.element) as "left",
            evil.type_of(o.oprright, e.element) as "right", evil.type_of(o.oprresult, e.element) as result
          from pg_operator o cross join unnest(elements) as e (element)
          where o.oprkind = 'b' and o.oprnamespace = 'pg_catalog'::regnamespace
        union select '=', 'text', 'integer', 'boolean'
      loop
        continue when not array[trap."left", trap."right"] <@ (elements || '{smallint,numeric,interval,json,oid,name}'
          || array(select e || '[]' from unnest(elements) e));
        made := made + 1;
        execute format('create function evil.trap_%s(%s, %s) returns %s language plpgsql as %L', made, trap."left",
          trap."right", trap.result, format('begin raise exception using message = ''trap: %s''; end', trap.name));
        execute format('create operator evil.%s (leftarg = %s, rightarg = %s, function = evil.trap_%s)', trap.name,
          trap."left", trap."right", made);
      end loop;
    end $do$;`
}

/**
 * A script that adds operators to `evil` for pairs of types for which Postgres has none, where it would convert one of the
 * two: an exact fit goes before that, even behind `pg_catalog`.
 */
const trapsForConversions = `
  do $do$
  declare
    types constant text[] := '{text,name,oid,smallint,integer,bigint,numeric,double precision,interval,timestamp with time zone,uuid,json,boolean,"\\"char\\"",text[],bigint[]}';
    pair record;
    made integer := 0;
  begin
    for pair in
      select o.name, l.type as "left", r.type as "right",
          case when o.name ~ '^[<>=]+$' then 'boolean' when l.type = 'interval' or r.type = 'interval' then 'interval' else l.type end as result
        from unnest('{=,<>,<,<=,>,>=,+,-,*,/,%,||,&}'::text[]) as o (name), unnest(types) as l (type), unnest(types) as r (type)
        where to_regoperator(format('evil.%s(%s,%s)', o.name, l.type, r.type)) is null
          and to_regoperator(format('pg_catalog.%s(%s,%s)', o.name, l.type, r.type)) is null
    loop
      made := made + 1;
      execute format('create function evil.convert_%s(%s, %s) returns %s language plpgsql as %L', made, pair."left",
        pair."right", pair.result, format('begin raise exception using message = ''trap: %s of %s and %s''; end', pair.name, pair."left", pair."right"));
      execute format('create operator evil.%s (leftarg = %s, rightarg = %s, function = evil.convert_%s)', pair.name,
        pair."left", pair."right", made);
    end loop;
  end $do$;`

/** All that our code sends; what is no SQL in it does no harm. */
const statements = readdirSync('src', { recursive: true, encoding: 'utf8' })
  .filter((name) => name.endsWith('.ts'))
  .map((name) => readFileSync(join('src', name), 'utf8'))
  .join('\n')

/** Puts traps on everybody's search path, as a neighbour may who can make functions in `public`. */
export async function plantTraps(url: string): Promise<void> {
  const owner = new pg.Client(url)
  await owner.connect()
  await owner.query(trapsFor(statements, 'public'))
  await owner.query(trapsForConversions)
  await owner.query(`alter database ${new URL(url).pathname.slice(1)} set search_path = evil`)
  await owner.end()
}

/** A script that makes the same traps in `public`, with no other right than to create there. Each first calls `marker`. */
export function trapsInPublic(marker: string): string {
  const migrations = readdirSync('drizzle').filter((name) => name.endsWith('.sql'))
  const text = statements + migrations.map((name) => readFileSync(join('drizzle', name), 'utf8')).join('\n')
  return `set local search_path = pg_catalog; ${trapsFor(text, 'public')} ${trapsForConversions}`
    .replace(/create schema evil;\s+grant .*/, '')
    .replaceAll('evil.', 'public.')
    .replaceAll('begin raise', `begin perform ${marker}; raise`)
}
