import pg from 'pg'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { readWebhooks } from '../../../src/webhooks/engine/claim/claim.ts'
import { rowsTouched } from '../../support/rows-touched.ts'
import { createWorld, type World } from './support/world.ts'
import { keyIdsInSql } from '../../support/encryption.ts'

const claim = `select o_webhooks from millrace.claim_webhooks_and_events(false, array[$1::integer], array[$2::bigint], '{}',
  gen_random_uuid(), 30000, false, 100, 300, null, ${keyIdsInSql}, '{}', 0, 0, '{}')`

describe('a claim', () => {
  let world: World
  beforeEach(async () => {
    world = await createWorld()
  })
  afterEach(() => world.close())

  /** Adds 20000 webhooks, each of a tenant of its own, to the stream of an existing one. */
  async function addMany(id: string): Promise<void> {
    await world.sql(
      `insert into millrace.webhooks (id, stream_id, tenant, url, ordering, format, signature, state, max_attempts,
          timeout_ms, "offset")
        select 'wh_' || i, w.stream_id, 't' || i, w.url, 'key', 'standard', 'v1', 'active', 10, 1000, 0
        from millrace.webhooks w, generate_series(1, 20000) i where w.id = $1`,
      [id],
    )
    await world.sql(`insert into millrace.webhook_secrets (id, webhook_id, sealed)
      select 's' || w.id, w.id, 'v0.x' from millrace.webhooks w`)
  }

  /** The ids of the webhooks that a claim returns, and the rows that it touched. */
  async function claimed(client: pg.Client) {
    const { rows: streams } = await client.query<{ id: number }>(
      `select id from millrace.streams where name = 'orders'`,
    )
    let ids: string[] = []
    const touched = await rowsTouched(
      client,
      ['webhooks', 'webhook_secrets', 'events', 'deliveries'],
      async () => {
        const { rows } = await client.query<{ o_webhooks: string }>(claim, [streams[0]!.id, 0])
        ids = readWebhooks(rows[0]!.o_webhooks).map(({ id }) => id)
      },
    )
    return { ids, touched }
  }

  it('looks at the webhooks of those tenants that have new events, among 20000', async () => {
    const { id } = await world.webhook({ tenant: 'acme' })
    await addMany(id)
    await world.sql(
      `select millrace.append('orders', '{t}', '{null}', '{1}', '{null}', null, null, '{acme}')`,
    )
    const client = new pg.Client(world.url)
    await client.connect()
    try {
      for (const isAnalyzed of [false, true]) {
        if (isAnalyzed) await world.sql('analyze millrace.webhooks, millrace.webhook_secrets')
        const { ids, touched } = await claimed(client)
        expect(ids).toEqual([id])
        expect(touched.scans).toBe(0)
        expect(touched.rows).toBeLessThan(50)
      }
    } finally {
      await client.end()
    }
  })

  it('finds each webhook by index, even if Postgres believes that there is only one', async () => {
    const { id } = await world.webhook({ tenant: 'acme' })
    await addMany(id)
    // the table keeps its size, so Postgres expects one row in all these pages, whatever is added
    await world.sql('delete from millrace.webhooks where id <> $1', [id])
    await world.sql('vacuum analyze millrace.webhooks, millrace.webhook_secrets')
    await world.sql('delete from millrace.webhook_secrets')
    await addMany(id)
    await world.sql(
      `select millrace.append('orders', array_agg('t'::text), array_agg(null::text), array_agg('1'::text), array_agg(null::text),
        null, null, array_agg('t' || i)) from generate_series(1, 100) i`,
    )
    const client = new pg.Client(world.url)
    await client.connect()
    try {
      const { ids, touched } = await claimed(client)
      expect(ids).toHaveLength(100)
      expect(touched.scans).toBe(0)
      expect(touched.rows).toBeLessThan(100 * 15)
    } finally {
      await client.end()
    }
  })
})
