// An installation that 0.9.0 has spread over two databases, and its upgrade.
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { runRetention } from '../../../src/events/streams/retention.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { migrate } from '../../../src/postgres/db/migrate/migrate.ts'
import { readMigrationFiles } from '../../../src/postgres/db/migrate/node-files.ts'
import { separatesDatabases } from '../../../src/postgres/db/migrate/several-databases.ts'
import { alwaysQueuing } from '../../support/always-queuing.ts'
import { compiled } from '../../support/compiled.ts'
import { startMillraceProcess } from '../../support/millrace-process.ts'
import { startReceiver, type Receiver } from '../../support/receiver.ts'
import { untilStored, type Api } from './support/api.ts'
import { createPlaceOf, describeSchema, expectLikeNew, select, type Place } from './support/database.ts'
import { sentOf } from './support/fill.ts'
import { checkOut, runCommand, startServer, type Release, type Server } from './support/releases.ts'

const timeout = 200_000
const files = await readMigrationFiles()
const gone = 'so it cannot be one of several'

let old: Release
beforeAll(() => void (old = checkOut(12)), timeout)
afterAll(() => old.remove())

interface Installation {
  home: Place
  eu: Place
  env: Record<string, string>
  /** Runs a command of 0.9.0 on both databases. */
  command(text: string): Promise<string>
}

async function install(): Promise<Installation> {
  const [home, eu] = [await createPlaceOf(12), await createPlaceOf(12)]
  const env = { MILLRACE_DATABASES: `home=${home.url},eu=${eu.url}` }
  const command = (text: string): Promise<string> => runCommand(old, text.split(' '), env)
  await command('migrate')
  return { home, eu, env, command }
}

const present = (): { script: string } => ({ script: compiled('src/cli/main.ts') })

async function serve(program: { script: string }, env: Record<string, string>): Promise<Server> {
  const server = await startServer(program, 'serve', env)
  onTestFinished(async () => void (await server.stop()))
  return server
}

function migrateAt({ url }: Place, ...flags: string[]): Promise<string> {
  return runCommand(present(), ['migrate', ...flags], { DATABASE_URL: url })
}

function publishIn({ db }: Place, tenant: string): Promise<unknown> {
  return select(db, `select millrace.publish_event('orders', 'placed', '1', tenant => '${tenant}')::text`)
}

/** Runs a move of 0.9.0 until it waits for a consumer to read the old copy, and kills it. */
async function interruptMove({ env }: Installation, from: Place, tenant: string, to: string): Promise<void> {
  await select(
    from.db,
    `insert into millrace.offsets (stream_id, consumer, "offset") values (millrace.ensure_stream('orders'), 'audit', 0)`,
  )
  const args = ['tenants', 'move', tenant, '--to', to]
  const move = startMillraceProcess({ script: old.script, args, env: { DATABASE_URL: '', ...env } })
  await move.said('have to read', 60_000).finally(move.kill)
}

/** What a path of the receiver got, as `data webhook-id`. */
function receivedAt({ requests }: Receiver, name: string): string[] {
  return requests
    .map(sentOf)
    .filter(({ webhook }) => webhook === name)
    .map(({ id, body }) => `${(JSON.parse(body) as { data: string }).data} ${id}`)
    .toSorted()
}

describe('the databases of an installation of 0.9.0', { timeout }, () => {
  it('W2: open one by one after a confirmation, and each delivers its waiting events once', async () => {
    const installation = await install()
    const { home, eu, env, command } = installation
    const receiver = await startReceiver()
    onTestFinished(receiver.close)
    const before = await serve(old, env)
    const create = async (name: string, tenant?: string): Promise<string> => {
      const input = { stream: 'orders', url: `${receiver.url}/hooks/${name}`, tenant }
      return (await before.api<{ id: string }>('POST /webhooks', input)).id
    }
    const publish = (api: Api, tenant: string, data: string): Promise<unknown> =>
      api('POST /streams/orders/events', { type: 'placed', tenant, data: `${tenant}-${data}` })
    await before.api('PUT /streams/orders/types/placed', { description: 'from home' })
    await before.api('PATCH /streams/orders', { retention: { count: 1000 } })
    const shared = await create('shared')
    await create('witness')
    const own: Record<string, string> = {}
    for (const tenant of ['stays', 'moved', 'back']) {
      own[tenant] = await create('own', tenant)
      await before.api(`POST /webhooks/${own[tenant]}/pause`)
      await publish(before.api, tenant, 'early')
    }
    for (const move of ['moved --to eu', 'back --to eu', 'back --to home'])
      await command(`tenants move ${move}`)
    await before.api(`POST /webhooks/${shared}/pause`)
    await vi.waitFor(async () => {
      expect(await select(eu.db, `select state from millrace.webhooks where id = '${shared}'`)).toEqual([
        'paused',
      ])
    }, 30_000)
    for (const tenant of Object.keys(own)) await publish(before.api, tenant, 'late')
    await receiver.waitFor(() => receivedAt(receiver, 'witness').length === 6)
    const all = receivedAt(receiver, 'witness')

    const untouched = await describeSchema(home.db)
    await expect(migrateAt(home)).rejects.toThrow(/than "home" have .* 1 tenant \("moved"\).*migrate --yes/)
    expect(await migrateAt(home, '--dry-run')).toContain('1 tenant ("moved")')
    expect(await describeSchema(home.db)).toEqual(untouched)
    await expect(migrate(eu.db, { files })).rejects.toMatchObject({
      code: 'CONFLICT',
      message: expect.stringContaining('"eu" is one of several, and only has 1 tenant ("moved")'),
    })
    await before.stop()
    const unseen = await startServer(old, 'api', env)
    onTestFinished(async () => void (await unseen.stop()))
    await migrateAt(home, '--yes')
    // a server that wasn't stopped must not take the tenant's events into the home database
    await expect(unseen.api('GET /tenants/moved')).rejects.toThrow('NOT_MIGRATED')
    await unseen.stop()
    await migrate(eu.db, { files, confirmed: true })

    const servers: Server[] = []
    for (const [place, tenants] of [
      [home, ['stays', 'back']],
      [eu, ['moved']],
    ] as const) {
      servers.push(await serve(present(), { DATABASE_URL: place.url }))
      const { api } = servers.at(-1)!
      for (const id of [shared, ...tenants.map((tenant) => own[tenant]!)]) {
        await api(`POST /webhooks/${id}/resume`)
        await untilStored(api, id, { lag: 0 })
      }
      if (place === home) continue
      for (const name of ['own', 'shared', 'witness']) expect(receivedAt(receiver, name), name).toEqual(all)
      await expectOwnInstallation(api, shared)
    }
    expect(
      await select(eu.db, `select count(*)::integer from millrace.events where tenant = 'moved'`),
    ).toEqual([0])
    for (const { db } of [home, eu])
      expect(await select(db, 'select tenant from millrace.placements')).toEqual([])
    await Promise.all(servers.map((server) => server.stop()))
    for (const { db } of [home, eu]) await expectLikeNew(db, { files })
  })

  it('revoke the keys of tenants that live elsewhere, and name those keys and their sources first', async () => {
    const { home, env, command } = await install()
    await publishIn(home, 'away')
    await command('tenants move away --to eu')
    const before = await serve(old, env)
    const keyOf = (tenant: string, more = {}): Promise<{ id: string; key: string }> =>
      before.api('POST /keys', { name: tenant, scopes: ['read', 'publish'], tenant, ...more })
    const kept = await keyOf('stays')
    const revoked = [await keyOf('away'), await keyOf('away', { streamPrefix: 'orders' })]
    for (const tenant of ['stays', 'away']) {
      await before.api(`PUT /sources/of-${tenant}`, {
        provider: 'github',
        secret: 'a-secret-of-github',
        tenant,
      })
    }
    await before.api('POST /streams/orders/events', { type: 'placed', tenant: 'stays', data: 1 })
    await before.stop()

    // an upgrade that has stopped half-way
    const upgraded = await migrateAt(home, '--dry-run')
    await migrate(home.db, { files: files.slice(0, files.findIndex(separatesDatabases)) })
    expect(upgraded).toContain(`keys update ${kept.id}`)
    for (const out of [upgraded, await migrateAt(home, '--dry-run'), await migrateAt(home, '--yes')]) {
      for (const { id } of revoked) {
        expect(out).not.toContain(`keys update ${id}`)
        expect(out).toMatch(new RegExp(`${id}.* is revoked.*"eu"`))
      }
      expect(out.match(/the source "[\w-]+"/g)).toEqual(['the source "of-away"'])
    }
    const { api } = await serve(present(), { DATABASE_URL: home.url })
    const publishWith = ({ key }: { key: string }): Promise<unknown> =>
      api('POST /streams/orders/events', { type: 'placed', data: 1 }, { authorization: `Bearer ${key}` })
    await publishWith(kept)
    for (const key of revoked) await expect(publishWith(key)).rejects.toThrow('UNAUTHORIZED')
    expect(await select(home.db, 'select name from millrace.sources order by 1')).toEqual([
      'of-away',
      'of-stays',
    ])
  })

  it("end the subscriptions of keys that stay at home, and keep other agents' and customers' webhooks", async () => {
    const { home, eu, env, command } = await install()
    await publishIn(home, 'away')
    await command('tenants move away --to eu')
    const before = await serve(old, env)
    const { id } = await before.api<{ id: string }>('POST /keys', {
      name: 'k',
      scopes: ['read'],
      tenant: 'away',
    })
    await before.stop()
    await select(
      eu.db,
      `insert into millrace.webhooks (id, owner, stream_id, tenant, url, ordering, format, signature, state, max_attempts, timeout_ms, "offset")
        select o.*, millrace.ensure_stream('orders'), 'away', 'https://a.example', 'key', 'mcp', 'v1', 'paused', 3, 1000, 0
          from (values ('of_key', '${id}'), ('of_user', 'user:kim'), ('plain', null)) o`,
    )
    for (const flag of ['--dry-run', '--yes'])
      expect((await migrateAt(eu, flag)).match(/subscription \w+ ends/g)).toEqual([
        'subscription of_key ends',
      ])
    expect(await select(eu.db, 'select id from millrace.webhooks order by 1')).toEqual(['of_user', 'plain'])
  })

  it('are not separated while an old worker runs', async () => {
    const { home, eu, env, command } = await install()
    await publishIn(home, 'away')
    await command('tenants move away --to eu')
    const before = await serve(old, env)
    for (const { db } of [home, eu]) {
      await vi.waitFor(async () => {
        expect(await select(db, 'select o_name from millrace.present_workers()')).toHaveLength(1)
      }, 30_000)
      await expect(migrate(db, { files, confirmed: true })).rejects.toMatchObject({
        code: 'DATABASE_BUSY',
        message: expect.stringContaining('Stop all old processes'),
      })
    }
    await before.api('POST /streams/orders/events', { type: 'placed', tenant: 'away', data: 1 })

    await command('tenants move away --to home')
    await migrate(home.db, { files })
  })

  it('each ask for the old encryption key', async () => {
    const { home, eu, command } = await install()
    await publishIn(home, 'away')
    await command('tenants move away --to eu')
    for (const { db } of [home, eu])
      await expect(migrate(db, { files })).rejects.toThrow('must keep the old MILLRACE_ENCRYPTION_KEY')
  })

  it('need no confirmation once every tenant is back home, and then can be joined no more', async () => {
    const installation = await install()
    const { home, eu, command } = installation
    await publishIn(home, 'acme')
    await interruptMove(installation, home, 'acme', 'eu')
    const refusal = /the move of 1 tenant \("acme"\) .* is not finished.* Millrace 0\.9\.0/
    await expect(migrate(home.db, { files, confirmed: true })).rejects.toThrow(refusal)
    expect((await migrate(home.db, { files, dryRun: true })).refusal).toMatch(refusal)
    await expect(startServer(present(), 'dev', { DATABASE_URL: home.url })).rejects.toThrow(refusal)
    await command('tenants move acme --to eu --no-wait')
    await interruptMove(installation, eu, 'acme', 'home')
    await expect(migrate(eu.db, { files, confirmed: true })).rejects.toThrow(refusal)
    await command('tenants move acme --to home --no-wait')

    // retention has passed the offsets of the tenant's events here before they came back
    await select(home.db, `update millrace.streams set retain_age_ms = 3600000 where name = 'orders'`)
    await select(
      home.db,
      `insert into millrace.horizon_marks (stream_id, at, horizon)
        values (millrace.ensure_stream('orders'), now() - interval '2 hours', millrace.last_offset())`,
    )
    await migrate(home.db, { files })
    expect(await runRetention(home.db, createSystemPorts())).toMatchObject({ deleted: 0 })

    await expect(command('tenants move acme --to eu')).rejects.toThrow(gone)
    await expect(command('migrate')).rejects.toThrow(gone)
    await publishIn(home, 'acme')
    const { api } = await serve(old, { DATABASE_URL: home.url })
    await api('POST /streams/orders/events', { type: 'placed', tenant: 'acme', data: 1 })
    expect(await api('GET /streams/orders/events?tenant=acme&after=0')).toMatchObject({
      events: [{}, {}, {}],
    })
  })

  it('can finish a move whose target was migrated before its old copy was removed', async () => {
    const installation = await install()
    const { home, eu, command } = installation
    await publishIn(home, 'acme')
    await interruptMove(installation, home, 'acme', 'eu')
    await migrate(eu.db, { files, confirmed: true })
    await command('tenants move acme --to eu --no-wait')
    await migrate(home.db, { files, confirmed: true })
    const tenants = `select tenant from millrace.events where type = 'placed'`
    expect([await select(home.db, tenants), await select(eu.db, tenants)]).toEqual([[], ['acme']])
  })

  it('lose no race with a move that begins during the upgrade', async () => {
    const { home, eu } = await install()
    const earlier = files.slice(0, files.findIndex(separatesDatabases))
    const copy = `select millrace.import_events('acme', 'orders', '[{"offset":1,"type":"a","data":"1","published_at":"2026-01-01"}]', '[]')`
    const record = `insert into millrace.placements (tenant, tag, database, away, copy_in) values ('acme', 'tag', 'home', false, 'eu')`
    for (const [{ db }, step] of [
      [home, record],
      [eu, copy],
    ] as const) {
      await migrate(db, { files: earlier })
      const mover = await db.connectDirect()
      onTestFinished(() => mover.close())
      await mover.execute(`begin; ${step}`)
      const outcome = migrate(alwaysQueuing(db), { files, confirmed: true }).catch((error: unknown) => error)
      await vi.waitFor(async () => {
        const waits = `select 1 from pg_locks l join pg_database d on d.oid = l.database where not granted and datname = current_database()`
        expect(await mover.query(waits)).toHaveLength(1)
      }, 30_000)
      await mover.execute('commit')
      expect(await outcome).toMatchObject({
        code: 'CONFLICT',
        message: expect.stringContaining('just moved'),
      })
    }

    await select(eu.db, `delete from millrace.events`)
    await migrate(eu.db, { files, confirmed: true })
    for (const step of [copy, record, `select millrace.import_tenant('acme', '{}')`])
      await expect(select(eu.db, step)).rejects.toThrow(gone)

    await select(
      home.db,
      `insert into millrace.placements (tenant, tag, database, away)
        select 't' || n, n, 'eu', true from generate_series(10, 34) n`,
    )
    await select(home.db, `delete from millrace.placements where tenant = 'acme'`)
    await expect(migrate(home.db, { files })).rejects.toThrow(/25 tenants \("t10", .*"t19" and 15 more\)/)
  })
})

/** What only the home database could do, and what it had copied here. */
async function expectOwnInstallation(api: Api, shared: string): Promise<void> {
  expect(await api('GET /streams/orders/types')).toMatchObject({ types: [{ description: 'from home' }] })
  expect(await api('GET /streams/orders')).toMatchObject({ retention: { count: 1000 } })
  await api('PUT /streams/orders/types/placed', { description: 'changed' })
  await api('PATCH /streams/orders', { retention: { count: 500 } })
  await api(`DELETE /webhooks/${shared}`)
  const input = { name: 'new', scopes: ['publish'], tenant: 'newcomer', streams: ['orders'] }
  const { key } = await api<{ key: string }>('POST /keys', input)
  await api('POST /streams/orders/events', { type: 'placed', data: 1 }, { authorization: `Bearer ${key}` })
  expect(await api('DELETE /tenants/moved')).toMatchObject({ done: true, events: 2, webhooks: 1 })
}
