import { boolean, list, object, oneOf, orNull, text, time, type Schema } from './json-schema.ts'

/** A process that works on the database, or all drains of one set of declarations. Times are ISO 8601, UTC. */
export interface ListedWorker {
  /** The `worker` of its attempts. It begins with the kind. */
  name: string
  /** `forwarder`: `millrace forward`, `serve` or `dev`. `app`: `app.start()`. */
  kind: 'forwarder' | 'app' | 'drain'
  /**
   * `listening`: it is connected now. `polling`: it has no LISTEN connection, and was seen within its longest poll. `sleeping`:
   * it may have closed its connections, and isn't overdue. Null for drains.
   */
  state: 'listening' | 'polling' | 'sleeping' | null
  /** Null for drains. */
  host: string | null
  /** Of Millrace. */
  version: string
  /** The name of its app; null: it has none. */
  app: string | null
  /** The platform's id of the deploy, or `MILLRACE_DEPLOYMENT`; null: it has none. */
  deployment: string | null
  /** Those that it runs. */
  jobs: string[]
  /** Null for drains. */
  startedAt: string | null
  /** Now, if it is listening. For drains: when the last one began. */
  lastSeenAt: string
}

export const listedWorker: Schema<ListedWorker> = object({
  name: text,
  kind: oneOf('forwarder', 'app', 'drain'),
  state: orNull(oneOf('listening', 'polling', 'sleeping')),
  host: orNull(text),
  version: text,
  app: orNull(text),
  deployment: orNull(text),
  jobs: list(text),
  startedAt: orNull(time),
  lastSeenAt: time,
})

/** A job that no process runs. Paused jobs and those of serverless apps don't count. */
export interface UnattendedJob {
  name: string
  /** Whether work waits for it now. If not, its workers may just be scaled to zero. */
  isDue: boolean
}

export const unattendedJob: Schema<UnattendedJob> = object({ name: text, isDue: boolean })
