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
   * - `delete`: `erase_tenant.sql`, `begin_tenant_erasure.sql` or a foreign key deletes its rows.
   * - `keep`: its rows stay. Say why.
   */
  erase: 'none' | 'delete' | 'keep'
}

/**
 * If a table is missing here, this doesn't compile. `test/admin/tenants/table-rules.ci.test.ts` runs both operations, and
 * compares every table with its rule.
 */
export const tableRules: Record<TableKey, TableRule> = {
  installation: { adopt: 'change', erase: 'none' },
  ancestry: { adopt: 'change', erase: 'none' },
  sequenceMarks: { adopt: 'keep', erase: 'none' },
  migrations: { adopt: 'keep', erase: 'none' },
  apiKeys: { adopt: 'change', erase: 'delete' },
  // they stand for messages in a platform's queue, which only the original receives
  timers: { adopt: 'clear', erase: 'none' },
  deploymentTimers: { adopt: 'clear', erase: 'none' },
  deployments: { adopt: 'change', erase: 'none' },
  webhookFormats: { adopt: 'keep', erase: 'none' },
  jobs: { adopt: 'keep', erase: 'none' },
  jobTriggers: { adopt: 'keep', erase: 'none' },
  cancellations: { adopt: 'keep', erase: 'delete' },
  // they only have numbers and times
  jobAlerts: { adopt: 'keep', erase: 'none' },
  unreportedFailures: { adopt: 'keep', erase: 'none' },
  runTotals: { adopt: 'keep', erase: 'none' },
  uncountedEndings: { adopt: 'keep', erase: 'none' },
  // only hints: drains remove the rows of webhooks that are paused or gone
  backlog: { adopt: 'keep', erase: 'keep' },
  routedStreams: { adopt: 'clear', erase: 'none' },
  drainSlots: { adopt: 'clear', erase: 'none' },
  workers: { adopt: 'change', erase: 'none' },
  leftWakes: { adopt: 'keep', erase: 'none' },
  backfills: { adopt: 'keep', erase: 'none' },
  truncations: { adopt: 'keep', erase: 'none' },
  queuedChanges: { adopt: 'keep', erase: 'none' },
  streams: { adopt: 'keep', erase: 'none' },
  eventTypes: { adopt: 'keep', erase: 'none' },
  events: { adopt: 'keep', erase: 'delete' },
  offsets: { adopt: 'keep', erase: 'delete' },
  publishKeys: { adopt: 'keep', erase: 'delete' },
  // they have the original's secrets and locks
  receipts: { adopt: 'clear', erase: 'delete' },
  horizonMarks: { adopt: 'keep', erase: 'none' },
  readerStates: { adopt: 'keep', erase: 'delete' },
  heldRanges: { adopt: 'keep', erase: 'none' },
  // they send nothing
  sources: { adopt: 'keep', erase: 'delete' },
  sourceRejections: { adopt: 'clear', erase: 'delete' },
  webhooks: { adopt: 'change', erase: 'delete' },
  // claims delete a row once its leases have ended
  webhookLeases: { adopt: 'keep', erase: 'none' },
  webhookSecrets: { adopt: 'keep', erase: 'delete' },
  webhookSpans: { adopt: 'keep', erase: 'delete' },
  deliveries: { adopt: 'keep', erase: 'delete' },
  savedDeliveries: { adopt: 'keep', erase: 'delete' },
  attempts: { adopt: 'keep', erase: 'delete' },
  successes: { adopt: 'keep', erase: 'delete' },
  deliveryReceipts: { adopt: 'keep', erase: 'delete' },
  formerUrls: { adopt: 'keep', erase: 'delete' },
  sentRequests: { adopt: 'keep', erase: 'delete' },
  skippedEvents: { adopt: 'keep', erase: 'delete' },
  webhookChanges: { adopt: 'keep', erase: 'delete' },
  deliveryCounts: { adopt: 'keep', erase: 'none' },
  tenants: { adopt: 'keep', erase: 'delete' },
  erasedEvents: { adopt: 'keep', erase: 'none' },
  failedEvents: { adopt: 'keep', erase: 'delete' },
  dedupeTenants: { adopt: 'keep', erase: 'delete' },
  setAside: { adopt: 'clear', erase: 'none' },
  scans: { adopt: 'keep', erase: 'none' },
  queues: { adopt: 'change', erase: 'none' },
  // they name transactions of the original's server
  queueFronts: { adopt: 'clear', erase: 'none' },
  queueTurns: { adopt: 'keep', erase: 'delete' },
  paces: { adopt: 'keep', erase: 'none' },
  starts: { adopt: 'keep', erase: 'none' },
  jobLimits: { adopt: 'keep', erase: 'none' },
  missedReleases: { adopt: 'keep', erase: 'none' },
  limitWaits: { adopt: 'keep', erase: 'none' },
  runs: { adopt: 'keep', erase: 'delete' },
  runEvents: { adopt: 'keep', erase: 'delete' },
  steps: { adopt: 'keep', erase: 'delete' },
  runEntries: { adopt: 'keep', erase: 'delete' },
  resumptions: { adopt: 'keep', erase: 'delete' },
  // the original's workers run them
  stoppingRuns: { adopt: 'clear', erase: 'none' },
  fanOuts: { adopt: 'keep', erase: 'delete' },
  fanOutChildren: { adopt: 'keep', erase: 'delete' },
  messages: { adopt: 'change', erase: 'delete' },
  // they only have numbers
  blockedPriorities: { adopt: 'keep', erase: 'none' },
  deadLetters: { adopt: 'keep', erase: 'delete' },
  dedupeKeys: { adopt: 'keep', erase: 'delete' },
  topicBindings: { adopt: 'keep', erase: 'none' },
  locks: { adopt: 'change', erase: 'none' },
  // they only write to streams and queues of their own database
  schedules: { adopt: 'keep', erase: 'delete' },
}

/** The tables whose rule passes a test. */
export function tablesWhere(test: (rule: TableRule) => boolean): TableKey[] {
  return (Object.keys(tableRules) as TableKey[]).filter((key) => test(tableRules[key]))
}
