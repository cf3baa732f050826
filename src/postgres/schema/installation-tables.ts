import { isNotNull, sql } from 'drizzle-orm'
import { bigint, boolean, check, index, integer, text, uuid } from 'drizzle-orm/pg-core'
import type { PgSchema } from 'drizzle-orm/pg-core'
import { timestamptz, writtenAt } from './column-types.ts'

/** The database's identity, the migrations applied to it, and the API keys. */
export function installationTables(schema: PgSchema) {
  /**
   * Has one row. A branch or a restored backup has the same one, until `adopt` gives it an identity of its own.
   */
  const installation = schema.table(
    'installation',
    {
      singleton: integer('singleton').primaryKey().default(1),
      id: uuid('id')
        .notNull()
        .default(sql`gen_random_uuid()`),
      environment: text('environment'),
      /**
       * The result of the function `database_identity` when the row was created or adopted; null: not checked yet.
       */
      databaseIdentity: text('database_identity'),
      /**
       * The result of `server_history` when offsets were last found to be continuous; null: not checked yet.
       */
      serverHistory: text('server_history'),
      /**
       * The last gap that `continue_offsets` made. A reader whose position is in the gap has seen events that are
       * lost here.
       */
      gapAfter: bigint('gap_after', { mode: 'number' }),
      gapThrough: bigint('gap_through', { mode: 'number' }),
      /** The last offset when the database was upgraded from format 1; 0: it wasn't. See `messageIds`. */
      format1Through: bigint('format_1_through', { mode: 'number' }).notNull().default(0),
      createdAt: writtenAt('created_at'),
    },
    (t) => [check('installation_one_row', sql`${t.singleton} = 1`)],
  )

  /**
   * The installations whose rows are here. A load without the schema can't replace the installation row, but it adds a row
   * here, which stops all work (W7). pg_dump goes by name, so this table is loaded first.
   */
  const ancestry = schema.table('ancestry', {
    installationId: uuid('installation_id').primaryKey(),
    /** Where the row was written. */
    databaseIdentity: text('database_identity').notNull(),
    /** This table's OID at that time. A restored dump has another, also on a server that looks like the original's. */
    tableOid: bigint('table_oid', { mode: 'number' })
      .notNull()
      .default(sql.raw(`'"${schema.schemaName}"."ancestry"'::regclass::oid::bigint`)),
    /** The installation was created in a database that showed signs of an earlier one. */
    followsLoss: boolean('follows_loss').notNull().default(false),
  })

  /** How far each sequence has come, at least: see `mark_sequences.sql`. */
  const sequenceMarks = schema.table('sequence_marks', {
    name: text('name').primaryKey(),
    reached: bigint('reached', { mode: 'number' }).notNull(),
  })

  /** Holds a hash, and gives out no numbers: see `continue_sequences.sql`. */
  const continuedHistory = schema.sequence('continued_history', { startWith: 1, minValue: 1, cache: 1 })

  /** The migrations that were applied. */
  const migrations = schema.table('migrations', {
    name: text('name').primaryKey(),
    hash: text('hash').notNull(),
    /** A process that knows the migration of this name can run, even if it doesn't know this one. */
    compatibleWith: text('compatible_with').notNull(),
    appliedAt: writtenAt('applied_at'),
  })

  /** Rows without scopes are no keys: tenants' tokens and the console's sessions last as long as theirs exists. */
  const apiKeys = schema.table(
    'api_keys',
    {
      id: text('id').primaryKey(),
      name: text('name').notNull(),
      /** SHA-256 of the key, in hex. The key itself is shown once and never stored. */
      hash: text('hash').notNull().unique(),
      scopes: text('scopes').array().notNull(),
      /** The key only reaches streams whose names begin with this. It doesn't count if the key has `streams`. */
      streamPrefix: text('stream_prefix'),
      /** The key only reaches what belongs to this tenant; null: everything. */
      tenant: text('tenant'),
      /** The streams that a tenant's key reaches. With neither these nor a prefix, it reaches none. */
      streams: text('streams').array(),
      /** How often the key was changed. Null: an earlier release created it, in which `read` included `work`. */
      revision: integer('revision'),
      createdAt: writtenAt('created_at'),
    },
    (t) => [index('api_keys_tenant').on(t.tenant, t.id).where(isNotNull(t.tenant))],
  )

  /** The times of the wakes that apps without a process have scheduled in their platform's queue. */
  const timers = schema.table('timers', { at: timestamptz('at').primaryKey() })

  return { installation, ancestry, sequenceMarks, continuedHistory, migrations, apiKeys, timers }
}
