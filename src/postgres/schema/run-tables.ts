import { isNotNull, sql } from 'drizzle-orm'
import { bigint, boolean, index, integer, primaryKey, text, uniqueIndex, uuid } from 'drizzle-orm/pg-core'
import type { PgSchema } from 'drizzle-orm/pg-core'
import { timestamptz, verbatimJson } from './column-types.ts'

/** The runs of jobs, and their steps. There are no foreign keys, because both outlive the message. */
export function runTables(schema: PgSchema) {
  /**
   * A run is a message. This has what the message can't hold, and what is left when it is gone. A run gets its row when
   * it needs one: with a tenant, a dedupe key, a step or progress, and otherwise when it ends.
   */
  const runs = schema.table(
    'runs',
    {
      /** The id of its message. */
      id: bigint('id', { mode: 'number' }).primaryKey(),
      startedAt: timestamptz('started_at'),
      endedAt: timestamptz('ended_at'),
      /** This run is the failure hook of that one. */
      hookOf: bigint('hook_of', { mode: 'number' }),
      queueId: integer('queue_id').notNull(),
      /** How it ended; null: it hasn't, and its message tells the state. A failed run also has a dead letter. */
      state: text('state', { enum: ['succeeded', 'failed', 'cancelled'] }),
      /** Its message was delayed for a step, and hasn't been processed since. */
      parked: boolean('parked'),
      tenant: text('tenant'),
      dedupeKey: text('dedupe_key'),
      progress: verbatimJson('progress'),
      result: verbatimJson('result'),
      error: text('error'),
      /** The steps that have caused its failure, as its worker has decided; null: none has. */
      causeSteps: text('cause_steps').array(),
      // the rest is copied from the message when the run ends
      sentAt: timestamptz('sent_at'),
      attempts: integer('attempts'),
      type: text('type'),
      key: text('key'),
      data: verbatimJson('data'),
      /** Null if it has failed: its last failed attempt tells. */
      worker: text('worker'),
    },
    (t) => [
      index('runs_ended').on(t.queueId, t.state, t.endedAt, t.id).where(isNotNull(t.endedAt)),
      index('runs_key').on(t.queueId, t.key, t.id).where(isNotNull(t.key)),
      index('runs_dedupe_key').on(t.queueId, t.dedupeKey, t.id).where(isNotNull(t.dedupeKey)),
      index('runs_tenant').on(t.tenant, t.id).where(isNotNull(t.tenant)),
      index('runs_unfinished')
        .on(t.tenant, t.queueId, t.id)
        .where(sql`${t.tenant} is not null and ${t.state} is null`),
    ],
  )

  /**
   * The event that has started a run. If the run's `data` is a stand-in for the event's, read it with `data_of`. For erasures, a
   * failure hook has a row too, and so does a run that has outlived its link to the event: see `pass_on_events.sql`.
   */
  const runEvents = schema.table(
    'run_events',
    {
      runId: bigint('run_id', { mode: 'number' }).primaryKey(),
      offset: bigint('offset', { mode: 'number' }).notNull(),
      streamId: integer('stream_id').notNull(),
      /** For a stand-in: a copy, once the event is deleted. Otherwise a placeholder. */
      data: verbatimJson('data'),
    },
    (t) => [index('run_events_event').on(t.streamId, t.offset)],
  )

  /** Whoever writes the steps of a run holds the lock of its message or dead letter. */
  const steps = schema.table(
    'steps',
    {
      runId: bigint('run_id', { mode: 'number' }).notNull(),
      startedAt: timestamptz('started_at').notNull(),
      endedAt: timestamptz('ended_at'),
      /** When its sleep, its timeout or the pause before its next attempt ends. */
      dueAt: timestamptz('due_at'),
      /** The run that a `call` has started. */
      childId: bigint('child_id', { mode: 'number' }),
      /** The order in which the steps of the run have ended, from 1; null: this one hasn't. */
      position: integer('position'),
      /** The highest position that the job's code had seen when it reached this step; null: a signal that came early. */
      seen: integer('seen'),
      /** How often its function has returned or thrown. */
      attempts: integer('attempts').notNull(),
      /** The size of `result`. */
      bytes: integer('bytes').notNull(),
      name: text('name').notNull(),
      /** Part of the key, so that a signal can't take the place of another kind of step. */
      kind: text('kind', {
        enum: ['run', 'transaction', 'batch', 'sleep', 'signal', 'call', 'callMany'],
      }).notNull(),
      /** `pending`: its function has to run, or run again. */
      state: text('state', { enum: ['pending', 'waiting', 'succeeded', 'failed', 'timedOut'] }).notNull(),
      /** Null: undefined. Unless the step has succeeded, it is what was thrown: see src/work/steps/saved-error.ts. */
      result: verbatimJson('result'),
      /** Its last error, which stays if a later attempt succeeds. */
      error: text('error'),
    },
    (t) => [
      primaryKey({ columns: [t.runId, t.name, t.kind] }),
      uniqueIndex('steps_ended').on(t.runId, t.position).where(isNotNull(t.position)),
      index('steps_open')
        .on(t.runId, t.dueAt)
        .where(sql`${t.position} is null`),
      index('steps_child').on(t.childId).where(isNotNull(t.childId)),
    ],
  )

  /** A run's output, logs and errors. Only `append_entries` writes them, with the lock of the run's message. */
  const runEntries = schema.table(
    'run_entries',
    {
      runId: bigint('run_id', { mode: 'number' }).notNull(),
      at: timestamptz('at').notNull(),
      /** The size of `data`, and of all that were stored before it of its kind. */
      bytes: bigint('bytes', { mode: 'number' }).notNull(),
      /** With `number`, it shows a statement that is sent again what is stored already. */
      lease: uuid('lease').notNull(),
      number: integer('number').notNull(),
      /** From 1 for each kind. Deleted entries leave gaps. */
      position: integer('position').notNull(),
      /** Of the step, or of the handler. */
      attempt: integer('attempt').notNull(),
      kind: text('kind', { enum: ['output', 'log', 'error'] }).notNull(),
      /** Each kind has its own. A `pack` stands for several entries of the output: see `pack_output.sql`. */
      type: text('type').notNull(),
      /** Null: the handler. */
      step: text('step'),
      data: verbatimJson('data').notNull(),
    },
    (t) => [primaryKey({ columns: [t.runId, t.kind, t.position] })],
  )

  /** Cancelled runs whose code may still be running. Each keeps its key's turn: see `note_stopping.sql`. */
  const stoppingRuns = schema.table(
    'stopping_runs',
    {
      /** The `key_lock` of its key, or of the queue. It is a hash, so no customer's name outlives its erasure here. */
      subject: bigint('subject', { mode: 'bigint' }).notNull(),
      runId: bigint('run_id', { mode: 'number' }).notNull(),
      lease: uuid('lease').notNull(),
      /** The end of its lease. */
      until: timestamptz('until').notNull(),
    },
    (t) => [primaryKey({ columns: [t.subject, t.runId, t.lease] }), index('stopping_runs_until').on(t.until)],
  )

  /**
   * Failed runs that have called others, and whether they may go on by themselves (R25): see `closed_by.sql`. One that has
   * no row has failed before this table existed, so nobody knows what has closed it.
   */
  const resumptions = schema.table(
    'resumptions',
    {
      runId: bigint('run_id', { mode: 'number' }).primaryKey(),
      /** The end of its `finishWithinMs`. */
      until: timestamptz('until'),
      queueId: integer('queue_id').notNull(),
      /** With the two keys, what a cancellation or a later run finds it by. Null for a hook, which none reaches. */
      tenant: text('tenant'),
      key: text('key'),
      dedupeKey: text('dedupe_key'),
      /** Null: it is open. */
      closedBy: text('closed_by', {
        enum: ['cancellation', 'dedupeKey', 'onFailure', 'atMostOnce', 'caller'],
      }),
    },
    (t) =>
      Object.entries({ tenant: t.tenant, key: t.key, dedupe_key: t.dedupeKey }).map(([name, column]) =>
        index(`resumptions_${name}`)
          .on(column, t.queueId)
          .where(sql`${column} is not null and ${t.closedBy} is null`),
      ),
  )

  return { runs, runEvents, steps, runEntries, stoppingRuns, resumptions }
}
