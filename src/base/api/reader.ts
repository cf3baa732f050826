import { boolean, integer, oneOf, orNull, text, type Fields } from './json-schema.ts'

/** Counting unread events stops here: beyond that, the exact number doesn't matter. */
export const maxLag = 10_000

/** How far a webhook, a consumer or a job on events is behind its stream. */
export interface ReaderProgress {
  /**
   * The stored events of the reader's tenant and types that it hasn't handled yet (U1). For a webhook, this includes retries,
   * and events that its `filter` will later drop, but no dead letters. Counts up to 10,000, or less in long lists.
   */
  unread: number
  /** The age of the oldest unread event, or 0 if there is none. */
  lagMs: number
  /** How many events retention or a trim has ever deleted while they were unread (U3). */
  missed: number
}

/** The schema for each field of {@link ReaderProgress}. */
export const progressFields = {
  unread: integer,
  lagMs: integer,
  missed: integer,
} satisfies Fields<ReaderProgress>

/** Why a consumer that Millrace runs doesn't get on (C3). */
export interface ConsumerFailure {
  /** The event that fails. Null: none is at fault, as when `reset` fails, the disk is full or a batch hangs. */
  offset: number | null
  error: string
  /** ISO 8601. */
  since: string
  /** It has failed `maxAttempts` times, and the alert was published. */
  isBlocked: boolean
}

/** The state of a consumer that Millrace runs. */
export interface ManagedConsumer {
  failure: ConsumerFailure | null
  /** How much of a rebuild is done, from 0 to 1, judged by the offsets. Null: there is none under way. */
  rebuilt: number | null
  /** When it tries again after its failure, ISO 8601. Null: it doesn't fail, or an attempt is running. */
  nextAttemptAt: string | null
  /** Events were deleted that it would have read, so its tables lack them (C6). */
  isIncomplete: boolean
  /** It can be rebuilt, so its stream should have no retention. */
  hasReset: boolean
  /** How many stored events of its types a rebuild would apply. Null: it has no `reset`, or the stream has 10,000 events or more. */
  rebuildEvents: number | null
}

/** A reader in the state of its stream. */
interface ListedReader extends ReaderProgress {
  /** Why it does no work; `suspended` is about a webhook's tenant. Absent: nothing has stopped it. */
  stopped?: 'paused' | 'disabled' | 'suspended'
}

/** A consumer or a webhook in the state of its stream. */
export interface ConsumerInfo extends ListedReader {
  /** The consumer's name, or the webhook's id. */
  name: string
  kind: 'consumer' | 'webhook'
  offset: number
  /** It has received events that were lost in a failover or a restore. It continues with the next new event. */
  ahead: boolean
  /** The same as `unread`. */
  lag: number
  /** ISO 8601. */
  updatedAt: string
  /** Null, unless an app declares it with `app.consumer`. */
  managed: ManagedConsumer | null
}

/** The readers of a stream. */
export interface StreamReaders {
  /** The first 100 consumers and the first 100 webhooks, by name. */
  consumers: ConsumerInfo[]
  /** The first 100 jobs that its events start or cancel. For a job, an event is read once its run exists. */
  jobs: (ListedReader & { name: string })[]
  /** Also about readers that aren't among those. */
  readerProblems: ReaderProblem[]
}

/** A reader that needs attention. Lists have at most 10 with each problem. */
export interface ReaderProblem {
  stream: string
  kind: 'webhook' | 'consumer' | 'job'
  /** For a webhook, its id. */
  name: string
  /** The customer whose webhook it is; otherwise null. */
  tenant: string | null
  /** An app declares it with `app.consumer`, so it can't be deleted. */
  isManaged: boolean
  /**
   * - `holds`: events are kept for it past the stream's retention.
   * - `incomplete`: within the last week, a consumer of an app began, was rebuilt or was moved back after events had been deleted.
   * - `missed`: within the last week, events were deleted before it had read them.
   * - `stalled`: it has left events unread for two days, or for half of the retention if that is less. Or Millrace runs
   *   it, and it fails.
   * - `waits`: a stopped webhook has unread events, for which retention won't wait.
   */
  problem: 'holds' | 'incomplete' | 'missed' | 'stalled' | 'waits'
  /** What has happened, for people to read. It continues a sentence that begins with the reader. */
  summary: string
  /** What to do, for people to read. */
  advice: string
}

/** The schema for each field of {@link ReaderProblem}. */
export const readerProblemFields = {
  stream: text,
  kind: oneOf('webhook', 'consumer', 'job'),
  name: text,
  tenant: orNull(text),
  isManaged: boolean,
  problem: oneOf('holds', 'incomplete', 'missed', 'stalled', 'waits'),
  summary: text,
  advice: text,
} satisfies Fields<ReaderProblem>

/** What a consumer's page has besides its events. */
export interface ConsumerPlace {
  /** The saved offset, after which the page begins. */
  after: number
  /** How many events after it were deleted before the consumer had read them. It is 0 again once you save an offset past them. */
  missed: number
}
