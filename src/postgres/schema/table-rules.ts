import type { PgTable } from 'drizzle-orm/pg-core'
import type { Tables } from './tables.ts'

/** The name of a table in {@link Tables}. */
export type TableKey = { [Key in keyof Tables]: Tables[Key] extends PgTable ? Key : never }[keyof Tables]

/** What the operations on a whole database or a whole tenant do with a table. */
export interface TableRule {
  /**
   * When a copy is adopted. Nothing may stay with which the copy reaches its original, or the original's receivers.
   * - `keep`: the rows stay as they are.
   * - `clear`: all rows are deleted. The rule is all it takes.
   * - `change`: a step in `db/adopt-environment.ts` changes or deletes some.
   */
  adopt: 'keep' | 'clear' | 'change'
  /**
   * When a tenant is erased.
   * - `none`: no row belongs to a tenant.
   * - `delete`: `erase_tenant.sql`, `begin_erasure.sql` or a foreign key deletes its rows.
   * - `keep`: its rows stay. Say why.
   */
  erase: 'none' | 'delete' | 'keep'
  /**
   * When a tenant moves to another database.
   * - `stay`: the rows stay where they are.
   * - `move`: its rows go with it, by `export_tenant.sql` and `import_tenant.sql`, or `databases/copy-events.ts`.
   * - `copy`: both databases need the rows: see `export_shared.sql` and `import_shared.sql`.
   * - `track`: the move keeps its own records here.
   */
  move: 'stay' | 'move' | 'copy' | 'track'
}

/**
 * If a table is missing here, this doesn't compile. `test/admin/tenants/table-rules.ci.test.ts` runs the three operations, and
 * compares every table with its rule.
 */
export const tableRules: Record<TableKey, TableRule> = {
  installation: { adopt: 'change', erase: 'none', move: 'track' },
  ancestry: { adopt: 'change', erase: 'none', move: 'stay' },
  sequenceMarks: { adopt: 'keep', erase: 'none', move: 'stay' },
  migrations: { adopt: 'keep', erase: 'none', move: 'stay' },
  // the keys of all tenants are in the home database
  apiKeys: { adopt: 'change', erase: 'delete', move: 'stay' },
  // they stand for messages in a platform's queue, which only the original receives
  timers: { adopt: 'clear', erase: 'none', move: 'stay' },
  deploymentTimers: { adopt: 'clear', erase: 'none', move: 'stay' },
  deployments: { adopt: 'change', erase: 'none', move: 'stay' },
  webhookFormats: { adopt: 'keep', erase: 'none', move: 'stay' },
  jobs: { adopt: 'keep', erase: 'none', move: 'stay' },
  jobTriggers: { adopt: 'keep', erase: 'none', move: 'stay' },
  cancellations: { adopt: 'keep', erase: 'delete', move: 'stay' },
  // they only have numbers and times
  jobAlerts: { adopt: 'keep', erase: 'none', move: 'stay' },
  unreportedFailures: { adopt: 'keep', erase: 'none', move: 'stay' },
  runTotals: { adopt: 'keep', erase: 'none', move: 'stay' },
  uncountedEndings: { adopt: 'keep', erase: 'none', move: 'stay' },
  // only hints: drains remove the rows of webhooks that are paused or gone
  backlog: { adopt: 'keep', erase: 'keep', move: 'track' },
  routedStreams: { adopt: 'clear', erase: 'none', move: 'stay' },
  drainSlots: { adopt: 'clear', erase: 'none', move: 'stay' },
  workers: { adopt: 'change', erase: 'none', move: 'stay' },
  leftWakes: { adopt: 'keep', erase: 'none', move: 'stay' },
  backfills: { adopt: 'keep', erase: 'none', move: 'stay' },
  truncations: { adopt: 'keep', erase: 'none', move: 'stay' },
  queuedChanges: { adopt: 'keep', erase: 'none', move: 'stay' },
  streams: { adopt: 'keep', erase: 'none', move: 'copy' },
  eventTypes: { adopt: 'keep', erase: 'none', move: 'copy' },
  events: { adopt: 'keep', erase: 'delete', move: 'move' },
  offsets: { adopt: 'keep', erase: 'delete', move: 'move' },
  publishKeys: { adopt: 'keep', erase: 'delete', move: 'move' },
  // they have the original's secrets and locks. Those of keys, tokens and messages stay in the home database
  receipts: { adopt: 'clear', erase: 'delete', move: 'move' },
  horizonMarks: { adopt: 'keep', erase: 'none', move: 'stay' },
  readerStates: { adopt: 'keep', erase: 'delete', move: 'move' },
  // an arrival empties it, so that retention checks the new events
  heldRanges: { adopt: 'keep', erase: 'none', move: 'stay' },
  // they send nothing, and those of all tenants are in the home database
  sources: { adopt: 'keep', erase: 'delete', move: 'stay' },
  sourceRejections: { adopt: 'clear', erase: 'delete', move: 'stay' },
  webhooks: { adopt: 'change', erase: 'delete', move: 'move' },
  // claims delete a row once its leases have ended
  webhookLeases: { adopt: 'keep', erase: 'none', move: 'stay' },
  webhookSecrets: { adopt: 'keep', erase: 'delete', move: 'move' },
  webhookSpans: { adopt: 'keep', erase: 'delete', move: 'move' },
  deliveries: { adopt: 'keep', erase: 'delete', move: 'move' },
  savedDeliveries: { adopt: 'keep', erase: 'delete', move: 'move' },
  attempts: { adopt: 'keep', erase: 'delete', move: 'move' },
  successes: { adopt: 'keep', erase: 'delete', move: 'move' },
  sentRequests: { adopt: 'keep', erase: 'delete', move: 'move' },
  skippedEvents: { adopt: 'keep', erase: 'delete', move: 'move' },
  webhookChanges: { adopt: 'keep', erase: 'delete', move: 'move' },
  deliveryCounts: { adopt: 'keep', erase: 'none', move: 'stay' },
  tenants: { adopt: 'keep', erase: 'delete', move: 'move' },
  erasedEvents: { adopt: 'keep', erase: 'none', move: 'stay' },
  // the old database deletes them, and the new one notes the failed deliveries that arrive
  failedEvents: { adopt: 'keep', erase: 'delete', move: 'track' },
  dedupeTenants: { adopt: 'keep', erase: 'delete', move: 'stay' },
  setAside: { adopt: 'clear', erase: 'none', move: 'stay' },
  scans: { adopt: 'keep', erase: 'none', move: 'stay' },
  // events that are published during or after an erasure stay, and this says in which database
  placements: { adopt: 'keep', erase: 'keep', move: 'track' },
  queues: { adopt: 'change', erase: 'none', move: 'stay' },
  // they name transactions of the original's server
  queueFronts: { adopt: 'clear', erase: 'none', move: 'stay' },
  queueTurns: { adopt: 'keep', erase: 'delete', move: 'stay' },
  paces: { adopt: 'keep', erase: 'none', move: 'stay' },
  starts: { adopt: 'keep', erase: 'none', move: 'stay' },
  jobLimits: { adopt: 'keep', erase: 'none', move: 'stay' },
  missedReleases: { adopt: 'keep', erase: 'none', move: 'stay' },
  limitWaits: { adopt: 'keep', erase: 'none', move: 'stay' },
  // the runs of all tenants are in the home database
  runs: { adopt: 'keep', erase: 'delete', move: 'stay' },
  runEvents: { adopt: 'keep', erase: 'delete', move: 'stay' },
  steps: { adopt: 'keep', erase: 'delete', move: 'stay' },
  runEntries: { adopt: 'keep', erase: 'delete', move: 'stay' },
  resumptions: { adopt: 'keep', erase: 'delete', move: 'stay' },
  // the original's workers run them
  stoppingRuns: { adopt: 'clear', erase: 'none', move: 'stay' },
  fanOuts: { adopt: 'keep', erase: 'delete', move: 'stay' },
  fanOutChildren: { adopt: 'keep', erase: 'delete', move: 'stay' },
  messages: { adopt: 'change', erase: 'delete', move: 'stay' },
  // they only have numbers
  blockedPriorities: { adopt: 'keep', erase: 'none', move: 'stay' },
  deadLetters: { adopt: 'keep', erase: 'delete', move: 'stay' },
  dedupeKeys: { adopt: 'keep', erase: 'delete', move: 'stay' },
  topicBindings: { adopt: 'keep', erase: 'none', move: 'stay' },
  locks: { adopt: 'change', erase: 'none', move: 'track' },
  // they only write to streams and queues of their own database
  schedules: { adopt: 'keep', erase: 'delete', move: 'stay' },
}

/** The tables whose rule passes a test. */
export function tablesWhere(test: (rule: TableRule) => boolean): TableKey[] {
  return (Object.keys(tableRules) as TableKey[]).filter((key) => test(tableRules[key]))
}
