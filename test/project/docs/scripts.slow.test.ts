// Runs each sample that loops and then ends, as it is printed or shipped. Two copies lose their connections in the middle of their work,
// which is all that Postgres sees of a kill or leaves of a restart. Then two more run at once.
import { sql } from 'drizzle-orm'
import { days, defineApp, hours, seconds, type App } from 'millrace/app'
import pg from 'pg'
import { expect, it, onTestFinished } from 'vitest'
import { z } from 'zod'
import { run as runCommand } from '../../cli/support/run.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { scripts } from './support/looping-samples.ts'
import { migrationScript, recipeOf, runRecipe } from './support/run-recipe.ts'

/** What one copy of a script has. */
interface Copy {
  code: string
  app: App
  url: string
  pool: pg.Pool
}

interface Scene {
  tables?: string
  prepare?(app: App): Promise<unknown>
  run(copy: Copy): Promise<unknown>
  /** Takes a lock that stops the script at one of its writes. */
  obstacle: string
  /** A query, and what it returns after one undisturbed run. */
  effects: [query: string, row: object]
}

/** The script for BullMQ has no scene: its page says to run one copy at a time, and it needs Redis. */
const codes: Record<string, string> = {
  ...Object.fromEntries(Object.entries(scripts).map(([name, [page, text]]) => [name, recipeOf(page, text)])),
  fromPgBoss: migrationScript('from-pg-boss.mjs'),
  fromGraphile: migrationScript('from-graphile-worker.mjs'),
}

const declareMail = (app: App) => app.job('mail', {}, () => {})
/** Or a script would wait for the obstacle before its first line. */
const storeDeclarations: Scene['prepare'] = (app) => app.store.queue(declareMail(app).name).stats()
const moveJobs: Scene['run'] = ({ code, app }) => {
  const output = { parseArgs: () => ({ values: { ignore: [] } }), console: { log() {} } }
  // the script ends its process once it has written everything
  const process = { stdout: { write() {} } }
  const given = { sql, days, hours, seconds, app, process, mail: declareMail(app), ...output }
  return runRecipe(`${migrationScript('move.mjs')}\n${code}`, given, '0')
}
const eachOnce = (what: string, from: string, count: number): Scene['effects'] => [
  `select count(*)::integer as all, count(distinct ${what})::integer as distinct from ${from}`,
  { all: count, distinct: count },
]
const customers = ['a', 'b', 'c'].map((id) => ({ id, bank: id, cron: '@yearly' }))

const scenes: Record<keyof typeof scripts | 'fromPgBoss' | 'fromGraphile', Scene> = {
  backfill: {
    tables: `create table public.orders (id int primary key); insert into public.orders select generate_series(1, 2000);
      select millrace.watch_table('public.orders', '{id}')`,
    async run({ code, url }) {
      const result = await runCommand(code.trim().split(' ').slice(2), { env: { DATABASE_URL: url } })
      if (result.code !== 0) throw new Error(result.err)
    },
    obstacle: 'select from public.orders where id = 100 for update',
    effects: eachOnce('key', 'millrace.events', 2000),
  },
  withdraw: {
    tables: `create table public.orders (id int primary key); insert into public.orders select generate_series(1, 1500);
      select millrace.watch_table('public.orders', '{id}'); select millrace.backfill_rows('public.orders', 2000)`,
    run: ({ code, app }) => runRecipe(code, { app }, '0'),
    obstacle: "select from millrace.events where key = '1200' for update",
    effects: eachOnce('key', 'millrace.events', 0),
  },
  lock: {
    run: ({ code, app }) => runRecipe(code, { store: app.store, seconds, console: { log() {} } }, 'done'),
    obstacle: 'lock millrace.locks in share mode',
    // its page says that each process runs the function
    effects: ['select bool_and(token is null or until <= now()) as free from millrace.locks', { free: true }],
  },
  moveSchedules: {
    async prepare(app) {
      const sync = app.job('sync', {}, () => {})
      for (const { id, bank, cron } of customers)
        await sync.schedule(id, { cron, data: { bank }, tenant: id })
    },
    run: ({ code, app }) => runRecipe(code, { app, z, customers, oldHandler() {}, newHandler() {} }, '0'),
    obstacle: `select from millrace.schedules where tenant = 'b' for update`,
    effects: [
      `select array_agg(tenant order by tenant) as tenants, bool_and(name like '%sync-2%') as moved from millrace.schedules`,
      { tenants: ['a', 'b', 'c'], moved: true },
    ],
  },
  clearQueue: {
    prepare: (app) => declareMail(app).sendMany(Array.from({ length: 20 }, (_, data) => ({ data }))),
    run: ({ code, app, pool }) => runRecipe(code, { app, pool, mail: declareMail(app) }, 'clear()'),
    obstacle: 'lock millrace.runs in share mode',
    effects: eachOnce('id', `millrace.job_runs where state = 'cancelled'`, 20),
  },
  fromPgBoss: {
    tables: `create schema pgboss; create table pgboss.job as select gen_random_uuid() as id, 'mail' as name, 'created' as state,
      n as data, 0 as priority, now() as created_on, now() as start_after, now() + interval '14 days' as keep_until,
      2 as retry_limit, 0 as retry_count, 0 as retry_delay from generate_series(1, 20) n`,
    prepare: storeDeclarations,
    run: moveJobs,
    obstacle: 'lock millrace.messages in share mode',
    effects: eachOnce('data::text', 'millrace.job_runs where not exists (select from pgboss.job)', 20),
  },
  fromGraphile: {
    tables: `create schema graphile_worker; create table graphile_worker._private_jobs as select n as id, n as payload,
        null as key, 0 as priority, now() as run_at, true as is_available, 0 as attempts, 25 as max_attempts
        from generate_series(1, 20) n;
      create view graphile_worker.jobs as select id, 'mail' as task_identifier, null as queue_name from graphile_worker._private_jobs`,
    prepare: storeDeclarations,
    run: moveJobs,
    obstacle: 'lock millrace.messages in share mode',
    effects: eachOnce(
      'data::text',
      'millrace.job_runs where not exists (select from graphile_worker.jobs)',
      20,
    ),
  },
}

it.each(Object.entries(scenes))(
  '%s has the effects of one run, twice at once and after a cut',
  async (name, scene) => {
    const { url, drop } = await createMigratedDatabase()
    onTestFinished(drop)
    const [watcher, blocker] = [new pg.Client(url), new pg.Client(url)]
    await Promise.all([watcher.connect(), blocker.connect()])
    onTestFinished(async () => void (await Promise.all([watcher.end(), blocker.end()])))

    async function withCopy(use: (copy: Copy) => Promise<unknown>): Promise<unknown> {
      const app = defineApp({ env: { DATABASE_URL: url } })
      const pool = new pg.Pool({ connectionString: url, options: '-c search_path=public' })
      pool.on('error', () => {}).on('connect', (client) => client.on('error', () => {}))
      return use({ code: codes[name]!, app, url, pool }).finally(() => Promise.all([app.close(), pool.end()]))
    }

    const waiting = `from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`

    /** Starts two copies, and waits until both are at the obstacle, or behind each other. */
    async function startTwo(): Promise<Promise<unknown>[]> {
      await blocker.query(`begin; ${scene.obstacle}`)
      const outcomes = [0, 1].map(() => withCopy(scene.run).then(() => 'done', String))
      await expect.poll(async () => (await watcher.query(`select ${waiting}`)).rowCount).toBe(2)
      return outcomes
    }

    if (scene.tables !== undefined) await watcher.query(scene.tables)
    await withCopy(async ({ app }) => scene.prepare?.(app))

    const cut: unknown[] = []
    for (const outcome of await startTwo()) void outcome.then((one) => cut.push(one))
    await expect
      .poll(() => watcher.query(`select pg_terminate_backend(pid, 60000) ${waiting}`).then(() => cut))
      .toHaveLength(2)
    expect(cut).not.toContain('done')
    await blocker.query('rollback')

    const outcomes = await startTwo()
    await blocker.query('rollback')
    expect(await Promise.all(outcomes)).toEqual(['done', 'done'])
    const [query, row] = scene.effects
    expect((await watcher.query(query)).rows).toEqual([row])
  },
)
