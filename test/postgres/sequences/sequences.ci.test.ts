import pg from 'pg'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { adoptEnvironment } from '../../../src/postgres/db/adopt-environment.ts'
import { createMillrace, type Millrace } from '../../../src/millrace.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { grantStatements } from '../../../src/postgres/db/grants/grant-statements.ts'
import { migrate } from '../../../src/postgres/db/migrate/migrate.ts'
import { readMigrationFiles } from '../../../src/postgres/db/migrate/node-files.ts'
import { isLeftOver } from '../../support/left-overs.ts'
import { createRuntimeRole, type RuntimeRole } from '../../support/runtime-role.ts'
import { ask } from './support/servers.ts'

let database: RuntimeRole
beforeAll(async () => void (database = await createRuntimeRole(grantStatements)))
afterAll(() => database.drop())

const asOwner = (...statements: string[]): Promise<unknown[]> => ask(database.ownerUrl, ...statements)

/** Sessions are new after a failover, so open them after this. */
const failOver = (): Promise<unknown> =>
  asOwner('update millrace.installation set server_history = gen_random_uuid()')

async function lastOf(sequence: string): Promise<number> {
  return Number(await asOwner(`select coalesce(pg_sequence_last_value('millrace.${sequence}'), 0)`))
}

function open(url = database.url): Millrace {
  const store = createMillrace({ db: createNodePostgresDb({ url }) })
  onTestFinished(() => store.close())
  return store
}

const send = `select millrace.send_message('mail', '1')`
const logSuccess = `select millrace.write_receipts(array[id], '{1}', '{1}', array['[[1,200,1,0]]'], null, '{}', null) from millrace.webhooks`

it('D1: every sequence jumps, and every table that takes numbers by itself checks for that first', async () => {
  const unprotected = await asOwner(
    `select c.relname::text from pg_class c where c.relnamespace = 'millrace'::regnamespace and c.relkind = 'S'
      except select o_name from millrace.sequence_states(false) order by 1`,
  )
  expect(unprotected.filter((name) => !isLeftOver(String(name)))).toEqual([
    'continued_history',
    'event_offset',
    'queued_changes_id_seq',
    'relay_until',
  ])
  const unguarded = await asOwner(
    `select c.relname::text from pg_class c join pg_attribute a on a.attrelid = c.oid and a.attidentity <> ''
      where c.relnamespace = 'millrace'::regnamespace
        and not exists (select from pg_trigger t where t.tgrelid = c.oid and t.tgname = 'continue_sequences') order by 1`,
  )
  expect(unguarded).toEqual(['messages', 'queued_changes'])
})

it('D1: every table has a primary key, without which logical replication refuses changes', async () => {
  const without = `select c.relname::text from pg_class c where c.relnamespace = 'millrace'::regnamespace and c.relkind = 'r'
    and pg_relation_is_publishable(c.oid) and not exists (select from pg_index i where i.indrelid = c.oid and i.indisprimary)`
  expect(await asOwner(without)).toEqual([])
})

describe('after lost commits', () => {
  beforeAll(async () => {
    const store = createMillrace({ db: createNodePostgresDb({ url: database.url }) })
    await store.webhooks.create({ stream: 'orders', url: 'https://receiver.example/' })
    await store.close()
  })

  it.each<[string, string, number, (store: Millrace) => Promise<unknown>]>([
    ['a send', 'messages_id_seq', 1e6, (store) => store.queue('mail').send({ data: 1 })],
    ['a send in SQL', 'messages_id_seq', 1e6, () => ask(database.url, send)],
    ['a lock', 'lock_fence', 1e6, (store) => store.lock('nightly').tryAcquire({ ttlMs: 100 })],
    ['a new queue', 'queues_id_seq', 1e4, (store) => store.queue('new').configure({ concurrency: 1 })],
    ['a new stream', 'streams_id_seq', 1e4, (store) => store.eventTypes.set('new', 'made')],
    ['a logged delivery', 'attempts_id_seq', 1e6, () => ask(database.url, logSuccess)],
  ])('D1: %s, as the very first write, takes its number after a gap', async (_, sequence, gap, write) => {
    await failOver()
    const before = await lastOf(sequence)
    await write(open())
    expect(await lastOf(sequence)).toBe(before + gap + 1)
  })

  it('D1: the sequences jump once, however many sessions begin at once, roll back or publish later', async () => {
    await failOver()
    const before = await lastOf('messages_id_seq')
    const levels = ['read committed', 'repeatable read', 'serializable', 'read committed']
    await Promise.all(
      levels.map((level) => ask(database.url, `begin isolation level ${level}`, send, 'rollback')),
    )
    await open().stream('orders').publish({ type: 'made', data: 1 })
    expect(await ask(database.url, send)).toEqual([String(before + 1e6 + 5)])
  })

  it('D1: a first send in a transaction that stays open makes nobody wait', async () => {
    await failOver()
    const client = new pg.Client(database.url)
    onTestFinished(() => client.end())
    await client.connect()
    await client.query(`begin; ${send}`)
    const store = open()
    await store.queue('mail').send({ data: 1 })
    await store.stream('orders').publish({ type: 'made', data: 1 })
    expect(await store.lock('other').tryAcquire({ ttlMs: 100 })).not.toBeNull()
  })

  it('D1: adopt --restored makes them jump for sessions that have written before, and a dry run does not', async () => {
    const [mail, owner] = [open().queue('mail'), open(database.ownerUrl).db]
    const { id } = await mail.send({ data: 1 })
    await adoptEnvironment(owner, { restored: true, dryRun: true })
    expect(await mail.send({ data: 1 })).toMatchObject({ id: id + 1 })
    for (const times of [1, 2]) {
      await adoptEnvironment(owner, { restored: true })
      expect(await mail.send({ data: 1 })).toMatchObject({ id: id + 1 + times * (1e6 + 1) })
    }
  })

  it('S1 D1: a session that writes to two installations makes both jump', async () => {
    const other = createNodePostgresDb({ url: database.ownerUrl, schema: 'other' })
    onTestFinished(other.close)
    await migrate(other, { files: await readMigrationFiles() })
    await asOwner(`update other.installation set server_history = 'lost'`)
    const publish = `select millrace.publish_event('orders', 'made', '1')`
    for (const write of [send, publish])
      expect(await asOwner(write, write.replace('millrace', 'other'))).toEqual(['1000001'])
  })

  it('D1: a target that is set again gets another version than the one that was lost', async () => {
    const queue = open().queue('pushed')
    const version = `select target_version from millrace.queues where name = 'pushed'`
    await queue.configure({ target: { url: 'https://lost.example/' } })
    const lost = await asOwner(version)
    await asOwner(`delete from millrace.queues where name = 'pushed'`)
    await queue.configure({ target: { url: 'https://later.example/' } })
    expect(await asOwner(version)).not.toEqual(lost)
  })

  it('D1: a sequence of 31 bits that is almost used up stops no send', async () => {
    await asOwner(`select setval('millrace.deployments_id_seq', 2147483640)`)
    await failOver()
    await expect(ask(database.url, send)).resolves.toHaveLength(1)
  })
})

it('D1: a role whose grants were picked before these functions existed can still send', async () => {
  await asOwner(
    `revoke all on function millrace.continue_sequences, millrace.mark_sequences from ${database.role}`,
  )
  await asOwner(`select setval('millrace.messages_id_seq', 10000 * 16384 - 1)`)
  expect(await open().queue('mail').send({ data: 1 })).toMatchObject({ id: 10_000 * 16_384 })
})
