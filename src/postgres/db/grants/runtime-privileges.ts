import type { TableKey } from '../../schema/table-rules.ts'

/** A privilege on the rows of a table. */
export type TablePrivilege = 'SELECT' | 'INSERT' | 'UPDATE' | 'DELETE'

const all: TablePrivilege[] = ['SELECT', 'INSERT', 'UPDATE', 'DELETE']

/**
 * The privileges that Millrace needs on each table at runtime, and no more. If a table is missing here, this
 * doesn't compile. Locking rows (`for update`) requires UPDATE, even if no value changes.
 */
export const tablePrivileges: Record<TableKey, TablePrivilege[]> = {
  // only migrations and `adopt` change it
  installation: ['SELECT'],
  ancestry: ['SELECT'],
  // written by mark_sequences, which runs with its owner's privileges
  sequenceMarks: ['SELECT'],
  migrations: ['SELECT'],
  apiKeys: all,
  timers: ['SELECT', 'INSERT', 'DELETE'],
  backfills: all,
  truncations: ['SELECT', 'INSERT', 'DELETE'],
  // written by record_change, which runs with its owner's privileges
  queuedChanges: ['SELECT'],
  deploymentTimers: ['SELECT', 'INSERT', 'DELETE'],
  deployments: ['SELECT', 'INSERT', 'UPDATE'],
  webhookFormats: ['SELECT', 'INSERT', 'UPDATE'],
  jobs: ['SELECT', 'INSERT', 'UPDATE'],
  jobTriggers: all,
  jobAlerts: ['SELECT', 'INSERT', 'UPDATE'],
  unreportedFailures: all,
  runTotals: ['SELECT', 'INSERT', 'UPDATE'],
  uncountedEndings: all,
  cancellations: all,
  streams: ['SELECT', 'INSERT', 'UPDATE'],
  eventTypes: all,
  // written by the function append and deleted by trim_stream and expire_events, which run with their owner's privileges
  events: ['SELECT'],
  offsets: all,
  publishKeys: ['SELECT', 'UPDATE', 'DELETE'],
  receipts: all,
  horizonMarks: all,
  readerStates: all,
  // written by expire_events, which runs with its owner's privileges
  heldRanges: ['SELECT'],
  sources: all,
  sourceRejections: ['SELECT', 'INSERT', 'UPDATE'],
  webhooks: all,
  webhookLeases: all,
  webhookSecrets: all,
  webhookSpans: all,
  deliveries: all,
  savedDeliveries: all,
  attempts: all,
  successes: all,
  deliveryReceipts: all,
  formerUrls: all,
  sentRequests: all,
  skippedEvents: all,
  // deleted with their events, by functions that run with their owner's privileges
  webhookChanges: ['SELECT', 'INSERT'],
  deliveryCounts: all,
  // deleted by erase_tenant and sweep_erased, which run with their owner's privileges
  tenants: ['SELECT', 'INSERT', 'UPDATE'],
  erasedEvents: ['SELECT'],
  failedEvents: all,
  dedupeTenants: all,
  setAside: all,
  scans: ['SELECT', 'UPDATE'],
  queues: ['SELECT', 'INSERT', 'UPDATE'],
  paces: all,
  starts: all,
  jobLimits: ['SELECT', 'INSERT', 'DELETE'],
  limitWaits: all,
  missedReleases: ['SELECT', 'INSERT', 'DELETE'],
  queueFronts: ['SELECT', 'INSERT', 'DELETE'],
  queueTurns: ['SELECT', 'INSERT', 'DELETE'],
  messages: all,
  blockedPriorities: all,
  deadLetters: all,
  runs: all,
  runEvents: all,
  steps: all,
  runEntries: ['SELECT', 'INSERT', 'DELETE'],
  stoppingRuns: all,
  resumptions: all,
  dedupeKeys: all,
  fanOuts: all,
  fanOutChildren: all,
  topicBindings: ['SELECT', 'INSERT', 'DELETE'],
  locks: all,
  schedules: all,
  backlog: all,
  routedStreams: ['SELECT', 'INSERT', 'UPDATE'],
  drainSlots: ['SELECT', 'INSERT', 'UPDATE'],
  workers: all,
  // written by leave_wake and relay_tick, which run with their owner's privileges
  leftWakes: ['SELECT'],
}

/** Sequences by name. Those of identity columns don't need a grant. */
export const sequencePrivileges: Record<string, 'SELECT' | 'USAGE'> = {
  // readers only read it; append takes numbers from it
  event_offset: 'SELECT',
  // write_receipts takes numbers from it for another table
  attempts_id_seq: 'USAGE',
  // send_messages takes the ids before it inserts the rows
  messages_id_seq: 'USAGE',
  lock_fence: 'USAGE',
}

/** Tables that the next release drops. The last one reads them, and may run with a role that was set up after the upgrade. */
export const leftOverTables: readonly string[] = ['placements']
