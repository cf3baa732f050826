import { isNotNull } from 'drizzle-orm'
import { bigint, boolean, index, integer, primaryKey, text, uniqueIndex } from 'drizzle-orm/pg-core'
import type { PgSchema } from 'drizzle-orm/pg-core'
import { verbatimJson } from './column-types.ts'

/**
 * The steps of `callMany`, and their inputs. Locks are taken in this order: the message of a child, the row of its fan-out,
 * and only to end the step, the message of the parent.
 */
export function fanOutTables(schema: PgSchema) {
  /** No index has a column that changes, because every statement that ends children updates the row. */
  const fanOuts = schema.table(
    'fan_outs',
    {
      id: bigint('id', { mode: 'number' }).primaryKey().generatedAlwaysAsIdentity(),
      runId: bigint('run_id', { mode: 'number' }).notNull(),
      /** The size of the children's outcomes, and of the results that the run had before. */
      bytes: bigint('bytes', { mode: 'number' }).notNull(),
      concurrency: integer('concurrency').notNull(),
      total: integer('total').notNull(),
      /** Children start in the order of the inputs, so this is also the index of the next. */
      started: integer('started').notNull().default(0),
      succeeded: integer('succeeded').notNull().default(0),
      failed: integer('failed').notNull().default(0),
      cancelled: integer('cancelled').notNull().default(0),
      allSettled: boolean('all_settled').notNull(),
      /** False: no more children start. Those that end are still recorded. */
      isOpen: boolean('is_open').notNull().default(true),
      /** Of the step. */
      name: text('name').notNull(),
      job: text('job').notNull(),
      /** What the children's messages have in common, as a `ReadyMessage`. */
      message: verbatimJson('message').notNull(),
    },
    (t) => [uniqueIndex('fan_outs_step').on(t.runId, t.name)],
  )

  /** One row for each input. Whoever writes it holds the lock of its fan-out. */
  const fanOutChildren = schema.table(
    'fan_out_children',
    {
      fanOutId: bigint('fan_out_id', { mode: 'number' }).notNull(),
      childId: bigint('child_id', { mode: 'number' }),
      /** From 0. */
      index: integer('index').notNull(),
      /** `running`: it was sent, and hasn't ended. Null: it wasn't sent yet. */
      state: text('state', { enum: ['running', 'succeeded', 'failed', 'cancelled'] }),
      key: text('key'),
      /** The header that marks data which the job's schema has accepted. */
      checked: text('checked'),
      /** JSON. Kept until the child succeeds, because a retry may have to send it again. */
      data: text('data'),
      /** A copy, which outlives the child. Null: undefined. For one that has failed, what was thrown. */
      result: verbatimJson('result'),
      error: text('error'),
    },
    (t) => [
      primaryKey({ columns: [t.fanOutId, t.index] }),
      index('fan_out_children_child').on(t.childId).where(isNotNull(t.childId)),
      index('fan_out_children_state').on(t.state, t.fanOutId, t.index).where(isNotNull(t.state)),
    ],
  )

  return { fanOuts, fanOutChildren }
}
