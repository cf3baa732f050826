import { bigint, integer, pgTable, primaryKey, text } from 'drizzle-orm/pg-core'

export const orders = pgTable(
  'orders',
  {
    id: text().notNull(),
    tenant: text().notNull(),
    total: integer().notNull(),
    status: text({ enum: ['open', 'paid'] })
      .notNull()
      .default('open'),
  },
  (table) => [primaryKey({ columns: [table.tenant, table.id] })],
)

export const sales = pgTable('sales', {
  tenant: text().primaryKey(),
  total: bigint({ mode: 'number' }).notNull(),
})
