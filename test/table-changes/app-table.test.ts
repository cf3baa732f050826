import { bigint, jsonb, numeric, pgTable, point, text, timestamp } from 'drizzle-orm/pg-core'
import { describe, expect, it } from 'vitest'
import { appWith } from '../app/support/apps.ts'
import { useSql } from './support.ts'

const world = useSql()
const orders = pgTable('orders', {
  id: bigint({ mode: 'number' }).primaryKey(),
  lineIds: bigint({ mode: 'number' }).array(),
  price: numeric('total'),
  paidAt: timestamp(),
  place: point(),
  tags: jsonb(),
  note: text(),
})

describe('app.table', () => {
  it("gives events Drizzle's names and types, and says which values they lack", async () => {
    await world.run(`create table orders (id bigint primary key, line_ids bigint[], total numeric, paid_at timestamp, place point, tags jsonb, note text);
      select millrace.watch_table('orders', '{id,line_ids,total,paid_at,place,tags}');
      insert into orders values (1, '{2}', 1.50, '2026-01-01', '(1,2)', '["1"]'); update orders set total = 2`)
    const declare = (columns) => appWith({ DATABASE_URL: world.url }).table(orders, { columns })
    const { events } = await declare(['id', 'lineIds', 'price', 'paidAt', 'place', 'tags']).read()
    const row = {
      id: 1,
      lineIds: [2],
      price: '1.50',
      paidAt: '2026-01-01T00:00:00Z',
      place: [1, 2],
      tags: ['1'],
    }
    expect(events.map(({ data }) => data)).toEqual([
      { new: row },
      { new: { ...row, price: '2' }, old: { price: '1.50' } },
    ])
    expect((await declare(['id', 'note']).read()).events[0]!.data).toEqual({
      new: { id: 1 },
      missing: ['note'],
    })
  })

  it('refuses what is no table, column or event of it', () => {
    const app = appWith({})
    expect(() => app.table('orders', { columns: ['id'] })).toThrow('must be a Drizzle table')
    expect(() => app.table(orders, { columns: ['total'] })).toThrow('only has: id, lineIds, price')
    expect(() => app.table(orders, { columns: ['id'] }).on('orders.changed')).toThrow('orders.updated')
  })
})
