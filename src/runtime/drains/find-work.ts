import { sql, type SQL } from 'drizzle-orm'
import type { WorkerNote } from '../../admin/health/workers.ts'
import { arrayLiteral } from '../../postgres/db/array-literal.ts'
import type { Db } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import type { Deployment, DeploymentState } from '../../work/jobs/deployment.ts'
import type { JobQueue, TargetQueue } from '../../work/queues/push/find-targets.ts'
import { cancelledLeases } from '../../work/queues/work/cancelled-runs.ts'
import { pageOfRows, type EventRow } from '../../events/streams/read-events.ts'
import { readWebhooks, type ClaimedWebhook } from '../../webhooks/engine/claim/claim.ts'
import { pageId, type PagesById, type Source } from '../../webhooks/engine/claim/tenant-pages.ts'
import type { DueChores } from './chores.ts'

/** What a drain asks of drizzle/functions/jobs/find_work_for_drain.sql. */
export interface WorkRequest {
  environment: string | null
  keyIds: readonly string[]
  formatKeys: readonly string[]
  /** The streams that may have new events; null: all. */
  streamIds: readonly number[] | null
  /** A UUID that is the same for all calls of a drain. */
  drain: string
  maxDrains: number
  /** The drain has work under way, so it keeps its slot. */
  busy: boolean
  /** In the first call of a cron run: the longest timeout that fits into it. */
  cronTimeoutMs: number | null
  /** A new UUID for the lease on the webhooks. */
  token: string
  leaseMs: number
  /** The maximum number of webhooks to claim. */
  limit: number
  /** The longest timeout that the drain still has time for. */
  timeoutMs: number
  /** How many events to read for each webhook, and how many bytes for all of them. */
  pageEvents: number
  pageBytes: number
  /** How many events to read for all tenants' webhooks together: at least `limit`. Default: no limit. */
  tenantEvents?: number
  /** Webhooks that the drain holds, and whose last event and version it wants to know. */
  webhookIds: readonly string[]
  /** Up to how many ready messages to count for each queue. */
  readyCount: number
  /** Default: the drain runs no jobs. */
  deployment?: DeploymentRequest | undefined
  /** The drain wakes the apps in `appUrls`. Default: false. */
  wakesApps?: boolean
  /** The drain may not send, so it gets no webhooks and no targets, and no times for them (W6). Default: false. */
  leavesRequests?: boolean
  /** How long the work for jobs may wait for a lock. Default: no limit. */
  lockTimeoutMs?: number | null
  /** In the first call: who the drain is (O1). */
  worker?: WorkerNote | undefined
}

/** The deployment whose jobs a drain runs. */
export interface DeploymentRequest extends Pick<Deployment, 'app' | 'hash'> {
  /** Of its timers. */
  owner: string
  /** The timeout of each job; 0: it has none. */
  timeouts: Record<string, number>
  /** The `routing` of each job that has one. */
  routings?: Record<string, string>
  /** For each job with `atMostOnce`: whether to let short drains start its runs, if some are ready. See `OnceBacklogs`. */
  asksForHelp?: Record<string, boolean> | undefined
}

export function requestOf({ app, hash, version, jobs, routings = new Map() }: Deployment): DeploymentRequest {
  const timeouts = Object.fromEntries(Array.from(jobs, ([name, { timeoutMs = 0 }]) => [name, timeoutMs]))
  return { app, hash, owner: hash + version, timeouts, routings: Object.fromEntries(routings) }
}

/** A queue that has messages for its target. */
export interface WaitingTarget extends TargetQueue {
  dueInMs: number
  /** How many can be claimed, up to `readyCount`. */
  ready: number
}

/** A job of this deployment that has messages. */
export interface WaitingJob
  extends Omit<JobQueue, 'dueInMs'>, Pick<WaitingTarget, 'dueInMs' | 'ready' | 'timeoutMs'> {
  /** Only for the jobs of `asksForHelp`: a drain has recently asked. */
  needsHelp?: boolean
  /** Likewise: three or more runs wait for the key of a ready one. */
  holdsBack?: boolean
}

export type WaitingQueue = WaitingTarget | WaitingJob

/** What a drain that runs jobs learns of other deployments. */
export interface JobFacts {
  /** Of this one; null: its declarations aren't stored. */
  state: DeploymentState | null
  /** When to wake the app for jobs that only its other deployments know; null: never. */
  othersInMs: number | null
  /** Some of those are due. */
  othersWait: boolean
  /** Its own jobs whose events wait for their code. */
  unrouted: string[]
}

/**
 * Who has to send what a drain leaves: a forwarder that is awake; a `sleeper`, which is a forwarder that sleeps, if there
 * is one at all; or, for the app's own formats, a `started app`, of which there is none.
 */
export type LeftTo = 'forwarder' | 'sleeper' | 'started app'

interface Facts {
  ours: true
  installationId: string
  /** False: as many drains are working as allowed, so this one may not start anything. */
  admitted: boolean
  holdsSlot: boolean
  /** How many drains hold a slot. */
  drains: number
  /** How many may. It is fewer than were asked for if Postgres is short of connections. */
  maxDrains: number
  backendId: number
  /** See `relay_state.sql`. Null: this role may not ask. */
  relay: string | null
  /** The queue that has waited longest comes first. */
  targets: WaitingQueue[]
  jobs: JobFacts | null
  /** Webhooks with work that weren't claimed, counted up to 20. */
  waiting: number
  /** Only with `leavesRequests`. Null: no webhook or target waits. */
  leftTo: LeftTo | null
  /** Some webhooks with work whose secrets can't be decrypted here. */
  unreadable: string[]
  /** The apps to wake now, for webhooks whose format the drain lacks (W11). */
  appUrls: string[] | null
  /** The last event for each of `webhookIds`. */
  heads: [id: string, head: number][]
  /** The call stopped early: call again. */
  more: boolean
  /** An open transaction holds back some work. If it rolls back, nobody is woken. */
  held: boolean
  /** The longest timeout that fits into a cron run; null: none has run in the last minutes. */
  cronTimeoutMs: number | null
  /** Milliseconds until a webhook's retry is due, its lease ends, an app has to be woken, or an erasure continues; null: never. */
  nextDueInMs: number | null
  /** Milliseconds until the next schedule is due; null: never. */
  scheduleInMs: number | null
  /** An erasure is due, the only chore that doesn't wait for a cron. */
  erases: boolean
  timers: KnownTimers
}

/** The database's time and the timers that are on their way, in milliseconds since 1970. */
export interface KnownTimers {
  now: number
  /** The earliest ones. */
  rows: number[]
  /** The deployment that they belong to. Default: none. */
  owner?: string | undefined
}

/** The result of {@link findWork}. */
export interface Work extends Facts {
  webhooks: ClaimedWebhook[]
  pages: PagesById
  /** The versions of those `webhookIds` that are still active; null: none were asked for. */
  versions: Record<string, number> | null
  /** Null unless they were asked for. */
  chores: DueChores | null
  /** For `CancelledRuns`. Only a drain that is busy with jobs asks for them. */
  cancelled: string | null
}

/** The database belongs to this other environment, and hands out nothing (W7). */
export interface Foreign {
  ours: false
  environment: string | null
}

interface Row {
  facts: string | null
  webhooks: string | null
  pages: string | null
  versions: string | null
  chores: string | null
  cancelled: string | null
}

/** Claims webhooks, and finds out what else is due. One statement, so an idle run makes a single request. */
export async function findWork(db: Db, request: WorkRequest, chores: SQL | null): Promise<Work | Foreign> {
  const check = db.pool?.poolerCheck
  const countsConnections = check?.isPooled === false
  const [row] = await runQuery<Row>(
    db,
    sql`select f.o_facts as facts, f.o_webhooks as webhooks, f.o_pages as pages,
        ${request.busy && request.deployment ? cancelledLeases(db) : sql`null`}::text as cancelled,
        ${versionsOf(db, request.webhookIds)}::text as versions, ${chores ?? sql`null`}::text as chores
      from ${qualified(db, 'find_work_for_drain')}(${JSON.stringify({ ...request, countsConnections })}::text::json) f`,
  )
  if (row === undefined || row.facts === null)
    throw new MillraceError('NOT_MIGRATED', 'the installation row is missing: run `millrace migrate`')
  const facts = JSON.parse(row.facts) as Facts | Foreign
  if (!facts.ours) return facts
  check?.saw(facts.backendId)
  // a pooler keeps its connections open, and more drains don't make it open more than it may
  const wasMisjudged = check?.isPooled === true && facts.maxDrains < request.maxDrains
  return {
    ...facts,
    ...(wasMisjudged && { maxDrains: request.maxDrains, more: facts.more || !facts.admitted }),
    webhooks: row.webhooks === null ? [] : readWebhooks(row.webhooks),
    pages: readPages(row.pages ?? '[]'),
    versions: JSON.parse(row.versions ?? 'null') as Work['versions'],
    cancelled: row.cancelled,
    timers: { ...facts.timers, owner: request.deployment?.owner },
    chores: JSON.parse(row.chores ?? 'null') as DueChores | null,
  }
}

function versionsOf(db: Db, ids: readonly string[]): SQL {
  if (ids.length === 0) return sql`null`
  return sql`(select coalesce(json_object_agg(w.id, w.lease_version) filter (where ${qualified(db, 'is_active')}(w)), '{}')
    from ${db.tables.webhooks} w where w.id = any(${arrayLiteral(ids)}::text[]))`
}

function readPages(json: string): PagesById {
  const pages = JSON.parse(json) as (Source & { after: number; rows: EventRow[] })[]
  return new Map(pages.map((page) => [pageId(page, page.after), pageOfRows(page.rows, page.after)]))
}
