import { deepStrictEqual } from 'node:assert'
import { readFileSync } from 'node:fs'

/** A row of the manual's table of how long data is kept. */
export interface Kind {
  data: string
  keptFor: string
  tables: string[]
}

const page = readFileSync(new URL('../../../../docs/reference/retention.md', import.meta.url), 'utf8')

/** Where each kind of data is stored, by the first cell of its row. */
const tablesOf: Record<string, string[]> = {
  events: ['events', 'horizon_marks'],
  'events of a source or a watched table': ['events'],
  'alerts on `millrace.jobs` and `millrace.webhooks`': ['events'],
  'changes of webhooks on `millrace.audit`': ['events', 'webhook_changes'],
  'unfinished runs and messages': [
    'messages',
    'runs',
    'steps',
    'run_entries',
    'run_events',
    'fan_outs',
    'fan_out_children',
    'dedupe_keys',
  ],
  'ended runs, with steps and logs': [
    'runs',
    'steps',
    'run_entries',
    'run_events',
    'fan_outs',
    'fan_out_children',
    'resumptions',
  ],
  'failed runs, with steps and logs': [
    'runs',
    'steps',
    'run_entries',
    'run_events',
    'fan_outs',
    'fan_out_children',
    'dead_letters',
    'resumptions',
  ],
  'finished messages of a queue': ['messages'],
  'dead letters of a queue': ['dead_letters'],
  'dedupe keys': ['dedupe_keys', 'dedupe_tenants'],
  'idempotency keys': ['publish_keys', 'receipts'],
  "ids of a source's events": ['publish_keys'],
  "a webhook's retries": ['deliveries'],
  "a webhook's dead letters": ['deliveries'],
  'the retries and dead letters that a resend has put aside': ['saved_deliveries'],
  'which events a format has skipped': ['skipped_events'],
  'receipts of deliveries, and the former URLs that they name': ['delivery_receipts', 'former_urls'],
  'the request of a format and, with `logAnswers`, the response of a success at the first attempt': [
    'sent_requests',
  ],
  'logged successes that have no receipt': ['successes'],
  'logged failures and retries, with their responses': ['attempts', 'sent_requests'],
  'the tenant of an event that has failed at a webhook for all tenants (an erasure needs it)': [
    'failed_events',
  ],
  'counts of deliveries': ['delivery_counts'],
  'names of locks': ['locks'],
  'the starts that rate limits have counted': ['starts', 'paces'],
  'tenants, webhooks, consumers, API keys, sources, schedules': [
    'tenants',
    'webhooks',
    'webhook_secrets',
    'webhook_spans',
    'offsets',
    'reader_states',
    'api_keys',
    'sources',
    'source_rejections',
    'schedules',
    'topic_bindings',
    'event_types',
  ],
  'names, settings and counters of streams, queues, jobs and deploys': [
    'streams',
    'queues',
    'jobs',
    'job_triggers',
    'job_limits',
    'job_alerts',
    'queue_turns',
    'run_totals',
    'uncounted_endings',
    'webhook_formats',
    'deployments',
  ],
}

const rows = page
  .split(/^## /m)
  .find((section) => section.startsWith('Each kind of data'))!
  .match(/^\|.*/gm)!
  .slice(2)
  .map((line) => line.split('|').map((cell) => cell.trim()))

deepStrictEqual(new Set(rows.map(([, data]) => data)), new Set(Object.keys(tablesOf)))

export const kinds: Kind[] = rows.map(([, data, keptFor]) => ({
  data: data!,
  keptFor: keptFor!,
  tables: tablesOf[data!]!,
}))

/** Whether the manual says that the rows of this table stay for good, or until somebody deletes what they belong to. */
export function isConfiguration(table: string): boolean {
  return kinds.some(
    ({ keptFor, tables }) => tables.includes(table) && /^(?:forever|until you delete)/.test(keptFor),
  )
}

/**
 * For how many days the manual keeps a table's rows at most, once their work has ended.
 *
 * @param settings the days that the app has chosen, by the kind of data. That of `events` is its longest retention
 */
export function daysOf(table: string, settings: Record<string, number>): number {
  const ofKind = ({ data, keptFor }: Kind): number => {
    const parent = /^as long as \w+ (event|dead letter)/.exec(keptFor)?.[1]
    const before = parent === undefined ? 0 : daysOf(parent === 'event' ? 'events' : 'deliveries', settings)
    return before + (settings[data] ?? Number(/(\d+) days?/.exec(keptFor)?.[1] ?? 0))
  }
  return Math.max(0, ...kinds.filter(({ tables }) => tables.includes(table)).map(ofKind))
}
