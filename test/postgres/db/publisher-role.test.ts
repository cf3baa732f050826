import pg from 'pg'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { publishGrantStatements } from '../../../src/postgres/db/grants/grant-statements.ts'
import type { Db } from '../../../src/postgres/db/port.ts'
import { publishEvents } from '../../../src/events/streams/publish-events.ts'
import { readEvents } from '../../../src/events/streams/read-events.ts'
import { createRuntimeRole, type RuntimeRole } from '../../support/runtime-role.ts'

describe('a role that may publish and nothing else', () => {
  let role: RuntimeRole
  let db: Db
  beforeAll(async () => {
    role = await createRuntimeRole(publishGrantStatements)
    db = createNodePostgresDb({ url: role.url })
  })
  afterAll(async () => {
    await db.close()
    await role.drop()
  })
  const event = { type: 'a', dataText: '1' }

  it('publishes, also in its transactions', async () => {
    await publishEvents(db, 'orders', [event], { idempotencyKey: 'once' })
    await db.transaction(({ drizzle: tx }) => publishEvents(db, 'orders', [event], { tx }))
    const owner = createNodePostgresDb({ url: role.ownerUrl })
    expect((await readEvents(owner, 'orders')).events).toHaveLength(2)
    await owner.close()
  })

  const long = (length: number) => 'x'.repeat(length)
  it.each([
    ['data', { data: `"${long(4 * 1024 * 1024)}"` }],
    ['a key', { key: long(2049) }],
    ['headers', { headers: `{"a":"${long(65_536)}"}` }],
    ['a type', { type: long(1025) }],
    ['a tenant', { tenant: long(513) }],
    ['a stream name', { stream: long(129) }],
  ])('cannot publish %s that no reader could hold', async (_, part) => {
    const given = { stream: 'orders', type: 'a', key: 'k', data: '1', headers: '{}', tenant: 't', ...part }
    const client = new pg.Client(role.url)
    await client.connect()
    const publish = client.query(`select millrace.append($1, $2, $3, $4, $5, null, null, $6)`, [
      given.stream,
      ...[given.type, given.key, given.data, given.headers, given.tenant].map((value) => [value]),
    ])
    await expect(publish).rejects.toMatchObject({ code: 'stream' in part ? '22023' : 'MR006' })
    await client.end()
  })

  it.each([
    ['read events', 'select * from millrace.events'],
    ['follow a stream', `select * from millrace.read_events('orders', 0, 10, null, null, 1000, 1000)`],
    [
      'make a key for itself',
      `insert into millrace.api_keys (id, name, hash, scopes) values ('a', 'a', 'a', '{read}')`,
    ],
    [
      'tell operators what is not so',
      `select millrace.append('millrace.webhooks', '{webhook.disabled}', '{null}', '{1}', '{null}', null, null)`,
    ],
    ['route up to a horizon of its own', `select millrace.refresh_backlog(null, '1 hour', '{"1": 99}')`],
    ['claim with one', `select millrace.claim_backlog(null, 1000, 1, 1000, '{}', '{}', '{"1": 99}')`],
    ['read with one', `select millrace.first_pages('{w}', 1, 1000, '{"1": 99}')`],
    ['trim a stream', `select millrace.trim_stream('orders', 10, 10)`],
  ])('cannot %s', async (_, statement) => {
    const client = new pg.Client(role.url)
    await client.connect()
    await expect(client.query(statement)).rejects.toMatchObject({ code: '42501' })
    await client.end()
  })
})
