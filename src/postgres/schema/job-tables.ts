import { isNotNull, sql } from 'drizzle-orm'
import { bigint, boolean, index, integer, jsonb, primaryKey, text, unique } from 'drizzle-orm/pg-core'
import type { PgSchema } from 'drizzle-orm/pg-core'
import { timestamptz, writtenAt } from './column-types.ts'

/** What apps have declared: see `declare_app.sql`. */
export function jobTables(schema: PgSchema) {
  /** One row for each set of declarations. Deploys that don't change them share it. */
  const deployments = schema.table(
    'deployments',
    {
      id: integer('id').primaryKey().generatedAlwaysAsIdentity(),
      /** '': the app has no name. */
      app: text('app').notNull(),
      hash: text('hash').notNull(),
      /** The platform's ids of the latest deploys with these declarations, the newest first; '': it has none. */
      versions: text('versions').array().notNull(),
      declarations: jsonb('declarations').notNull(),
      /** `displaced`: replaced by what may be another app, so it is `current` again as soon as it is seen. */
      state: text('state', { enum: ['current', 'replaced', 'displaced'] }).notNull(),
      /** Where a forwarder wakes the app; null: nowhere. */
      url: text('url'),
      /** It has run since then although it is replaced, and its successor wasn't seen. */
      aloneSince: timestamptz('alone_since'),
      appliedAt: writtenAt('applied_at'),
    },
    (t) => [
      unique('deployments_hash').on(t.hash),
      index('deployments_current')
        .on(t.app)
        .where(sql`${t.state} = 'current'`),
      index('deployments_alone').on(t.app).where(isNotNull(t.aloneSince)),
    ],
  )

  /** The formats that apps have declared for webhooks. A row stays when its format is removed. */
  const webhookFormats = schema.table(
    'webhook_formats',
    {
      streamId: integer('stream_id').notNull(),
      name: text('name').notNull(),
      /** The service whose messages it makes; null: it is a plain function. */
      chat: text('chat', { enum: ['slack', 'discord'] }),
      /** The event types that its code knows: those with a text, or else those of its stream. Null: an earlier release stored it. */
      types: text('types').array(),
      /** If no current deployment declares it, the last one that did. */
      deploymentId: integer('deployment_id').notNull(),
      /** Until when retention waits for its webhooks: infinity while no current deployment declares it, and a day longer. */
      keptUntil: timestamptz('kept_until'),
      /** When a process without its code last woke the app: see `apps_to_wake.sql`. */
      wokenAt: timestamptz('woken_at'),
    },
    (t) => [primaryKey({ columns: [t.streamId, t.name] })],
  )

  /** The queues that are jobs. */
  const jobs = schema.table('jobs', {
    queueId: integer('queue_id').primaryKey(),
    /** The last one that declared it. */
    deploymentId: integer('deployment_id').notNull(),
    /** A `StoredJob`. */
    declaration: jsonb('declaration').notNull(),
    /** Since when nobody declares the job; null: a current deployment does. */
    retiredAt: timestamptz('retired_at'),
    /** When its cron would have fired next, had the job not been retired. */
    cronAt: timestamptz('cron_at'),
    /** Until when short drains start its runs in spite of `atMostOnce`: see `src/runtime/drains/once-backlogs.ts`. */
    needsHelpUntil: timestamptz('needs_help_until'),
  })

  /** The events that start jobs, or cancel their runs. */
  const jobTriggers = schema.table(
    'job_triggers',
    {
      streamId: integer('stream_id').notNull(),
      queueId: integer('queue_id').notNull(),
      /** Exact types and LIKE patterns; both null: all types. */
      types: text('types').array(),
      typePatterns: text('type_patterns').array(),
      /** Every matching event up to this offset has its message. */
      offset: bigint('offset', { mode: 'number' }).notNull(),
      /** Events after `offset` that have their messages too: see `events_ahead.sql`. */
      routedAhead: bigint('routed_ahead', { mode: 'number' }).array(),
      /** How far a backlog was searched for those. */
      seenThrough: bigint('seen_through', { mode: 'number' }),
      /** Runs may share the data of events after this offset; null: of none yet. See `keep_event_data.sql`. */
      sharesAfter: bigint('shares_after', { mode: 'number' }),
      /** Its events cancel runs instead of starting them. */
      cancels: boolean('cancels').notNull().default(false),
      /** That of its job's declaration, which only an app can route; null: every process can. */
      routing: text('routing'),
      /** Since when nobody declares it; null: it is active. */
      retiredAt: timestamptz('retired_at'),
      /** By offset, the events after `offset` that a call has looked at: see `start_early.sql`. */
      earlyRuns: jsonb('early_runs'),
      /** By offset, the ids for the runs of events after `offset`: see `reserve_run_ids.sql`. */
      reservedIds: jsonb('reserved_ids'),
      /** The consumer that its events wake: see `route_to_consumer.sql`. Null: they start or cancel runs. */
      consumer: text('consumer'),
      /** The last rebuild that was asked for, and the stream's last event at that time: see `rebuild_consumer.sql`. */
      rebuild: bigint('rebuild', { mode: 'number' }),
      rebuildThrough: bigint('rebuild_through', { mode: 'number' }),
      /** Why the consumer doesn't get on: see `note_batch.sql`. */
      failure: jsonb('failure'),
      /** What the consumer's attempts pass on to each other: see `remember_for_consumer.sql`. */
      memory: jsonb('memory'),
    },
    (t) => [
      primaryKey({ columns: [t.streamId, t.queueId, t.cancels] }),
      index('job_triggers_routing')
        .on(t.queueId)
        .where(sql`${t.routing} is not null and ${t.retiredAt} is null`),
    ],
  )

  /** The latest cancelling event of a key, until all earlier events have their runs: see `cancel_for_events.sql`. */
  const cancellations = schema.table(
    'cancellations',
    {
      offset: bigint('offset', { mode: 'number' }).notNull(),
      queueId: integer('queue_id').notNull(),
      /** '': none. */
      tenant: text('tenant').notNull(),
      key: text('key').notNull(),
      type: text('type').notNull(),
    },
    (t) => [
      primaryKey({ columns: [t.tenant, t.key, t.queueId] }),
      index('cancellations_offset').on(t.queueId, t.offset),
    ],
  )

  /**
   * Like `timers`, but for each deployment, because the wakes of one may never reach another. Other wakes that are on their
   * way have a row too, until `at`: see declare_app.sql and src/work/jobs/probes.ts.
   */
  const deploymentTimers = schema.table(
    'deployment_timers',
    {
      /** The hash and the version of the deployment. */
      owner: text('owner').notNull(),
      at: timestamptz('at').notNull(),
    },
    (t) => [primaryKey({ columns: [t.owner, t.at] })],
  )

  return { deployments, webhookFormats, jobs, jobTriggers, cancellations, deploymentTimers }
}
