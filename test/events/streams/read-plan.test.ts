import type pg from 'pg'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { openMigratedSession } from '../../support/migrated.ts'
import { rowsTouched } from '../../support/rows-touched.ts'

const read = 'select * from millrace.read_events($1, $2, 100, null, null, 1000000, 1000)'
const search = `select millrace.offset_at(id, now()) from millrace.streams where name = $1`
const trim = 'select millrace.trim_stream($1, 500, 100) as n'

describe('a stream', () => {
  let client: pg.Client
  let close: () => Promise<void>
  beforeAll(async () => {
    ;({ client, close } = await openMigratedSession())
    await client.query(
      `select from millrace.append('orders', array_fill('t'::text, '{20000}'), array_fill(null::text, '{20000}'),
        array_fill('1'::text, '{20000}'), array_fill(null::text, '{20000}'), null, null)`,
    )
    await client.query('vacuum analyze millrace.events')
    // to this planner looking into an index is worse than reading all of the table and sorting it
    await client.query('set random_page_cost = 100000')
  })
  afterAll(() => close())

  it('is read without a look at events beyond the page, whatever the planner makes of the rest', async () => {
    const page = await rowsTouched(client, ['events'], async () => {
      expect((await client.query(read, ['orders', 50])).rows).toHaveLength(101)
    })
    // once to size them up, once to read them
    expect(page).toEqual({ rows: 200, scans: 0 })
  })

  it('is read for one tenant without a look at the events of others', async () => {
    await client.query(
      `select from millrace.append('orders', array_fill('t'::text, '{20}'), array_fill(null::text, '{20}'),
        array_fill('1'::text, '{20}'), array_fill(null::text, '{20}'), null, null, array_fill('acme'::text, '{20}'))`,
    )
    const page = await rowsTouched(client, ['events'], async () => {
      const query = `select * from millrace.read_tenant_events('orders', 0, 100, null, null, 1000000, 1000, 'acme')`
      expect((await client.query(query)).rows).toHaveLength(21)
    })
    // once to see how far they go, once to read them, the last of them, and the last event of the stream
    expect(page).toEqual({ rows: 42, scans: 0 })
  })

  it('is searched for a time in a few steps', async () => {
    const found = await rowsTouched(client, ['events'], async () => {
      await client.query(search, ['orders'])
    })
    expect(found.scans).toBe(0)
    expect(found.rows).toBeLessThan(30)
  })

  it('is trimmed without a look at what stays (S4)', async () => {
    const trimmed = await rowsTouched(client, ['events'], async () => {
      const { rows } = await client.query<{ n: string }>(trim, ['orders'])
      expect(rows).toEqual([{ n: '100' }])
    })
    // once to lock them, once to delete them, and the one at which the stream now starts
    expect(trimmed).toEqual({ rows: 201, scans: 0 })
  })
})
