// `millrace/schema`. Apps export it from their own schema, so everything here must be invisible to their drizzle-kit: a schema
// object or a table would end up in their migrations.
import { bigint, customType, integer, pgSchema, text, timestamp, type pgView } from 'drizzle-orm/pg-core'
import { runStates, type RunState } from '../../base/api/run.ts'

// Drizzle's own types differ between its versions. These name only its functions, so they follow the version that an app has.
type Nullable<Data> = ReturnType<ReturnType<typeof customType<{ data: Data }>>>
type NotNull<Data> = ReturnType<Nullable<Data>['notNull']>
type JobRunsView = ReturnType<ReturnType<typeof pgView<'job_runs', Columns>>['existing']>

type Columns = {
  /** What `job.send` returns. Store it in a `bigint({ mode: 'number' })`. */
  id: NotNull<number>
  job: NotNull<string>
  /** The same as in `job.get`. */
  state: NotNull<RunState>
  key: Nullable<string>
  tenant: Nullable<string>
  dedupeKey: Nullable<string>
  /** As it is stored: the schema's output if the app has written it, and as given if it came over HTTP or SQL. */
  data: NotNull<unknown>
  progress: Nullable<unknown>
  result: Nullable<unknown>
  /** Why it has failed or was cancelled, or why the last attempt failed. */
  error: Nullable<string>
  /** The handler's attempts: those that have ended, and the one that is running. Steps count their own. */
  attempt: NotNull<number>
  createdAt: NotNull<Date>
  /** Null until the run saves a step or progress, or succeeds. */
  startedAt: Nullable<Date>
  endedAt: Nullable<Date>
  /** When it can start or continue. Null if it is running, has ended, waits for its key, or waits without a timeout. */
  dueAt: Nullable<Date>
}

/** Drivers parse JSON. Drizzle's own `json` would parse a string a second time, and turn the result "42" into a number. */
const json = customType<{ data: unknown }>({ dataType: () => 'json' })

/**
 * The view `millrace.job_runs`: one row for each run that is kept. It is read-only, and drizzle-kit leaves it alone.
 * Join it by `id`, or by `job` and `key` or `dedupeKey`.
 */
export const jobRuns: JobRunsView = pgSchema('millrace')
  .view('job_runs', {
    id: bigint('id', { mode: 'number' }).notNull(),
    job: text('job').notNull(),
    state: text('state', { enum: runStates }).notNull(),
    key: text('key'),
    tenant: text('tenant'),
    dedupeKey: text('dedupe_key'),
    data: json('data').notNull(),
    progress: json('progress'),
    result: json('result'),
    error: text('error'),
    attempt: integer('attempt').notNull(),
    createdAt: timestamp('created_at', { withTimezone: true }).notNull(),
    startedAt: timestamp('started_at', { withTimezone: true }),
    endedAt: timestamp('ended_at', { withTimezone: true }),
    dueAt: timestamp('due_at', { withTimezone: true }),
  } satisfies Record<keyof Columns, unknown>)
  .existing() as unknown as JobRunsView
