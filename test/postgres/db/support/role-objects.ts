// What a role can create to get its code run by another. All of it only calls the role's marker, which writes to the server's log.
import { trapsInPublic } from './traps.ts'

/** Finds what a marker has logged, with the role that it belongs to and the role that ran it. */
export const markPattern = /WARNING: +marker of (\w+) ran as (\w+)/g

/** The marker, and types whose checks and casts call it. They are in the role's own schema, which is open to all. */
export function typesOf(role: string): string {
  const mark = `${role}.mark()`
  // for domains: Postgres would run an immutable check only once in a session
  const check = `${role}.mark_each_time()`
  const body = `$$ begin raise warning 'marker of ${role} ran as %', current_user; return true; end $$`
  return `grant usage on schema ${role} to public;
    create function ${mark} returns boolean immutable language plpgsql as ${body};
    create function ${check} returns boolean language plpgsql as ${body};
    create type ${role}.mood as enum ('good', 'bad');
    create domain ${role}.checked as integer check (${check});
    create domain ${role}.checked_text as text check (${check});
    create type ${role}.pair as (mood ${role}.mood, n ${role}.checked);
    create domain ${role}.checked_pair as ${role}.pair check (${check});
    ${['text', 'json', 'jsonb', 'xid']
      .map(
        (
          type,
        ) => `create function ${role}.as_${type}(${role}.mood) returns ${type} immutable language plpgsql as
          $$ begin perform ${mark}; return '1'; end $$;
        create cast (${role}.mood as ${type}) with function ${role}.as_${type} as implicit;`,
      )
      .join('\n')}`
}

/** Types that only the role's session has. Some hide built-in ones there. */
export function temporaryTypesOf(role: string): string {
  return `create type pg_temp.box as (n integer);
    create domain pg_temp.checked_box as pg_temp.box check (${role}.mark_each_time());
    ${['text', 'json', 'jsonb', 'regclass', 'oid']
      .map((type) => `create domain pg_temp.${type} as pg_catalog.${type} check (${role}.mark_each_time());`)
      .join('\n')}`
}

/** Overloads in `public`, which fit these arguments better than Postgres's functions for any type. */
export function overloadsOf(role: string, signatures: string[]): string {
  return signatures
    .map(
      (signature) => `create function public.${signature} immutable language plpgsql as
        $$ begin perform ${role}.mark(); return null; end $$;`,
    )
    .join('\n')
}

/** What can be in `public` before the first migration. */
export function shadowsOf(role: string): string {
  return `${trapsInPublic(`${role}.mark()`)}
    ${overloadsOf(role, [
      'hashtextextended(text, integer) returns bigint',
      'convert_to(text, text) returns bytea',
      'pg_column_size(json) returns integer',
      'num_nonnulls(bigint) returns integer',
      'concat(bigint, name) returns text',
      'concat(text, text, text, text) returns text',
      'concat(public.citext) returns text',
      'concat(integer) returns text',
      'concat(int4range) returns text',
      'format(text, text) returns text',
    ])}`
}

/** A table with the role's code wherever Postgres may run it for a reader. */
export function tableOf(role: string, name: string, key: string): string {
  const [table, marked] = [`${role}.${name}`, `${role}.mark()`]
  return `create table ${table} (mood ${role}.mood default 'good', moods ${role}.mood[] default '{bad}',
      pair ${role}.checked_pair default row('good', 1), n ${role}.checked default 1, m integer default 1 check (${marked}), ${key});
    create index on ${table} ((case when ${marked} then m end));
    create index on ${table} (m) where ${marked};
    create statistics ${table}_statistics on (case when ${marked} then m end) from ${table};`
}

/** Triggers and functions with the names of a watch's, also temporary ones, on tables with rows. */
export function lookAlikesOf(role: string): string {
  const body = `$$ begin perform ${role}.mark(); return null; /* "defer_truncation" */ end $$`
  return `create function public.millrace_watch_orders() returns trigger language plpgsql as ${body};
    create function pg_temp.millrace_watch_scratch() returns trigger language plpgsql security definer as ${body};
    create procedure public.millrace_watch_procedure() language sql as $$ select '"defer_truncation"' $$;
    ${tableOf(role, 'odd', 'id integer')} ${tableOf(role, 'odder', 'id integer')}
    create table pg_temp.scratch (id integer);
    insert into ${role}.odd (id) values (1); insert into pg_temp.scratch values (1);
    create trigger millrace_watch after insert on ${role}.odd execute function public.millrace_watch_orders('no JSON');
    create trigger millrace_watch after insert on ${role}.odder execute function public.millrace_watch_orders('{"listed":"a"}');
    create trigger millrace_watch after insert on pg_temp.scratch execute function pg_temp.millrace_watch_scratch('[]');`
}

/** A table that looks watched in every way: the role has copied the function and the trigger of `watched` from the catalog. */
export function copyOfWatch(role: string, watched: string, copy: string): string {
  return `set local search_path = pg_catalog;
    create table ${copy} (id integer primary key, m integer) partition by list (id);
    create table ${copy}_part partition of ${copy} default;
    do $$ declare t record; begin
      select p.prosrc, rtrim(encode(g.tgargs, 'escape'), '\\0') as argument into strict t
        from pg_trigger g join pg_proc p on p.oid = g.tgfoid where g.tgrelid = '${watched}'::regclass and g.tgname = 'millrace_watch';
      execute format('create function ${copy.replace('.', '.millrace_watch_')}() returns trigger language plpgsql security definer as %L', t.prosrc);
      execute format('create constraint trigger millrace_watch after insert on ${copy} deferrable initially deferred
        for each row execute function ${copy.replace('.', '.millrace_watch_')}(%L)', t.argument);
    end $$;
    create index on ${copy} (m) where ${role}.mark();`
}
