import { sql } from 'drizzle-orm'
import { describe, expect, it, onTestFinished } from 'vitest'
import { adoptEnvironment } from '../../../src/postgres/db/adopt-environment.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { missingGrants } from '../../../src/postgres/db/grants/check-grants.ts'
import { ifItExists } from '../../../src/postgres/db/grants/extend-grants.ts'
import { publishGrantStatements } from '../../../src/postgres/db/grants/grant-statements.ts'
import { heldGrants, type HeldGrant } from '../../../src/postgres/db/grants/held-grants.ts'
import { assertMigrated } from '../../../src/postgres/db/migrate/check-migrations.ts'
import { appendEach } from '../../../src/events/streams/append-events.ts'
import { migrate } from '../../../src/postgres/db/migrate/migrate.ts'
import type { MigrationFile } from '../../../src/postgres/db/migrate/migration-file.ts'
import { droppedBy } from '../../../src/postgres/db/migrate/objects.ts'
import { readMigrationFiles } from '../../../src/postgres/db/migrate/node-files.ts'
import type { Db, DirectConnection } from '../../../src/postgres/db/port.ts'
import { runQuery } from '../../../src/postgres/db/run.ts'
import { quotedName } from '../../../src/postgres/db/sql-text.ts'
import { dueChores } from '../../../src/runtime/drains/chores.ts'
import { cleanUpTasks } from '../../../src/runtime/drains/clean-up-tasks.ts'
import { createMillrace } from '../../../src/millrace.ts'
import { runProcess } from '../../../src/runtime/node/run-process.ts'
import { createSystemPorts, silentLog } from '../../../src/base/ports/system-ports.ts'
import { readSettings } from '../../../src/admin/settings/settings.ts'
import { getTenant } from '../../../src/admin/tenants/read-tenants.ts'
import { readOverview } from '../../../src/server/http/handlers/read-overview.ts'
import { claimWebhooks } from '../../../src/webhooks/engine/claim/claim.ts'
import { listWebhooks } from '../../../src/webhooks/registry/list-webhooks.ts'
import { listAttempts } from '../../../src/webhooks/registry/log/list-attempts.ts'
import { run } from '../../cli/support/run.ts'
import { drainOnce } from '../../postgres/environment/support/original.ts'
import { extent } from '../../support/extent.ts'
import { startReceiver } from '../../support/receiver.ts'
import { apiAt, serverEnv, type Api } from './support/api.ts'
import {
  createMigratedPlace,
  createPlace,
  createPlaceOf,
  describeSchema,
  expectLikeNew,
  select,
  type Login,
} from './support/database.ts'
import { grantAsIn, restore, restoreRows, runScript } from './support/fixture.ts'
import { expectToGoOn } from './support/goes-on.ts'
import { formats } from './support/releases.ts'
import { keyIds } from '../../support/encryption.ts'

const files = await readMigrationFiles()
const withLater = (text: string): MigrationFile[] => [...files, { name: '9000_later', sql: text }]
/** With one more migration, so that the newest format has something to upgrade too. */
const upgrade = withLater(`-- Compatible with processes that know ${files[0]!.name}.
  ALTER TABLE "millrace"."installation" ADD COLUMN "later" integer`)

/** Runs this version's server until the test ends. */
function serve({ url, db }: Login): Promise<Api> {
  const stop = new AbortController()
  const settings = readSettings({ ...serverEnv, DATABASE_URL: url, MILLRACE_SCHEMA: db.schema })
  const options = { name: 'formats', settings, ports: createSystemPorts(silentLog), deliver: true }
  return new Promise((resolve, reject) => {
    const running = runProcess(
      { ...options, api: { port: 0, hostname: '127.0.0.1' }, onReady: ({ port }) => resolve(apiAt(port!)) },
      stop.signal,
    ).catch(reject)
    onTestFinished(() => {
      stop.abort()
      return running
    })
  })
}

async function openSession(db: Db, script: string): Promise<DirectConnection> {
  const session = await db.connectDirect()
  onTestFinished(() => session.close())
  await session.execute(script)
  return session
}

const sleeping = `from pg_stat_activity where datname = current_database() and wait_event = 'PgSleep'`
const databaseIn = (url: string): string => new URL(url).pathname.slice(1)

it('a restricted role of format 6 goes on cleaning up', async () => {
  const { db, addRole } = await createPlaceOf(6)
  await restoreRows(db, 6)
  const limited = await addRole('limited')
  await grantAsIn(db, 6, limited.name)
  await runScript(db, `revoke insert on millrace.api_keys from ${limited.name}`)
  await migrate(db, { files })
  await runScript(
    db,
    `insert into millrace.reader_states (stream_id, kind, tenant, name) values (1, 'webhook', '', 'deleted');
      update millrace.streams set retain_count = 1`,
  )
  await runQuery(limited.db, sql`select ${dueChores(limited.db)}`)
  for (const { run: cleanUp } of Object.values(cleanUpTasks))
    await cleanUp({ db: limited.db, clock: createSystemPorts().clock, mayGoOn: () => true })
  expect(await select(db, `select name from millrace.reader_states where name = 'deleted'`)).toEqual([])
})

// the last format is enough to try a new migration
describe.each(extent(formats.slice(-1), formats))('a database that was filled in format %i', (format) => {
  it('goes on with nothing lost or repeated, in its own schema and with the roles it had (W2)', async () => {
    const receiver = await startReceiver()
    onTestFinished(receiver.close)
    const { db, url, addRole } = await createPlace('shop_events')
    const [owner, app] = [await addRole('owner'), await addRole('app')]
    await runScript(db, `grant create on database ${databaseIn(url)} to ${owner.name}`)
    const filled = await restore(owner.db, format, receiver.url)
    await runScript(db, `revoke create on database ${databaseIn(url)} from ${owner.name}`)
    await grantAsIn(owner.db, format, app.name)
    expect(await migrate(owner.db, { files: upgrade })).toMatchObject({
      roles: [{ name: app.name, kind: 'runtime' }],
    })
    await expectToGoOn(await serve(app), receiver, filled)
  })

  it('gets the schema, owner and grants of a new one, also if several administrators migrate at once', async () => {
    const { db, url, addRole } = await createPlace()
    const [owner, app] = [await addRole('owner'), await addRole(`An "odd" $$ role's \\`)]
    await runScript(db, `grant create on database ${databaseIn(url)} to ${owner.name}`)
    await restore(owner.db, format)
    await grantAsIn(owner.db, format, app.name)
    const admins = [await addRole('admin'), await addRole('admin')]
    for (const { name } of admins) await runScript(db, `grant ${owner.name} to ${name}`)
    const results = await Promise.all(admins.map((admin) => migrate(admin.db, { files: upgrade })))
    expect(results.filter(({ applied }) => applied.length > 0)).toHaveLength(1)
    await expectLikeNew(owner.db, { files: upgrade, grantTo: app.name })
  })

  it('is unchanged if the migration is killed before its end, and migrates afterwards', async () => {
    const { db } = await createPlaceOf(format)
    await restoreRows(db, format)
    // recording a migration comes after all of its work
    await runScript(
      db,
      `create function "millrace".hold() returns trigger language plpgsql
        as 'begin perform pg_sleep(600); return null; end';
      create trigger hold after insert on "millrace".migrations execute function "millrace".hold()`,
    )
    const before = await describeSchema(db)
    const killed = migrate(db, { files: upgrade }).catch((error: unknown) => error)
    await expect
      .poll(() => select(db, `select pg_terminate_backend(pid) ${sleeping}`), { timeout: 60_000 })
      .toEqual([true])
    expect(await killed).toMatchObject({ code: 'DATABASE_UNAVAILABLE' })
    expect(await describeSchema(db)).toEqual(before)
    await runScript(db, 'drop function "millrace".hold cascade')
    await migrate(db, { files: upgrade })
    await expectLikeNew(db, { files: upgrade })
  })

  it('stays usable while the migration waits for an open transaction', async () => {
    const { db } = await createPlaceOf(format)
    await restoreRows(db, format)
    const open = await openSession(db, 'begin; select from millrace.installation')
    const said: string[] = []
    const migrated = migrate(db, { files: upgrade, onWait: (text) => said.push(text) })
    await expect.poll(() => said.join()).toContain('is using the tables')
    expect(await select(db, 'select singleton from millrace.installation')).toEqual([1])
    await open.execute('commit')
    await migrated
    await assertMigrated(db, upgrade)
  })

  it('extends the grants of the roles that run or publish, and gives others only what their work now needs', async () => {
    const { db, addRole } = await createPlaceOf(format)
    await restoreRows(db, format)
    const [app, limited, web] = [await addRole('app'), await addRole('limited'), await addRole('web')]
    for (const { name } of [app, limited]) await grantAsIn(db, format, name)
    await runScript(
      db,
      `revoke execute on function "millrace".append, "millrace".wake_stream, "millrace".wake_queue from ${limited.name};
      grant execute on function "millrace".trim_events to ${limited.name} with grant option;
      revoke execute on function "millrace".send_messages from public;
      grant usage on schema "millrace" to ${web.name}; grant execute on function "millrace".append to ${web.name}`,
    )
    const custom = async (): Promise<HeldGrant[]> =>
      (await heldGrants(db)).filter(({ role, name }) => role === limited.name || name === 'send_messages')
    const dropped = droppedBy(files)
    const held = await custom()
    const before = held.filter(({ name }) => !dropped.includes(name))
    const later = withLater(`CREATE FUNCTION "millrace"."later"() RETURNS integer RETURN 7;
      REVOKE ALL ON FUNCTION "millrace"."later" FROM PUBLIC`)
    expect((await migrate(db, { files: later })).roles).toEqual([
      { name: app.name, kind: 'runtime' },
      { name: limited.name, kind: 'custom' },
      { name: web.name, kind: 'publisher' },
    ])
    expect(await missingGrants(app.db)).toEqual([])
    expect(await select(app.db, 'select millrace.later()')).toEqual([7])
    const after = await custom()
    const all = ['SELECT', 'INSERT', 'UPDATE', 'DELETE']
    const had = (name: string) => held.some((grant) => grant.name === name)
    const hasRuns = had('runs')
    const needed = {
      reader_states: ['SELECT', 'UPDATE', 'DELETE'],
      held_ranges: ['SELECT'],
      expire_events: ['EXECUTE'],
      failed_events: all,
      scans: ['SELECT', 'UPDATE'],
      dedupe_tenants: hasRuns ? all : [],
      run_events: hasRuns && format < 4 ? ['SELECT', 'INSERT'] : [],
    }
    const functions = [
      'leave_wake',
      'relay_tick',
      'database_identity',
      ...(had('publish_event') ? ['publish_on_commit'] : []),
      ...(had('workers') ? ['relay_state', 'check_relay'] : []),
      ...(had('webhook_leases') ? ['has_old_snapshot'] : []),
      ...(had('wake_webhook') && format < 11 ? ['wake_stream'] : []),
      ...(had('wake_webhook') ? ['events_after'] : []),
      ...(had('lease_webhooks') ? ['move_in_backlog'] : []),
      ...(had('flush_outcomes') ? ['give_up_delivery', 'first_event'] : []),
      ...(had('seek_deliveries') ? ['with_answer', 'selects_event', 'recover_delivery'] : []),
    ].filter((name) => !had(name))
    // from format 7 on, a role has had these from the start
    const added = Object.entries({
      ...Object.fromEntries(functions.map((name) => [name, ['EXECUTE']])),
      ...(had('webhook_leases') &&
        !had('backlog') && { backlog: all, routed_streams: ['SELECT', 'INSERT', 'UPDATE'] }),
      ...(format < 12 && { set_aside: all, saved_deliveries: all, webhook_changes: ['SELECT', 'INSERT'] }),
      ...(format < 7 && needed),
      ...(!had('workers') && { workers: ['SELECT'] }),
      ...(!had('deployments') && { deployments: ['SELECT'] }),
      delivery_receipts: all,
      former_urls: all,
      ...(format < 8 && { ancestry: ['SELECT'] }),
    }).flatMap(([name, privileges]) =>
      privileges.map((privilege) => ({ role: limited.name, name, privilege, grantable: false })),
    )
    added.push({ role: limited.name, name: 'trim_stream', privilege: 'EXECUTE', grantable: true })
    expect([after, after.length]).toEqual([
      expect.arrayContaining([...before, ...added]),
      before.length + added.length,
    ])
    const orders = createMillrace({ db: web.db }).stream('orders')
    expect(await orders.publish({ type: 'order.new', data: 1 })).toMatchObject({ replayed: false })
    await expect(orders.read()).rejects.toMatchObject({ code: 'PERMISSION_DENIED' })
  })
})

it.for([
  ['the documented grants', ''],
  [
    'hand-picked grants',
    `revoke execute on function "millrace".wake_stream, "millrace".wake_queue from public;
    grant execute on function "millrace".wake_stream to ROLE`,
  ],
])(
  'lets a role with %s publish in its transactions and with a key, where new functions are closed to PUBLIC',
  async ([, script]) => {
    const { db, addRole } = await createPlaceOf(5)
    await restoreRows(db, 5)
    const web = await addRole('web')
    await runScript(
      db,
      `alter default privileges revoke execute on functions from public;
    ${publishGrantStatements(web.name).map(ifItExists).join(';')}; ${script!.replace('ROLE', web.name)}`,
    )
    await migrate(db, { files: upgrade })
    const { stream, transaction } = createMillrace({ db: web.db })
    const published = await transaction((tx) =>
      stream('orders').publish({ type: 'order.new', data: 1 }, { tx }),
    )
    expect(published).toMatchObject({ replayed: false })
    const once = await stream('orders').publish({ type: 'order.new', data: 2 }, { idempotencyKey: 'once' })
    expect(once).toMatchObject({ replayed: false })
    // without these grants, that publish would have succeeded alone
    const shared = { events: [{ type: 'order.new', dataText: '3' }], key: 'shared', hash: 'h' }
    expect(await appendEach(web.db, 'orders', [shared], null)).toMatchObject([{ replayed: false }])
  },
)

it('grants a new routine to the roles that use Millrace, unless it runs as its owner or is closed on purpose', async () => {
  const { db, addRole } = await createMigratedPlace()
  const [reader, stranger] = [await addRole(`An "odd" $$ role's \\`), await addRole('stranger')]
  const create = (name: string, options = ''): string =>
    `CREATE OR REPLACE FUNCTION "millrace"."${name}"() RETURNS integer ${options} RETURN 7;\n`
  await runScript(
    db,
    `${create('new_body')} create table millrace.theirs ();
    revoke execute on all routines in schema millrace from public;
    alter default privileges revoke execute on functions from public;
    grant select on millrace.events to ${quotedName(reader.name)};
    grant select on millrace.theirs, millrace.job_runs to ${stranger.name}`,
  )
  const first = `${['new_body', 'plain', 'closed_later'].map((name) => create(name)).join('')}${create('as_owner', 'SECURITY DEFINER')}`
  const second = `${create('closed_later', 'SECURITY DEFINER')}REVOKE ALL ON FUNCTION "millrace"."closed_later" FROM PUBLIC`
  await migrate(db, { files: [...withLater(first), { name: '9001_later', sql: second }] })
  expect((await heldGrants(db)).filter(({ privilege }) => privilege === 'EXECUTE')).toEqual([
    { role: reader.name, name: 'plain', privilege: 'EXECUTE', grantable: false },
  ])
})

it('W1: lets a role with only some columns of the webhooks go on listing attempts', async () => {
  const { db, addRole } = await createPlaceOf(10)
  await restoreRows(db, 10)
  const support = await addRole('support')
  await runScript(
    db,
    `grant usage on schema "millrace" to ${support.name};
    grant select on "millrace".attempts, "millrace".successes, "millrace".sent_requests to ${support.name};
    grant select (id) on "millrace".webhooks to ${support.name}`,
  )
  await migrate(db, { files })
  const [id] = await select(db, 'select webhook_id from millrace.attempts limit 1')
  expect((await listAttempts(support.db, String(id))).attempts).not.toEqual([])
})

it('lets a role with grants on columns of the webhooks go on seeking, changing a URL and reading the history', async () => {
  const { db, addRole } = await createPlaceOf(11)
  await restoreRows(db, 11)
  const { name, db: limited } = await addRole('limited')
  await grantAsIn(db, 11, name)
  const [columns] = await select(
    db,
    `select string_agg(quote_ident(attname), ', ') from pg_attribute
    where attrelid = 'millrace.webhooks'::regclass and attnum > 0 and not attisdropped`,
  )
  const support = await addRole('support')
  await runScript(
    db,
    `revoke update on "millrace".webhooks from ${name}; grant update (${columns}) on "millrace".webhooks to ${name};
    grant usage on schema "millrace" to ${support.name}; grant select on "millrace".streams, "millrace".events to ${support.name};
    grant select (id, tenant, url, audit_offsets) on "millrace".webhooks to ${support.name}`,
  )
  await migrate(db, { files })
  const { id } = await createMillrace({ db }).webhooks.create({ stream: 'later', url: 'https://a.example/' })
  const { webhooks } = createMillrace({ db: limited })
  expect(await webhooks.seek(id, { offset: 0 })).toBe(0)
  expect(await webhooks.update(id, { url: 'https://b.example/' })).toMatchObject({
    url: 'https://b.example/',
  })
  expect(await createMillrace({ db: support.db }).webhooks.history(id)).toHaveLength(1)
})

it('lets a role that may set few columns of the webhooks go on redriving and seeking', async () => {
  const { db, addRole } = await createPlaceOf(12)
  await restoreRows(db, 12)
  const [redriver, seeker] = [await addRole('redriver'), await addRole('seeker')]
  const both = `${redriver.name}, ${seeker.name}`
  await runScript(
    db,
    `grant usage on schema millrace to ${both}; grant select on millrace.events, millrace.deliveries, millrace.streams to ${both};
    grant update on millrace.deliveries to ${both}; grant insert on millrace.backlog to ${both};
    grant select (id, stream_id, format, resend), update (due_at) on millrace.webhooks to ${redriver.name};
    grant select on millrace.webhooks to ${seeker.name}; grant delete on millrace.deliveries to ${seeker.name};
    grant select, insert, update, delete on millrace.webhook_spans to ${seeker.name};
    grant update ("offset", settled, resend, saturated) on millrace.webhooks to ${seeker.name}`,
  )
  const [id] = await select(db, `select webhook_id from millrace.deliveries where state = 'dead' limit 1`)
  const seek = `select true from millrace.seek_webhook('${id}', (select "offset" from millrace.webhooks where id = '${id}'), false)`
  expect(await select(seeker.db, seek)).toEqual([true])
  await migrate(db, { files })
  expect(await createMillrace({ db: redriver.db }).webhooks.redrive(String(id))).toBeGreaterThan(0)
  expect(await select(seeker.db, seek)).toEqual([true])
})

it('lets roles that may only delete dedupe keys and paces go on cancelling and sweeping', async () => {
  const { db, addRole } = await createPlaceOf(12)
  await restoreRows(db, 12)
  const [app, sweeper] = [await addRole('app'), await addRole('sweeper')]
  for (const { name } of [app, sweeper]) await grantAsIn(db, 12, name)
  await runScript(
    db,
    `revoke update on millrace.dedupe_keys from ${app.name}; revoke update on millrace.paces from ${sweeper.name}`,
  )
  await migrate(db, { files })
  const message = await createMillrace({ db }).queue('mails').send({ type: 'mail', data: 1 })
  expect(await createMillrace({ db: app.db }).queue('mails').cancel([message.id])).toEqual([true])
  expect(await select(sweeper.db, 'select true from millrace.sweep_queues(100, null)')).toEqual([true])
})

it('gives a role with hand-picked grants what the functions of the last release did without', async () => {
  const receiver = await startReceiver()
  onTestFinished(receiver.close)
  const { db, addRole } = await createPlaceOf(12)
  await restoreRows(db, 12, receiver.url)
  const app = await addRole('app')
  await grantAsIn(db, 12, app.name)
  await runScript(
    db,
    `revoke insert on millrace.api_keys from ${app.name};
    revoke all on millrace.ancestry, millrace.set_aside, millrace.saved_deliveries from ${app.name};
    revoke execute on function millrace.relay_state from ${app.name}`,
  )
  expect((await migrate(db, { files })).roles).toEqual([{ name: app.name, kind: 'custom' }])
  expect(await missingGrants(app.db)).toEqual([
    // new, and it shows URLs
    'EXECUTE on routine event_receipts',
    'INSERT on table api_keys',
    'UPDATE on table api_keys',
  ])
  const store = createMillrace({ db: app.db, webhooks: { targets: { allowInsecure: true } } })
  await store.stream('bills').publish({ type: 'bill.sent', data: 1 })
  const { id } = await store.webhooks.create({ stream: 'bills', url: `${receiver.url}/new`, from: 'now' })
  await store.webhooks.seek(id, { offset: 0 })
  expect(await store.webhooks.get(id)).toMatchObject({ resend: { left: 1 } })
  await drainOnce(app.db)
  expect(receiver.requests.filter(({ path }) => path === '/new')).toHaveLength(1)
})

it("refuses the work of a role that gets an earlier release's grants after the migration, and says what it lacks", async () => {
  const { db, addRole } = await createMigratedPlace()
  const app = await addRole('app')
  await grantAsIn(db, 11, app.name)
  await runScript(db, `update "millrace".scans set due_at = now()`)
  await expect(select(app.db, 'select millrace.continue_scans(100)')).rejects.toMatchObject({
    code: 'PERMISSION_DENIED',
    message: expect.stringMatching(/millrace grants.*saved_deliveries/),
  })
  expect(await missingGrants(app.db)).toContain('SELECT on table saved_deliveries')
})

it("a drain that is deployed before `migrate` asks for it, and takes nothing from the last release's workers", async () => {
  const receiver = await startReceiver()
  onTestFinished(receiver.close)
  const { db } = await createPlaceOf(12)
  await restoreRows(db, 12, receiver.url)
  const leases = () => select(db, 'select lease_version from millrace.webhooks order by id')
  const before = await leases()
  await expect(drainOnce(db)).rejects.toMatchObject({ code: 'NOT_MIGRATED' })
  expect([await leases(), receiver.requests]).toEqual([before, []])
})

// Such a drain checks no migrations. With `find_work`, it would send events again and again, because it can't save their outcomes.
it('W2: a drain from before the last release finds no function to claim with', async () => {
  const { db } = await createPlaceOf(11)
  await restoreRows(db, 11)
  await migrate(db, { files })
  await expect(select(db, `select millrace.find_work('{}')`)).rejects.toMatchObject({ code: 'NOT_MIGRATED' })
})

it('grants publish_on_commit to the roles that could call publish_event, and to no others', async () => {
  const { db, addRole } = await createPlaceOf(10)
  await restoreRows(db, 10)
  const [shop, sender] = [await addRole('shop'), await addRole('sender')]
  await runScript(
    db,
    `grant usage on schema "millrace" to ${shop.name}, ${sender.name};
    grant execute on function "millrace".publish_event to ${shop.name};
    grant execute on function "millrace".send_message to ${sender.name}`,
  )
  await migrate(db, { files })
  const publish = `select millrace.publish_on_commit('later', 'a', '1', idempotency_key => 'i')`
  await select(shop.db, publish)
  await expect(select(sender.db, publish)).rejects.toMatchObject({ code: 'PERMISSION_DENIED' })
  expect((await createMillrace({ db }).stream('later').read()).events).toMatchObject([{ data: 1 }])
})

it('lets roles with hand-picked grants go on migrating, adopting and failing runs', async () => {
  const { db, addRole } = await createPlaceOf(7)
  await restoreRows(db, 7)
  const admin = await addRole('admin')
  await runScript(
    db,
    `grant usage on schema "millrace" to ${admin.name};
    ${['tables', 'sequences', 'routines'].map((kind) => `grant all on all ${kind} in schema "millrace" to ${admin.name};`).join('')}
    revoke insert on "millrace".run_events, "millrace".failed_events, "millrace".api_keys from ${admin.name}`,
  )
  await migrate(db, { files })
  expect(await migrate(admin.db, { files })).toMatchObject({ applied: [] })
  await adoptEnvironment(admin.db, { environment: 'production', keepIdentity: true, again: true })
  for (const table of ['run_events', 'failed_events'])
    expect(await select(admin.db, `select has_table_privilege('millrace.${table}', 'insert')`)).toEqual([
      true,
    ])
})

it('lets a role with hand-picked grants go on finding work, where new functions are closed to PUBLIC', async () => {
  const { db, addRole } = await createPlaceOf(7)
  await restoreRows(db, 7)
  const limited = await addRole('limited')
  await grantAsIn(db, 7, limited.name)
  await runScript(
    db,
    `revoke insert on millrace.api_keys from ${limited.name};
    alter default privileges revoke execute on functions from public`,
  )
  await migrate(db, { files })
  for (const call of [
    'route_to_triggers()',
    `refresh_backlog(null, '1 hour', '{}')`,
    `claim_backlog(gen_random_uuid(), 1000, 1, 60000, '{}', array[''], '{}')`,
    `first_pages('{}', 1, 1000, '{}')`,
    `describe_few_webhooks('{}', '{}', '{}')`,
    `keep_requests('[]', '[]', '{}', '{}', '{}', '{}', '{}', '{}', '{}', '{}', '{}')`,
  ])
    expect(await select(limited.db, `select true from millrace.${call}`)).toEqual([true])
})

it('lets roles of format 8 with hand-picked grants go on delivering and monitoring, where all functions are closed to PUBLIC', async () => {
  const receiver = await startReceiver()
  onTestFinished(receiver.close)
  const { db, addRole } = await createPlaceOf(8)
  await restoreRows(db, 8, receiver.url)
  const [forwarder, drainer, viewer] = [
    await addRole('forwarder'),
    await addRole('drainer'),
    await addRole('viewer'),
  ]
  for (const { name } of [forwarder, drainer, viewer]) await grantAsIn(db, 8, name)
  await runScript(
    db,
    `revoke insert on millrace.api_keys from ${forwarder.name}, ${drainer.name};
    revoke all on millrace.backlog, millrace.routed_streams from ${forwarder.name};
    revoke insert, update, delete on all tables in schema millrace from ${viewer.name};
    revoke all on millrace.routed_streams, millrace.webhook_leases from ${viewer.name};
    revoke execute on function millrace.lease_webhooks, millrace.move_in_backlog from ${viewer.name};
    revoke execute on all routines in schema millrace from public;
    alter default privileges revoke execute on functions from public;
    delete from millrace.webhooks;
    -- enough for monitoring to read the backlog
    insert into millrace.webhooks (id, stream_id, tenant, url, ordering, format, signature, state, max_attempts, timeout_ms, "offset")
      select 'wh_' || n, millrace.ensure_stream('bills'), 'c' || n, '${receiver.url}/c' || n, 'key', 'standard', 'v1', 'active', 1, 10000, 0
      from generate_series(1, 1000) n`,
  )
  await migrate(db, { files })
  const { stream, webhooks } = createMillrace({ db, webhooks: { targets: { allowInsecure: true } } })
  const { id } = await webhooks.create({ stream: 'bills', tenant: 'new', url: `${receiver.url}/new` })
  const publish = () => stream('bills').publish({ type: 'bill.sent', data: 1, tenant: 'new' })
  await publish()
  expect(await readOverview(viewer.db)).toMatchObject({ oldestWaitingAt: expect.any(String) })
  expect(await listWebhooks(viewer.db, { tenant: 'new' })).toMatchObject({ webhooks: [{ id }] })
  expect(await getTenant(viewer.db, 'new')).toMatchObject({ webhooks: 1 })
  await drainOnce(drainer.db)
  expect(receiver.requests.filter(({ path }) => path === '/new')).toHaveLength(1)
  await publish()
  const request = { token: crypto.randomUUID(), leaseMs: 60_000, limit: 10, environment: null, keyIds }
  expect(await claimWebhooks(forwarder.db, { ...request, scope: { streams: 'all' } })).toMatchObject({
    webhooks: [{ id }],
  })
  expect(await select(drainer.db, `select millrace.suspend_tenant('new', true, null)::text`)).toEqual([
    `{${id}}`,
  ])
})

describe('a database in format 1', () => {
  it('is explained by the commands, and changed by none but `migrate`', async () => {
    const { db, url, addRole } = await createPlaceOf(1)
    await restoreRows(db, 1)
    const reader = await addRole('reader')
    await runScript(db, `grant select on "millrace".events to ${reader.name}`)
    const before = await describeSchema(db)
    const options = {
      env: { ...serverEnv, DATABASE_URL: url },
      fetch: () => Promise.reject(new Error('no server')),
    }
    for (const args of [['forward'], ['doctor'], ['grants', '--check']]) {
      const { code, out, err } = await run(args, options)
      expect([code, out + err]).toEqual([
        1,
        expect.stringMatching(/has format 1.* stop .* run `millrace migrate`/),
      ])
    }
    expect((await run(['migrate', '--dry-run'], options)).out).toMatch(/^would convert format 1/m)
    expect(await describeSchema(db)).toEqual(before)
    expect((await run(['migrate'], options)).out).toMatch(
      /^converted format 1\n[^]*role reader_\w+ keeps its custom grants/m,
    )
    await assertMigrated(db, files)
  })

  it('W7: sends nothing as a copy, after the command that `migrate` names', async () => {
    const receiver = await startReceiver()
    onTestFinished(receiver.close)
    const { db, url } = await createPlaceOf(1)
    await restoreRows(db, 1, receiver.url)
    const options = { env: { DATABASE_URL: url } }
    const { out } = await run(['migrate'], options)
    const advised = /If this is a copy, run `millrace (.*?)`/.exec(out)![1]!
    expect(await run(advised.split(' '), options)).toMatchObject({ code: 0 })
    await createMillrace({ db }).stream('orders').publish({ type: 'order.new', data: 1 })
    expect(await drainOnce(db)).toMatchObject({ webhooks: 0, foreignEnvironment: null })
    expect(receiver.requests).toEqual([])
  })

  it('has webhooks without headers, which can be listed and given a credential', async () => {
    const { db } = await createPlaceOf(1)
    const { id } = (await restoreRows(db, 1)).webhooks.healthy!
    await migrate(db, { files })
    const { webhooks } = createMillrace({ db })
    expect((await webhooks.list()).webhooks).toContainEqual(expect.objectContaining({ id, headers: {} }))
    expect(await webhooks.update(id, { headers: { authorization: 'Bearer 1' } })).toMatchObject({
      headers: {},
      secretHeaderNames: ['authorization'],
    })
  })

  it('is converted with a warning while a process of the first release is connected', async () => {
    const { url } = await createPlace()
    const db = createNodePostgresDb({ url, applicationName: 'psql' })
    onTestFinished(() => db.close())
    await restore(db, 1)
    const options = { env: { DATABASE_URL: url } }
    expect((await run(['migrate', '--dry-run'], options)).out).not.toContain('still connected')
    await openSession(db, `set application_name = 'millrace forwarder'`)
    expect(await run(['migrate'], options)).toMatchObject({
      code: 0,
      out: expect.stringContaining('still connected to this database: "millrace forwarder".'),
    })
    expect((await run(['migrate'], options)).out).not.toContain('warning')
  })

  it('stays in format 1 if any later migration fails', async () => {
    const { db } = await createPlaceOf(1)
    await restoreRows(db, 1)
    const before = await describeSchema(db)
    await expect(migrate(db, { files: withLater('select 1/0') })).rejects.toThrow(
      /from format 1: .*division by zero/,
    )
    expect(await describeSchema(db)).toEqual(before)
  })

  it('is refused to a role that does not own it, and if one of its migrations is missing', async () => {
    const { db, addRole } = await createPlaceOf(1)
    await restoreRows(db, 1)
    const app = await addRole('app')
    await grantAsIn(db, 1, app.name)
    await expect(migrate(app.db, { files })).rejects.toThrow('the role that owns the tables')
    await runScript(db, `delete from "millrace".migrations where name like '0014%'`)
    await expect(migrate(db, { files })).rejects.toThrow('not the 15 of format 1')
  })
})
