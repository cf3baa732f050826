import { sql } from 'drizzle-orm'
import { version } from '../../base/api/version.ts'
import type { ListedWorker } from '../../base/api/worker.ts'
import type { Db } from '../../postgres/db/port.ts'
import { qualified, queryJson, runQuery } from '../../postgres/db/run.ts'
import { isoText } from '../../postgres/db/sql-text.ts'
import type { SendRefusal } from '../../base/errors/send-refusal.ts'

/** What a process or a drain tells drizzle/functions/jobs/note_worker.sql. */
export interface WorkerNote extends Pick<ListedWorker, 'name' | 'version' | 'app' | 'deployment' | 'jobs'> {
  host?: string
  hash?: string | undefined
  /** Since the process has started. */
  runsForMs?: number
  /** For how long it counts as polling, or as sleeping, without another note. Default: not at all. */
  pollsForMs?: number | undefined
  sleepsForMs?: number | undefined
  /** Why it may not send. Default: it may. */
  refusal?: SendRefusal | undefined
}

/** The code that a worker has. A forwarder has none of an app's, but may have the id of a deploy. */
export interface WorkerCode {
  app?: string
  /** The platform's id of the deploy. */
  version?: string
  /** Of its declarations. */
  hash?: string
  /** Those that it runs. */
  jobs?: ReadonlyMap<string, unknown> | undefined
}

export function workerNote(name: string, code: WorkerCode = {}): WorkerNote {
  const jobs = [...(code.jobs?.keys() ?? [])].toSorted()
  return { name, version, app: code.app || null, deployment: code.version || null, hash: code.hash, jobs }
}

/** The processes by name, and then the drains, the latest first (O1). One statement, which writes nothing. */
export async function listWorkers(db: Db): Promise<ListedWorker[]> {
  return queryJson<ListedWorker[]>(
    db,
    sql`select coalesce(json_agg(l order by case when w.kind = 'drain' then w.seen_at end desc, w.name), '[]')::text as workers
      from ${qualified(db, 'present_workers')}() p join ${db.tables.workers} w on w.name = p.o_name, lateral (
        select w.name, w.kind, p.o_state as state, w.host, w.version, w.app, w.deployment, w.jobs,
          ${isoText(sql`w.started_at`)} as "startedAt",
          ${isoText(sql`(case when p.o_state = 'listening' then now() else w.seen_at end)`)} as "lastSeenAt") l`,
  )
}

/** Why the latest drain has left webhooks and targets to a forwarder (W6); null: it could send. One statement. */
export async function readRefusal(db: Db): Promise<SendRefusal | null> {
  const [row] = await runQuery<{ refusal: SendRefusal | null }>(
    db,
    sql`select w.refusal from ${db.tables.workers} w where w.kind = 'drain' order by w.seen_at desc limit 1`,
  )
  return row?.refusal ?? null
}
