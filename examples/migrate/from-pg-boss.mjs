// Moves the waiting jobs of a pg-boss queue to Millrace.
// Copy it with move.mjs, and replace `./jobs.js` and `mail` with your own.
// Guide: node_modules/millrace/docs/choosing/migrate-pg-boss.md
import { sql } from 'drizzle-orm'
import { days, seconds } from 'millrace/app'
import { mail } from './jobs.js'
import { exit, move } from './move.mjs'

const known = `id name data state priority policy output createdon startafter
  startedon completedon keepuntil retrylimit retrycount retrydelay retrybackoff
  retrydelaymax expireseconds expirein deletionseconds singletonkey singletonon
  groupid grouptier deadletter heartbeaton heartbeatseconds oncomplete
  pendingdependencies tracecontext`.split(/\s+/)

function backoffOf({ retrybackoff, retrydelay, retrydelaymax }, failures) {
  const twice = (wait) => Math.min(seconds(2 * wait), days(7))
  if (!retrybackoff) return { baseMs: twice(retrydelay), factor: 1, maxMs: days(7) }
  const baseMs = twice(Math.max(retrydelay, 1) * 2 ** Math.min(failures, 15))
  return { baseMs, factor: 2, maxMs: twice(retrydelaymax ?? 1e9) }
}

function keysOf({ id, policy, state, singletonkey, singletonon }) {
  const key = singletonkey?.replace('__pgboss__singleton_queue', '') || mail.name
  const isUnique =
    policy === 'exclusive' ||
    (['short', 'stately'].includes(policy) && state === 'created') ||
    (policy === undefined && singletonkey && !singletonon) // pg-boss 9
  const isSerial = ['singleton', 'stately', 'key_strict_fifo'].includes(policy)
  return { dedupeKey: isUnique ? key : id, key: isSerial ? key : undefined }
}

// what a run can't have, unless it is pg-boss's default
function lostOf(job, key) {
  const unless = (usual, value) => (value === usual ? undefined : value)
  const keptMs = new Date(job.keepuntil) - new Date(job.startafter)
  const unknown = Object.entries(job).filter(
    ([name]) => !known.includes(name) && !name.startsWith('source'),
  )
  return {
    ...Object.fromEntries(unknown),
    retryLimit: job.retrylimit === 0 && 0,
    priority: Math.abs(job.priority) > 32767 && job.priority,
    expireInSeconds: unless(
      900,
      job.expireseconds ?? unless('00:15:00', job.expirein),
    ),
    deleteAfterSeconds: unless(604800, job.deletionseconds),
    retentionSeconds: Math.round(keptMs / days(1)) !== 14 && keptMs / 1000,
    singletonSeconds: Boolean(job.singletonon),
    group: key !== undefined && job.groupid, // a run has one key
    tier: job.grouptier,
    deadLetter: job.deadletter,
    onComplete: job.oncomplete,
  }
}

function runOf({ row }) {
  // pg-boss 9 spells its columns without underscores
  const job = Object.fromEntries(
    Object.entries(row).map(([name, value]) => [name.replaceAll('_', ''), value]),
  )
  const failures = job.retrycount + (job.state === 'retry' ? 1 : 0)
  const { dedupeKey, key } = keysOf(job)
  return {
    id: job.id,
    lost: lostOf(job, key),
    data: job.data,
    key: key ?? job.groupid,
    dedupeKey,
    dedupeMode: 'untilDone',
    maxAttempts: Math.max(job.retrylimit + 1 - failures, 1),
    backoff: backoffOf(job, failures),
    leaseMs: job.heartbeatseconds ? seconds(job.heartbeatseconds) : undefined,
    priority: Math.max(-32767, Math.min(-job.priority, 32767)),
    at: new Date(job.startafter),
  }
}

await move(mail, async (tx) => {
  // as JSON, because the columns differ between versions
  const { rows } = await tx.execute(sql`
    with moved as (
      delete from pgboss.job j where name = ${mail.name} and state in ('created', 'retry')
        and not (to_jsonb(j) @> '{"blocked": true}' or to_jsonb(j) @> '{"blocking": true}')
      returning to_jsonb(j) as row)
    select m.row from moved m
    order by coalesce(m.row->>'created_on', m.row->>'createdon')::timestamptz`)
  return rows.map(runOf)
})
await exit()
