import pg from 'pg'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { rowsTouched } from '../../support/rows-touched.ts'
import { createWorld, type World } from './support/world.ts'

const token = '0190b3c4-0000-7000-8000-000000000001'

const lease = `update millrace.webhooks set lease_token = $1, lease_until = now() + interval '1 minute'`

/** As a busy webhook is flushed: it gets on, one key falls in trouble, one gets out of it. */
const flush = `select o_news from millrace.write_outcomes(
  array[$1::text], array[$2::uuid], array[$3::bigint], '{f}', '{t}', '{t}', '{0}', jsonb_build_object($1::text, array['troubled']), null, null,
  json_build_array(json_build_object('id', $1::text, 'offset', $3::bigint, 'unit', 'a', 'state', 'retrying',
    'attempts', 1, 'delay', 5000, 'status', 500, 'error', 'answered 500', 'answer', '')),
  json_build_array(json_build_object('id', $1::text, 'unit', 'b')), null, '{1}', '{"[[1,200,5,0]]"}', 30000, null)`

describe('a flush', () => {
  let world: World
  beforeEach(async () => {
    world = await createWorld()
  })
  afterEach(() => world.close())

  it('reads by index what it read by index when the tables were empty, though its session planned it then (W4)', async () => {
    const { id } = await world.webhook({})
    const client = new pg.Client(world.url)
    await client.connect()
    try {
      // a table known to be empty, of which no index is worth a look
      await client.query('vacuum analyze millrace.deliveries')
      await client.query('vacuum analyze millrace.webhooks')
      await client.query(lease, [token])
      await client.query(flush, [id, token, 1])
      await world.sql(
        `insert into millrace.deliveries (webhook_id, "offset", unit, state, attempts)
          select $1, i, 'u' || i, 'dead', 1 from generate_series(10, 20000) i`,
        [id],
      )
      const touched = await rowsTouched(client, ['webhooks', 'deliveries', 'delivery_receipts'], async () => {
        const { rows } = await client.query<{ o_news: string }>(flush, [id, token, 2])
        expect(JSON.parse(rows[0]!.o_news)).toMatchObject([{ webhookId: id, state: 'active' }])
      })
      expect(touched.scans).toBe(0)
      expect(touched.rows).toBeLessThan(50)
    } finally {
      await client.end()
    }
  })

  it('writes many failures in linear time, with the plan that its session made for empty tables (W4)', async () => {
    const { id } = await world.webhook({})
    const write = `select cardinality(d.o_keys) as dead from (
        select array_agg('wh_' || i) as ids, json_agg(json_build_object('id', 'wh_' || i, 'offset', 1, 'attempts', 1, 'delay', 5000,
          'state', case when i % 2 = 0 then 'dead' else 'retrying' end)) as rows
        from generate_series(1, $1::integer) i) f, millrace.write_troubled_deliveries(f.ids, f.rows, null, null, null) d`
    const client = new pg.Client(world.url)
    await client.connect()
    try {
      await client.query('vacuum analyze millrace.webhooks, millrace.deliveries, millrace.streams')
      await client.query(write, [0])
      await world.sql(
        `insert into millrace.webhooks select copy.* from millrace.webhooks w, generate_series(1, 2000) i,
          jsonb_populate_record(w, jsonb_build_object('id', 'wh_' || i, 'tenant', 't' || i)) copy where w.id = $1`,
        [id],
      )
      let plans = ''
      client.on('notice', ({ message }) => (plans += message))
      await client.query(`load 'auto_explain'; set auto_explain.log_min_duration = 0; set auto_explain.log_level = notice;
        set auto_explain.log_analyze = on; set auto_explain.log_nested_statements = on`)
      const touched = await rowsTouched(client, ['webhooks', 'deliveries', 'streams', 'events'], async () => {
        expect((await client.query(write, [100])).rows).toEqual([{ dead: 50 }])
      })
      expect(touched.scans).toBe(0)
      expect(touched.rows).toBeLessThan(500)
      expect(plans).toContain('Insert on deliveries')
      expect(plans).not.toMatch(/Rows Removed by Join Filter: \d{4}/)
    } finally {
      await client.end()
    }
  })

  it("looks no healthy webhook up more often because of another's failure (W4)", async () => {
    const { id } = await world.webhook({})
    await world.sql(
      `insert into millrace.webhooks select copy.* from millrace.webhooks w, generate_series(1, 200) i,
        jsonb_populate_record(w, jsonb_build_object('id', 'wh_' || i, 'tenant', 't' || i)) copy where w.id = $1`,
      [id],
    )
    const renewAll = `select f.o_lost from (
        select array_agg(id) as ids, array_agg(lease_token) as tokens, array_agg(0::bigint) as zeros, array_agg(false) as noes, array_agg(true) as ayes
        from millrace.webhooks) w, millrace.write_outcomes(w.ids, w.tokens, w.zeros, w.noes, w.ayes, w.ayes, w.zeros, null, null, null, $1, null, null, null, null, 30000, null) f`
    const failure = JSON.stringify([{ id, offset: 1, state: 'retrying', attempts: 1, delay: 5000 }])
    const client = new pg.Client(world.url)
    await client.connect()
    try {
      await client.query(lease, [token])
      const rowsOf = async (failures: string | null) => {
        const touched = await rowsTouched(client, ['webhooks'], async () => {
          expect((await client.query(renewAll, [failures])).rows).toEqual([{ o_lost: '[]' }])
        })
        return touched.rows
      }
      expect((await rowsOf(failure)) - (await rowsOf(null))).toBeLessThan(20)
    } finally {
      await client.end()
    }
  })

  it('finds the receipts of a repeated flush by index, though its session planned that while there were none', async () => {
    const { id } = await world.webhook({})
    const takeBack = `select millrace.take_back_receipts(array[$1::text], '{1}', jsonb_build_object($1::text, array['isRepeat']),
      array['[[3000,200,1,9]]'], null, '{}')`
    const client = new pg.Client(world.url)
    await client.connect()
    try {
      await client.query('vacuum analyze millrace.delivery_receipts')
      await client.query(takeBack, [id])
      await world.sql(
        `select millrace.write_receipts(array[$1::text], '{1}', '{1}', array[format('[[%s,200,1,0]]', n)], null, '{}', null)
          from generate_series(1, 3000) n`,
        [id],
      )
      const touched = await rowsTouched(client, ['delivery_receipts'], async () => {
        await client.query(takeBack, [id])
      })
      expect(touched.scans).toBe(0)
      expect(touched.rows).toBeLessThan(10)
      await client.query(takeBack, [id])
      expect(await world.sql('select max(bin) from millrace.delivery_receipts')).toEqual([{ max: '2999' }])
    } finally {
      await client.end()
    }
  })
})
