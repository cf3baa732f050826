// Roles create all that they may, and then Millrace runs. The servers are this file's own, so their logs show every marker.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { drizzle } from 'drizzle-orm/node-postgres'
import { migrate as migrateWithDrizzle } from 'drizzle-orm/node-postgres/migrator'
import pg from 'pg'
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest'
import type { Finding } from '../../../src/base/api/diagnosis.ts'
import { grantStatements } from '../../../src/postgres/db/grants/grant-statements.ts'
import { readMigrationFiles } from '../../../src/postgres/db/migrate/node-files.ts'
import { run } from '../../cli/support/run.ts'
import { lentWatch } from '../../events/table-changes/lent-watch.ts'
import { root, runProgram } from '../../project/package/support/programs.ts'
import { extent } from '../../support/extent.ts'
import { folderWith } from '../../support/folder-with.ts'
import { isInstalled } from '../../support/installed.ts'
import { findOldestPostgres, startOldestPostgres } from '../../support/oldest-postgres.ts'
import { hasPgBouncer, startPgBouncer } from '../../support/pgbouncer.ts'
import { startThrowawayPostgres } from '../../support/throwaway-postgres.ts'
import { migrated, query } from './support/drizzle-kit.ts'
import {
  copyOfWatch,
  lookAlikesOf,
  markPattern,
  overloadsOf,
  shadowsOf,
  tableOf,
  temporaryTypesOf,
  typesOf,
} from './support/role-objects.ts'

/** Of the two that own tables, only `granted` has the grants of `millrace grants`. */
const roles = ['publisher', 'granted', 'ungranted', 'stranger'] as const
type Role = (typeof roles)[number]

const migrators = {
  'millrace migrate': (url: string) => migrated(url),
  async 'drizzle-kit migrate'(url: string) {
    const pooler = hasPgBouncer ? await startPgBouncer(url) : undefined
    const command = [join(root, 'node_modules/.bin/drizzle-kit'), 'migrate']
    const said = await runProgram(root, command, { DATABASE_URL: pooler?.through(url) ?? url }).finally(() =>
      pooler?.close(),
    )
    expect(said).toContain('that drizzle-kit has applied')
    expect(said).not.toContain('warning')
    return said
  },
}
type Migrator = keyof typeof migrators
const both = Object.keys(migrators) as Migrator[]

const has14 = isInstalled('Postgres 14', (await findOldestPostgres()) !== undefined)
const servers = [
  {
    major: 18,
    start: () => startThrowawayPostgres(),
    ways: extent<Migrator[]>(['drizzle-kit migrate'], both),
  },
  { major: 14, start: startOldestPostgres, ways: extent<Migrator[]>(['millrace migrate'], both) },
].filter(({ major }) => major !== 14 || has14)

/** What `doctor` warns of, or calls a failure. */
async function problemsOf(DATABASE_URL: string) {
  const { out } = await run(['doctor', '--json'], { env: { DATABASE_URL } })
  const findings = out
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as Finding)
  return findings.filter(({ level }) => level === 'warn' || level === 'fail')
}

describe.each(servers)('on Postgres $major', { timeout: 300_000 }, ({ major, start, ways }) => {
  let server: Awaited<ReturnType<typeof start>>
  let logged = 0
  const clients: pg.Client[] = []

  beforeAll(async () => {
    server = await start()
    const { password } = new URL(server.url)
    for (const role of roles) await query(server.url, `create role ${role} login password '${password}'`)
  }, 300_000)
  afterAll(async () => {
    await Promise.all(clients.map((client) => client.end()))
    await server.close()
  })

  /** The markers that have run as another role since the last call. */
  function borrowed(): string[] {
    const log = readFileSync(join(server.clusterDir, '../server.log'), 'utf8')
    const marks = Array.from(log.slice(logged).matchAll(markPattern))
    logged = log.length
    return [...new Set(marks.filter(([, owner, runner]) => owner !== runner).map(([line]) => line))]
  }
  afterEach(() => {
    const marks = borrowed()
    if (marks.length > 0) throw new Error(marks.join('\n'))
  })

  /** A database in which every role has a schema, and may create in `public`, as was the default before Postgres 15. */
  async function createDatabase(name: string) {
    await query(server.url, `create database ${name}`)
    const url = Object.assign(new URL(server.url), { pathname: name }).href
    async function connect(username = new URL(url).username) {
      const client = new pg.Client(Object.assign(new URL(url), { username }).href)
      await client.connect()
      clients.push(client)
      return client
    }
    const admin = await connect()
    await admin.query(
      'grant create on schema public to public; create extension citext; create extension btree_gist',
    )
    const as = {} as Record<Role, pg.Client>
    for (const role of roles) {
      await admin.query(`create schema ${role} authorization ${role}`)
      as[role] = await connect(role)
      await as[role].query(typesOf(role))
    }
    await as.stranger.query(shadowsOf('stranger'))
    return { url, admin, as }
  }

  describe.each(ways)(
    'with `%s`, no code runs as another role, and no stranger makes a call fail (T6)',
    (way) => {
      let url: string
      let admin: pg.Client
      let as: Record<Role, pg.Client>
      const value = async (text: string) => Object.values((await admin.query(text)).rows[0])[0]
      const typesIn = async (stream: string) =>
        (await admin.query(`select type from millrace.consume_events('${stream}', 'test')`)).rows.map(
          ({ type }) => type.replace(/.*\./, ''),
        )
      /** For what Millrace or Postgres may refuse. Only the markers count. */
      const attempt = (role: Role, text: string) => as[role].query(text).catch(() => {})

      beforeAll(async () => {
        ;({ url, admin, as } = await createDatabase(way.replaceAll(/\W/g, '_')))
        await as.stranger.query(lookAlikesOf('stranger'))
        for (const role of ['publisher', 'granted', 'ungranted'] as const)
          await as[role].query(
            overloadsOf(role, [
              `concat(${role}.mood) returns text`,
              `concat(${role}.checked) returns text`,
              `to_json(${role}.mood) returns json`,
              `pg_typeof(${role}.checked_pair) returns regtype`,
            ]),
          )
      }, 300_000)

      it('in the log, which would show it', async () => {
        await admin.query('select stranger.mark()')
        expect(borrowed()).toEqual([expect.stringContaining('marker of stranger ran as')])
      })

      it('in the migrations', async () => {
        expect(await migrators[way](url)).toContain('schema millrace')
      })

      it('in the grants', async () => {
        await admin.query(`${grantStatements('granted').join(';')};
        grant usage on schema millrace to publisher;
        grant select on millrace.job_runs to publisher;
        grant execute on function millrace.publish_event, millrace.publish_on_commit, millrace.send_message,
          millrace.consume_events, millrace.event_deliveries to publisher`)
        for (const role of roles) await as[role].query(temporaryTypesOf(role))
        expect(borrowed()).toEqual([])
      })

      it.each(['publish_event', 'publish_on_commit', 'send_message'])('in %s', async (name) => {
        const call = (data: string, more = '') =>
          `select millrace.${name}('plain', ${name === 'send_message' ? '' : `'made', `}${data}${more})`
        for (const role of ['publisher', 'granted'] as const) {
          for (const data of [`'1'`, `'1'::pg_catalog.json`, `'1'::pg_catalog.jsonb`])
            await as[role].query(call(data, `, key => 'k', tenant => 't', headers => '{"a":"b"}'`))
          const own = [
            `'good'::${role}.mood`,
            `'1'::${role}.checked_text`,
            `row('good', 1)::${role}.checked_pair`,
          ]
          for (const data of [
            ...own,
            'row(1)::pg_temp.checked_box',
            `'1'::pg_temp.text`,
            `'1'::pg_temp.json`,
          ])
            for (const text of [call(data), call(`array[${data}]`), call(`'1'`, `, key => ${data}`)])
              await attempt(role, text)
        }
        expect(borrowed()).toEqual([])
      })

      it('in consume_events, event_deliveries and job_runs', async () => {
        const { rows } = await as.publisher.query(
          `select e.offset from millrace.consume_events('plain', 'publisher', types => '{made}') e
          left join millrace.event_deliveries('plain', e.offset) d on true`,
        )
        expect(rows).not.toEqual([])
        await admin.query(`update millrace.queues set is_job = true`)
        expect((await as.publisher.query('select * from millrace.job_runs')).rows).not.toEqual([])
        await admin.query(`update millrace.queues set is_job = false`)
        await admin.query(`select millrace.key_lock(1, 'k'), millrace.run_lock(1), millrace.worker_lock('w'), millrace.server_run(),
        millrace.tenant_secret(pg_catalog.gen_random_uuid(), 't')`)
      })

      describe.each(['granted', 'ungranted'] as const)(
        'if an administrator watches a table of the role %s',
        (role) => {
          const keys = [
            { name: 'numbers', key: 'id integer primary key', ids: ['1', '2', '3'] },
            { name: 'words', key: 'id public.citext primary key', ids: ['a', 'B', 'c'] },
            { name: 'domains', key: `id ${role}.checked[] primary key`, ids: ['{1}', '{2}', '{3}'] },
            {
              name: 'periods',
              key: 'k integer default 1, id int4range, primary key (k, id without overlaps)',
              ids: ['[1,2)', '[2,3)', '[3,4)'],
            },
          ].filter(({ name }) => name !== 'periods' || major >= 18)
          const call = (name: string) =>
            `select millrace.watch_table('${role}.${name}', '{id,mood,moods,pair,n}', '${role}_${name}', 'mood')`
          const watch = (name: string) =>
            role === 'granted' ? call(name) : lentWatch(`${role}.${name}`, role, call(name))

          it.each(keys)(
            'in watch_table, the triggers and the backfill, with a key of $name',
            async ({ name, key, ids }) => {
              const table = `${role}.${name}`
              await as[role].query(
                `${tableOf(role, name, key)} insert into ${table} (id) values ('${ids[0]}'), ('${ids[1]}')`,
              )
              await admin.query(watch(name))
              await admin.query(`select millrace.backfill_rows('${table}', 1)`)
              expect(await run(['backfill', table, '--yes'], { env: { DATABASE_URL: url } })).toMatchObject({
                code: 0,
              })
              for (const write of [
                `insert into ${table} (id) values ('${ids[2]}')`,
                `update ${table} set moods = '{good}' where id = '${ids[2]}'`,
                `delete from ${table} where id = '${ids[2]}'`,
                `truncate ${table}`,
              ])
                await as[role].query(`set local search_path = pg_catalog; ${write}`)
              expect(await typesIn(`${role}_${name}`)).toEqual([
                'backfilled',
                'backfilled',
                'inserted',
                'updated',
                'deleted',
                'truncated',
              ])
            },
          )

          it("in the trigger's function, on a view or a table with other types", async () => {
            await as[role].query(tableOf(role, 'lent', 'id integer primary key'))
            await admin.query(watch('lent'))
            const lent = `for each row execute function ${role}.millrace_watch_lent()`
            const columns = `'good'::${role}.mood as xmin, '(0,1)'::tid as ctid, 'good'::${role}.mood as id, 'good'::${role}.mood as mood,
          null::${role}.mood[] as moods, null::${role}.checked_pair as pair, 'good'::${role}.mood as n`
            await as[role].query(`create view ${role}.shown as select ${columns};
          create trigger lent instead of insert or update or delete on ${role}.shown ${lent};
          create table ${role}.other (id ${role}.mood, mood ${role}.checked_pair, moods ${role}.mood, pair ${role}.mood, n ${role}.mood);
          create trigger lent after insert or update or delete on ${role}.other ${lent}`)
            for (const target of [`${role}.shown`, `${role}.other`])
              for (const write of [
                `insert into ${target} (id) values ('good')`,
                `update ${target} set id = 'bad'`,
                `delete from ${target}`,
              ])
                await attempt(role, write)
            await as[role].query(`drop view ${role}.shown; drop table ${role}.other`)
            expect(borrowed()).toEqual([])
          })

          it('in unwatch_table, and in a new watch whose trigger a stranger has copied', async () => {
            for (const copy of [`stranger.${role}`, `pg_temp.${role}`])
              await as.stranger.query(copyOfWatch('stranger', `${role}.lent`, copy))
            expect(await value(`select millrace.unwatch_table('${role}.lent')`)).toBe(true)
            await admin.query(watch('lent'))
            expect(await value(call('lent'))).toBe(`${role}_lent`)
          })
        },
      )

      it("in watch_table, if the table's owner calls it", async () => {
        await as.granted.query(`${tableOf('granted', 'own', 'id public.citext primary key')}
        insert into granted.own (id) values ('a'); select millrace.watch_table('granted.own', '{id,mood}')`)
        await as.granted.query(
          `select millrace.backfill_rows('granted.own', 10); insert into granted.own (id) values ('b')`,
        )
        expect(await typesIn('own')).toEqual(['backfilled', 'inserted'])
      })

      it("in a backfill by a table's name, which the stranger's copy has too", async () => {
        await as.stranger.query(copyOfWatch('stranger', 'granted.own', 'stranger.own'))
        expect(await run(['backfill', 'own', '--yes'], { env: { DATABASE_URL: url } })).toMatchObject({
          code: 0,
        })
      })

      it('in another `migrate`, while the stranger keeps its tables locked', async () => {
        await as.stranger.query('begin; lock stranger.odd, stranger.granted, pg_temp.scratch')
        const { code, out, err } = await run(['migrate'], { env: { DATABASE_URL: url } }).finally(() =>
          as.stranger.query('rollback'),
        )
        expect([code, out + err]).toEqual([0, expect.not.stringMatching(/stranger|pg_temp|data is missing/)])
      })

      it('in `doctor`, which only reports the complete copies, because they look like watches whose role has lost its grants', async () => {
        const problems = await problemsOf(url)
        const others = problems.filter(({ text }) => !/^stranger\.(granted|ungranted|own): /.test(text))
        expect(others.filter(({ level, text }) => level === 'fail' || /stranger|pg_temp/.test(text))).toEqual(
          [],
        )
      })
    },
  )

  it.runIf(extent<number[]>([18], [14, 18]).includes(major))(
    "`migrate` repairs what 0.8.0's `drizzle-kit migrate` has bound to a stranger's functions, and `doctor` names the rest (T6)",
    async () => {
      const { url, admin } = await createDatabase('bound')
      const files = (await readMigrationFiles()).filter(({ name }) => name < '0091')
      const migrationsFolder = folderWith({
        'meta/_journal.json': JSON.stringify({
          entries: files.map(({ name }, when) => ({ tag: name, when })),
        }),
        ...Object.fromEntries(files.map(({ name, sql }) => [`${name}.sql`, sql])),
      })
      // the migrations would run these traps, and fail
      await admin.query(`set search_path = pg_catalog; do $$ begin execute (select 'drop function ' || string_agg(oid::regprocedure::text, ', ')
        from pg_proc where pronamespace = 'public'::regnamespace and proname = 'unnest'); end $$; reset search_path`)
      await migrateWithDrizzle(drizzle(admin), { migrationsFolder, migrationsSchema: 'millrace' })
      await admin.query('set search_path = pg_catalog')
      const bound = async () => {
        const { rows } = await admin.query(`select distinct pg_describe_object(d.classid, d.objid, 0) as part
          from pg_depend d join pg_shdepend s on (s.classid, s.objid) = (d.refclassid, d.refobjid) and s.refobjid = 'stranger'::regrole
            and s.dbid = (select oid from pg_database where datname = current_database())
          where pg_describe_object(d.classid, d.objid, 0) ~ 'millrace' order by 1`)
        return rows.map(({ part }) => /millrace\.(\w+)/.exec(part)![1])
      }
      expect(await bound()).toEqual([
        'key_lock',
        'run_lock',
        'server_run',
        'tenant_secret',
        'worker_lock',
        'job_runs',
      ])

      await migrated(url)
      expect(await bound()).toEqual([])
      const failures = async () => (await problemsOf(url)).filter(({ level }) => level === 'fail')
      // the app's own code isn't in place of Postgres's
      await admin.query('alter table millrace.locks add constraint own check (granted.mark()) not valid')
      expect(await failures()).toEqual([])
      await admin.query(
        `alter table millrace.locks add constraint bound check (public.hashtextextended(name, 0) <> 0) not valid`,
      )
      expect(await failures()).toMatchObject([
        {
          text: expect.stringMatching(
            /^constraint bound on table millrace.locks uses the function public.hashtextextended/,
          ),
        },
      ])
    },
  )
})
