import { integer, list, object, oneOf, orNull, text, time, anyObject, type Schema } from './json-schema.ts'

/** The level of a line that a job has logged. */
export type LogLevel = 'debug' | 'info' | 'warn' | 'error'

/** A line that a run has logged. Its text and fields are untrusted. */
export interface RunLogLine {
  /** ISO 8601, UTC. */
  at: string
  level: LogLevel
  message: string
  /** The object that was logged. An error is in `err`, as a {@link RunError}. */
  fields: Record<string, unknown> | null
  /** Null: outside of steps. */
  step: string | null
  /** Of the step, or else of the handler. */
  attempt: number
}

/** Lines of a run's log, oldest first. */
export interface RunLogPage {
  lines: RunLogLine[]
  /** Pass it as `after` to get the next page; null: there are no more lines now. */
  next: string | null
  /** Pass it as `after` to get the lines that are logged later. */
  cursor: string
  /** How many lines before these were dropped, because a run only keeps its last 1,000. */
  dropped: number
}

/** Which lines to read. */
export interface RunLogRange {
  /** The `next` or `cursor` of a page. Default: from the start. */
  after?: string | undefined
  /** 1 to 500, default 100. */
  limit?: number | undefined
}

/** Something that was thrown. */
export interface ThrownValue {
  name: string
  message: string
  stack: string | null
  /** Such as `code` and `status`. */
  fields: Record<string, unknown>
}

/**
 * An error as it is kept with a run.
 *
 * It loses fields such as `request`, `config`, `token` and `password`, and `Headers` lose `authorization`, cookies and
 * the like. A timeout has no stack.
 */
export interface RunError extends ThrownValue {
  /** Its causes, the members of an `AggregateError` and errors in its fields, the outermost first. */
  causes: ThrownValue[]
}

/** An attempt of a run's handler, or of one of its steps, that has failed. Times are ISO 8601, UTC. */
export interface FailedAttempt {
  /** Null: the handler. */
  step: string | null
  attempt: number
  /** `crashed`: its lease ran out, so nobody knows when it started. */
  ending: 'threw' | 'timedOut' | 'crashed'
  startedAt: string | null
  endedAt: string
  /**
   * The platform's id of the deployment that ran it, or `MILLRACE_DEPLOYMENT`; null: unknown.
   *
   * Without that variable, Millrace reads `VERCEL_DEPLOYMENT_ID`, `DENO_DEPLOYMENT_ID`, `RAILWAY_DEPLOYMENT_ID`,
   * `RENDER_GIT_COMMIT`, `FLY_IMAGE_REF`, `K_REVISION` or the binding `CF_VERSION_METADATA`.
   */
  deployment: string | null
  /** Who made it, as in `GET /v1/workers`; null: it isn't recorded. */
  worker: string | null
  error: RunError
}

const fields = anyObject as Schema<Record<string, unknown>>
const thrownValue = { name: text, message: text, stack: orNull(text), fields }

export const runLogPage: Schema<RunLogPage> = object({
  lines: list(
    object({
      at: time,
      level: oneOf('debug', 'info', 'warn', 'error'),
      message: text,
      fields: orNull(fields),
      step: orNull(text),
      attempt: integer,
    }),
  ),
  next: orNull(text),
  cursor: text,
  dropped: integer,
})

export const failedAttempt: Schema<FailedAttempt> = object({
  step: orNull(text),
  attempt: integer,
  ending: oneOf('threw', 'timedOut', 'crashed'),
  startedAt: orNull(time),
  endedAt: time,
  deployment: orNull(text),
  worker: orNull(text),
  error: object({ ...thrownValue, causes: list(object(thrownValue)) }),
})
