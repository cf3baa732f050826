import { randomBytes } from 'node:crypto'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, inject, it, onTestFinished } from 'vitest'
import { privileges } from '../../../src/cli/doctor/privilege-findings.ts'
import type { Finding } from '../../../src/base/api/diagnosis.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { grantStatements, publishGrantStatements } from '../../../src/postgres/db/grants/grant-statements.ts'
import { run } from '../../cli/support/run.ts'
import { createTestDatabase, type TestDatabase } from '../../support/database.ts'
import { isInstalled } from '../../support/installed.ts'
import { migrateDatabase } from '../../support/migrated.ts'
import { postgresPrograms } from './support/postgres-programs.ts'
import { serverMajor } from '../../support/server-major.ts'

/** The functions that run as their owner and don't call `assert_caller`. */
const harmless: Record<string, string> = {
  announce_wake_now: 'notifies, which every role can',
  append_change: 'does nothing while it is open to PUBLIC',
  check_relay: 'writes through relay_tick',
  confirm_wake: 'notifies, which every role can',
  continue_offsets:
    'only does what the next publish or `migrate` would, and changes offsets through raise_offsets',
  continue_sequences: 'only does what the next send or `migrate` would',
  database_identity: 'reads what pg_control_system shows',
  guard_sequences: 'only calls continue_sequences or mark_sequences',
  is_undecided: 'reads what pg_locks shows',
  leave_wake: 'only causes a notification',
  mark_sequences: 'only stores what the sequences show',
  publish_event: 'writes through append',
  publish_queued: "only acts as the trigger of Millrace's own table",
  publish_truncation: "only acts as the trigger of Millrace's own table",
  relay_state: 'only reads whether the relay runs',
  sequence_states: 'only reads how far the sequences have come',
}

const suffix = randomBytes(5).toString('hex')
const roles = {
  owner: `owner_${suffix}`,
  app: `app_${suffix}`,
  web: `web_${suffix}`,
  reader: `reader_${suffix}`,
}

function as(role: string, url: string): string {
  return Object.assign(new URL(url), { username: role, password: suffix }).href
}

async function query(url: string, ...statements: string[]): Promise<Record<string, string>[]> {
  const client = new pg.Client(url)
  await client.connect()
  try {
    let rows: Record<string, string>[] = []
    for (const statement of statements) ({ rows } = await client.query(statement))
    return rows
  } finally {
    await client.end()
  }
}

/** An empty database in which the role `owner`, which is no superuser, can create schemas. */
async function emptyDatabase(): Promise<TestDatabase> {
  const database = await createTestDatabase()
  await query(
    database.url,
    `grant create on database ${new URL(database.url).pathname.slice(1)} to ${roles.owner}`,
  )
  return database
}

const grants = [
  ...grantStatements(roles.app),
  ...publishGrantStatements(roles.web),
  `grant usage on schema millrace to ${roles.reader}`,
]
const publish = `select millrace.publish_event('orders', 'placed', '1')`
const trim = `select millrace.trim_stream('orders', 9000000000, 1)`
const ofPublisher = [
  'announce_wake_now',
  'append',
  'leave_wake',
  'publish_event',
  'publish_on_commit',
  'relay_tick',
]
const asOwner = `from pg_proc p where p.pronamespace = 'millrace'::regnamespace and p.prosecdef`

async function callableBy(role: string, url: string): Promise<string[]> {
  const rows = await query(
    url,
    `select p.proname ${asOwner} and has_function_privilege('${role}', p.oid, 'EXECUTE') order by 1`,
  )
  return rows.map(({ proname }) => proname!)
}

async function findingsOf(url: string): Promise<Finding[]> {
  const db = createNodePostgresDb({ url })
  return privileges(db).finally(() => db.close())
}

const migrateAt = (url: string, ...flags: string[]) =>
  run(['migrate', ...flags], { env: { DATABASE_URL: url } })

async function expectRolesWork(url: string): Promise<void> {
  expect(await findingsOf(as(roles.app, url))).toMatchObject([{ level: 'ok' }])
  await query(as(roles.web, url), publish)
  await expect(query(as(roles.web, url), trim)).rejects.toMatchObject({ code: '42501' })
  expect(await query(as(roles.app, url), trim)).toEqual([{ trim_stream: '1' }])
}

const admin = inject('adminUrl')
const programs = postgresPrograms(serverMajor)
const canDump = isInstalled(`pg_dump, pg_restore and psql ${serverMajor}`, programs !== undefined)

let original: TestDatabase
beforeAll(async () => {
  await query(admin, ...Object.values(roles).map((role) => `create role ${role} login password '${suffix}'`))
  original = await emptyDatabase()
  await migrateDatabase(as(roles.owner, original.url))
  await query(as(roles.owner, original.url), ...grants, publish, publish)
})
afterAll(async () => {
  await original.drop()
  await query(admin, `drop role ${Object.values(roles).join(', ')}`)
})

describe.runIf(canDump)('a restored dump', () => {
  let folder: string
  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'millrace-dumps-'))
    await programs!('pg_dump', '--format=custom', `--file=${folder}/archive`, original.url)
    await programs!('pg_dump', '--no-acl', '--no-owner', `--file=${folder}/plain.sql`, original.url)
  })
  afterAll(() => rmSync(folder, { recursive: true }))

  const restore = (url: string, ...flags: string[]) =>
    programs!('pg_restore', '--exit-on-error', ...flags, `--dbname=${url}`, `${folder}/archive`)

  async function target(): Promise<string> {
    const database = await emptyDatabase()
    onTestFinished(() => database.drop())
    return database.url
  }

  it.each<[string, (url: string) => Promise<unknown>]>([
    ['pg_restore --no-acl', (url) => restore(url, '--no-acl')],
    ['pg_restore --no-acl --no-owner', (url) => restore(as(roles.owner, url), '--no-acl', '--no-owner')],
    [
      'a plain dump without privileges',
      (url) =>
        programs!('psql', '-X', '--set=ON_ERROR_STOP=1', `--file=${folder}/plain.sql`, as(roles.owner, url)),
    ],
  ])('gives no role more than its grants, and `migrate` closes it: %s', async (_, fill) => {
    const url = await target()
    await fill(url)
    const owner = as(roles.owner, url)
    await query(owner, ...grants)
    expect(await callableBy(roles.web, url)).toContain('trim_stream')

    const calls = await query(
      url,
      `select p.proname as name, format('select millrace.%I(%s)', p.proname, (
          select string_agg('null::' || t::regtype::text, ', ') from unnest(p.proargtypes) t)) as call ${asOwner}`,
    )
    for (const { name, call } of calls.filter(({ name }) => !Object.hasOwn(harmless, name!))) {
      const role = ofPublisher.includes(name!) ? roles.reader : roles.web
      const typed = call!.replace('null::anycompatible', `'1'::text`)
      const filled = name === 'import_events' ? `select millrace.import_events('a', 's', '[]', '[]')` : typed
      await expect(query(as(role, url), filled), name).rejects.toThrow(
        `millrace.${name}, which is open to PUBLIC`,
      )
    }
    await expect(query(as(roles.reader, url), publish)).rejects.toMatchObject({ code: '42501' })
    await query(as(roles.web, url), publish)
    await query(as(roles.app, url), trim)
    await query(owner, trim)

    expect(await findingsOf(owner)).toMatchObject([
      { level: 'fail', text: expect.stringMatching(/PUBLIC.*restore.*trim_stream.*millrace migrate/) },
    ])
    expect((await migrateAt(owner, '--dry-run')).out).toMatch(
      /would revoke ALL ON FUNCTION millrace.trim_stream/,
    )
    expect(await callableBy(roles.web, url)).toContain('trim_stream')
    expect((await migrateAt(owner)).out).toContain(`revoked ${calls.length} privileges`)
    expect(await callableBy(roles.web, url)).toEqual(ofPublisher)
    expect(await callableBy('public', url)).toEqual([])
    await expectRolesWork(url)
    expect((await migrateAt(owner)).out).not.toContain('revoked')
  })

  it('still lets a function of the owner publish for a role without grants', async () => {
    const url = await target()
    await restore(url, '--no-acl')
    await query(
      as(roles.owner, url),
      `create schema shop; grant usage on schema shop to public;
        create function shop.place() returns bigint language sql security definer as $$ ${publish} $$`,
    )
    expect(await query(as(roles.web, url), 'select shop.place()')).toHaveLength(1)
  })

  it('keeps its grants with --no-owner, also if a superuser restores it', async () => {
    const url = await target()
    await restore(url, '--no-owner')
    expect(await callableBy(roles.web, url)).toEqual(ofPublisher)
    await expectRolesWork(url)
  })

  it('loses the internal functions that default privileges have given to a publisher', async () => {
    const url = await target()
    const owner = as(roles.owner, url)
    await query(owner, `alter default privileges grant execute on functions to ${roles.web}, ${roles.app}`)
    await restore(owner, '--no-owner')
    expect(await findingsOf(owner)).toMatchObject([
      { level: 'fail', text: expect.stringMatching(`role ${roles.web} .*default privileges.*trim_stream`) },
    ])
    await migrateAt(owner)
    expect(await callableBy(roles.web, url)).toEqual(
      [...ofPublisher, 'database_identity', 'send_message'].toSorted(),
    )
    await expectRolesWork(url)
  })
})

it('default privileges give a publisher no internal function of a new installation', async () => {
  const database = await emptyDatabase()
  onTestFinished(() => database.drop())
  const owner = as(roles.owner, database.url)
  await query(owner, `alter default privileges grant execute on functions to ${roles.web}`)
  await migrateDatabase(owner)
  await query(owner, ...grants)
  await expectRolesWork(database.url)
})

it("`migrate` leaves grants that were given on purpose, and others' functions", async () => {
  const owner = as(roles.owner, original.url)
  await query(
    owner,
    `grant execute on function millrace.trim_stream to ${roles.reader}`,
    'create function millrace.mine() returns integer security definer return 1',
  )
  expect((await migrateAt(owner)).out).not.toContain('revoked')
  expect(await callableBy(roles.reader, owner)).toEqual(['mine', 'trim_stream'])
})

it.each([
  ['trigger on millrace.events', roles.web, /TRIGGER.*own code/],
  ['create on schema millrace', roles.web, /CREATE.*own code/],
  ['update, delete on millrace.events', 'public', /PUBLIC.*DELETE, UPDATE/],
  ['select on millrace.events', 'public', /PUBLIC.*through millrace.events/],
])('doctor warns of `grant %s`', async (privilege, role, text) => {
  await query(original.url, `grant ${privilege} to ${role}`)
  const findings = await findingsOf(original.url)
  await query(original.url, `revoke ${privilege} from ${role}`)
  expect(findings).toMatchObject([{ level: 'warn', text: expect.stringMatching(text) }])
})

it("a caller's cast never runs as the owner", async () => {
  const trap = [
    `create type pg_temp.trap as enum ('1')`,
    `create function pg_temp.run(pg_temp.trap) returns text language plpgsql as $$ begin raise 'ran as %', current_user; end $$`,
    'create cast (pg_temp.trap as text) with function pg_temp.run as implicit',
  ]
  const generic = await query(
    original.url,
    `select p.proname ${asOwner} and exists (
    select from unnest(p.proargtypes) a join pg_type t on t.oid = a where t.typtype = 'p') order by 1`,
  )
  expect(generic).toEqual([
    { proname: 'publish_event' },
    { proname: 'publish_on_commit' },
    { proname: 'send_message' },
  ])
  for (const call of [
    `publish_event('s', 't', '1'::pg_temp.trap)`,
    `publish_on_commit('s', 't', '1'::pg_temp.trap)`,
    `send_message('q', '1'::pg_temp.trap)`,
  ])
    await expect(query(as(roles.app, original.url), ...trap, `select millrace.${call}`)).rejects.toThrow(
      'data must be text',
    )
})
