import { drizzle } from 'drizzle-orm/node-postgres'
import pg from 'pg'
import { createNodePostgresDb } from '../../../../src/postgres/db/drivers/node-postgres.ts'
import type { Db } from '../../../../src/postgres/db/port.ts'
import type { DrivenTime } from './driven-time.ts'

/** Takes a statement to the database, and its answer back. */
export type Route = <T>(text: string, run: () => Promise<T>) => Promise<T>

/** A real database in which `now()`, `statement_timestamp()` and `clock_timestamp()` tell the driven time. */
export interface DrivenDatabase {
  url: string
  /** From now on, it tells this time. */
  follow(time: DrivenTime): void
  /** A `Db` whose statements take a route, each on its own, as over HTTP. Default: they take no time. */
  open(route?: Route): Db
  sql<Row extends object = Record<string, unknown>>(text: string, values?: unknown[]): Promise<Row[]>
  /** Sets the database's clock, and then runs a statement on a session of the caller's. */
  onTime<T>(run: () => Promise<T>): Promise<T>
  /** How many statements and transactions it has run. */
  statements(): number
  /** Deletes what was written since the migration. That is much faster than a new database with new sessions. */
  empty(): Promise<void>
  close(): Promise<void>
}

/**
 * Each database has its own catalog, so no other one is affected. A sequence has the time in microseconds, because open
 * transactions see it move. Defaults refer to functions by their id, so they are set again.
 * `now()` stays the same within a statement, or a time could be neither due at its start nor ahead at its end.
 * `statement_timestamp()` leaves out the microseconds that `clock_timestamp()` adds, because it must not come after those.
 */
export const replaceClock = `
  create sequence public.driven_time;
  alter function pg_catalog.now() rename to real_now;
  alter function pg_catalog.clock_timestamp() rename to real_clock_timestamp;
  alter function pg_catalog.statement_timestamp() rename to real_statement_timestamp;
  create function pg_catalog.now() returns timestamptz language plpgsql stable as
    $$ declare v_statement text := real_statement_timestamp(); v_micros text; begin
      if current_setting('driven.statement', true) = v_statement then v_micros := current_setting('driven.now');
      else
        v_statement := set_config('driven.statement', v_statement, true);
        v_micros := set_config('driven.now', pg_sequence_last_value('public.driven_time')::text, true);
      end if;
      return timestamptz 'epoch' + nullif(v_micros, '')::bigint * interval '1 microsecond';
    end $$;
  create function pg_catalog.statement_timestamp() returns timestamptz language sql stable as
    $$ select date_trunc('milliseconds', now()) $$;
  create function pg_catalog.clock_timestamp() returns timestamptz language sql volatile as
    $$ select timestamptz 'epoch' + nextval('public.driven_time') * interval '1 microsecond' $$;
  do $$ declare c record; begin
    for c in select * from information_schema.columns where table_schema = 'millrace' and column_default ~ 'real_' loop
      execute format('alter table millrace.%I alter %I set default %s', c.table_name, c.column_name,
        replace(c.column_default, 'real_', ''));
    end loop;
  end $$`

const deleteAll = `
  do $$ declare t text; begin
    set local session_replication_role = replica;
    for t in select tablename from pg_tables
      where schemaname = 'millrace' and tablename !~ '^(installation|streams)$|migrations' loop
      execute format('delete from millrace.%I', t);
    end loop;
    delete from millrace.streams where name not in ('millrace.webhooks', 'millrace.audit');
    update millrace.installation set environment = null, database_identity = null, shared_stamp = null;
  end $$`

/**
 * Postgres measures `lock_timeout` in real time, and a call that has given up pauses in real time, while driven time
 * would race on. So here a statement waits until it has its lock.
 */
export function withoutLockTimeout(config: pg.QueryConfig): pg.QueryConfig {
  return { ...config, text: config.text.replace(/'lock_timeout'(?=, \$)/, "'driven.unused'") }
}

/** Time stands still while one of these transactions begins, or runs a statement. */
function transactionsOnTime(
  url: string,
  onTime: DrivenDatabase['onTime'],
): Pick<Db, 'transaction' | 'close'> {
  const db = createNodePostgresDb({ url, idleMs: 0 })
  const { $client: pool } = db.drizzle as unknown as { $client: pg.Pool }
  pool.on('connect', (client) => {
    const query = client.query.bind(client) as (...given: unknown[]) => Promise<unknown>
    Object.assign(client, { query: (...given: unknown[]) => onTime(async () => query(...given)) })
  })
  return {
    close: db.close,
    transaction(work) {
      let begin = (): void => {}
      const begun = new Promise<void>((resolve) => (begin = resolve))
      void onTime(() => begun)
      return db.transaction((tx) => (begin(), work(tx))).finally(begin)
    },
  }
}

/**
 * @param url of a migrated database, as a superuser
 * @param sessions with one, statements run in the order in which they arrive; with more, they race
 */
export async function driveDatabase(url: string, sessions = 1): Promise<DrivenDatabase> {
  const pool = new pg.Pool({ connectionString: url, max: sessions, idleTimeoutMillis: 0 })
  // dropping the database ends its sessions
  pool.on('error', () => {})
  await pool.query(replaceClock)
  const plain = createNodePostgresDb({ url })
  let time: DrivenTime
  let statements = 0
  let set: { at: number; done: Promise<unknown> } | undefined

  function onTime<T>(run: () => Promise<T>): Promise<T> {
    statements++
    const at = time.clock.date().getTime()
    if (set?.at !== at) set = { at, done: pool.query(`select setval('public.driven_time', ${at}000)`) }
    return time.hold(set.done.then(run))
  }
  const inProcess = transactionsOnTime(url, onTime)
  return {
    url,
    onTime,
    statements: () => statements,
    follow: (followed) => void ([time, set] = [followed, undefined]),
    open(given) {
      const route: Route = given ?? ((_text, run) => run())
      const query = (config: pg.QueryConfig, values: unknown[]): Promise<unknown> =>
        route(config.text, () => onTime(() => pool.query(withoutLockTimeout(config), values)))
      return {
        ...plain,
        capabilities: { ...plain.capabilities, interactiveTx: false },
        drizzle: drizzle({ client: { query } as pg.Pool }),
        batch: (work) => route('batch', () => onTime(() => plain.batch(work))),
        // time may pass while it is open
        transaction: (work) =>
          route('transaction', () => onTime(async () => {}))
            .then(() => (given === undefined ? plain : inProcess).transaction(work))
            .finally(() => statements++),
        close: async () => {},
      }
    },
    sql: async (text, values) => (await onTime(() => pool.query(text, values))).rows,
    empty: async () => void (await pool.query(deleteAll)),
    close: async () => void (await Promise.all([pool.end(), inProcess.close(), plain.close()])),
  }
}
