import { sql } from 'drizzle-orm'
import { runQuery } from '../../../../src/postgres/db/run.ts'
import { tenantKeyOf } from '../../../../src/admin/keys/tenant-key.ts'
import { tryAcquireLock } from '../../../../src/work/locks/try-acquire.ts'
import type { Millrace } from '../../../../src/millrace.ts'
import { claimMessages } from '../../../../src/work/queues/claim-messages.ts'
import { tenantHeader } from '../../../../src/work/queues/run-headers.ts'
import { signalRun } from '../../../../src/work/steps/control-runs.ts'
import { saveOffset } from '../../../../src/events/streams/consumer-offsets.ts'

/** Nothing delivers in these databases. */
const url = 'https://receiver.example/'

/** Adds a row to every table whose rows belong to no tenant. */
export async function fillShared(store: Millrace): Promise<void> {
  const { db } = store
  // a claim leaves the row as it is
  await runQuery(
    db,
    sql`insert into ${db.tables.queues} (name, is_job, claimed_at) values ('job', true, 'infinity')`,
  )
  const { timers, horizonMarks, webhookLeases, deliveryCounts, erasedEvents, paces, starts } = db.tables
  await store.eventTypes.set('orders', 'placed')
  await store.queue('pushed').configure({ target: { url } })
  await store.topic('news').bind('jobs')
  await store.queue('jobs').sendMany([{ data: 1, dedupeKey: 'once' }, { data: 2 }])
  const { messages } = await claimMessages(db, 'jobs', { limit: 2, leaseMs: 600_000 })
  await store.queue('jobs').fail([{ ...messages[0]!, reason: 'broken' }])
  await store.schedules.put('daily', { target: { kind: 'queue', name: 'jobs' }, cron: '0 3 * * *', data: 3 })
  await tryAcquireLock(db, 'held', { ttlMs: 600_000 })
  for (const row of [
    sql`${db.tables.sequenceMarks} (name, reached) values ('lock_fence', 0)`,
    sql`${timers} (at) values (now())`,
    sql`${db.tables.deploymentTimers} (owner, at) values ('', now())`,
    sql`${db.tables.deployments} (app, hash, versions, declarations, state, url) values ('', '', '{}', '{}', 'replaced', ${url})`,
    sql`${db.tables.webhookFormats} (stream_id, name, deployment_id) values (1, 'legacy', 1)`,
    sql`${db.tables.jobs} (queue_id, deployment_id, declaration, retired_at) values (0, 1, '{}', now())`,
    sql`${db.tables.jobTriggers} (stream_id, queue_id, "offset", retired_at) values (1, 0, 0, now())`,
    sql`${db.tables.jobAlerts} (queue_id) values (0)`,
    sql`${db.tables.unreportedFailures} (queue_id, at, run_id, count) values (0, 'infinity', 0, 1)`,
    sql`${db.tables.runTotals} (queue_id, last_ended_at, last_id, counts) values (0, now(), 0, '{}')`,
    sql`${db.tables.uncountedEndings} (queue_id, at, run_id, count, outcome) values (0, now(), 0, 1, 'failed')`,
    sql`${db.tables.routedStreams} (stream_id, through, checked_at) values (1, 0, now())`,
    sql`${db.tables.setAside} values ('epoch', 'epoch', 'epoch', 'sweep', '0')`,
    sql`${db.tables.drainSlots} (slot) values (1)`,
    sql`${db.tables.workers} (name, kind, version, jobs, database_identity, seen_at)
      values ('drain', 'drain', '', '{}', '', now()), ('app:host:0', 'app', '', '{}', '', now())`,
    sql`${db.tables.leftWakes} (transaction_id, subject, seen) values ('1', 'elsewhere', '1:1:')`,
    sql`${db.tables.backfills} (trigger_id, name) values (1, 'orders')`,
    sql`${db.tables.truncations} (id, stream, name) values (gen_random_uuid(), 'orders', 'orders')`,
    sql`${db.tables.queuedChanges} (previous, stream, name) values ('(0,1)', 'orders', 'orders')`,
    sql`${horizonMarks} (stream_id, at, horizon) values (1, now(), 0)`,
    sql`${db.tables.heldRanges} (stream_id, offsets) values (1, '{}')`,
    sql`${webhookLeases} (token, webhook_ids, held, ends_at) values (gen_random_uuid(), '{}', 1, now())`,
    sql`${deliveryCounts} (minute, session, delivered) values (now(), 1, 1)`,
    sql`${erasedEvents} (stream_id, "offset", due_at) values (1, 0, now() + interval '1 hour')`,
    sql`${db.tables.queueFronts} (queue_id, rank, priorities, ids, due_at, counted_at, moved_at)
      values (1, 0, '{-32768}', '{0}', '-infinity', '-infinity', now())`,
    sql`${paces} (queue_id, key, next_at) values (1, '', now())`,
    sql`${starts} (subject, number, at, queue_id) values (1, 1, now(), 1)`,
    sql`${db.tables.jobLimits} (queue_id, limit_id, name, option, per_key, kind, amount) values (0, -1, 'api', 'concurrency', false, 2, 1)`,
    sql`${db.tables.limitWaits} (subject, queue_id, limit_id, since, wanted, seen_at, due_at) values (1, 0, -1, now(), 1, now(), now())`,
    sql`${db.tables.missedReleases} (queue_id, run_id) values (0, 1)`,
    sql`${db.tables.blockedPriorities} (queue_id, subject, priority, id) values (1, 1, 0, 1)`,
    sql`${db.tables.stoppingRuns} (subject, run_id, lease, until) values (1, 1, gen_random_uuid(), now())`,
  ])
    await runQuery(db, sql`insert into ${row}`)
}

/** One run that has failed, and one that is delayed and has a signal. */
async function fillRuns(store: Millrace, tenant: string): Promise<void> {
  const job = store.queue('job')
  const run = { data: 1, headers: { [tenantHeader]: tenant } }
  await job.sendMany([run, { ...run, dedupeKey: tenant, delayMs: 600_000 }])
  const target = { kind: 'queue', name: 'job' } as const
  const tag = Buffer.from(tenant).toString('hex')
  await store.schedules.put(`job:${tag}`, { target, cron: '0 3 * * *', data: 1, tenant })
  await job.fail([{ ...(await job.claim()).messages[0]!, reason: 'broken' }])
  // the next tenant's claim would replace this row
  await runQuery(store.db, sql`delete from ${store.db.tables.queueTurns} where queue_id > 0`)
  await runQuery(store.db, sql`delete from ${store.db.tables.unreportedFailures} where queue_id > 0`)
  await signalRun(store.db, 'job', { dedupeKey: tenant }, 'early', '1')
}

/** Adds a row of the tenant to every table that can have one. */
export async function fillTenant(store: Millrace, tenant: string): Promise<void> {
  const { db } = store
  const { deliveries, attempts, successes } = db.tables
  const event = { type: 'placed', tenant, data: 1 }
  const { offset } = await store.stream('orders').publish(event, { idempotencyKey: tenant })
  const { id } = await store.webhooks.create({ stream: 'orders', tenant, url })
  await store.keys.create({ name: 'reader', scopes: ['read'], tenant, streams: ['orders'] })
  await store.sources.put(tenant, { provider: 'stripe', secret: 'secret', stream: 'orders', tenant })
  await tenantKeyOf(db, tenant)
  await fillRuns(store, tenant)
  await saveOffset(db, { stream: 'orders', consumer: 'reader', tenant }, offset)
  for (const row of [
    sql`${db.tables.readerStates} (stream_id, kind, tenant, name, missed)
      select stream_id, 'consumer', tenant, consumer, 1 from ${db.tables.offsets} where tenant = ${tenant}`,
    sql`${db.tables.queueTurns} select 0, count(*), 0, ${tenant}::text from ${db.tables.queueTurns}`,
    sql`${db.tables.runEvents} (run_id, stream_id, "offset", data) select min(id), 0, 0, '1' from ${db.tables.runs} where tenant = ${tenant}`,
    sql`${db.tables.resumptions} (run_id, queue_id, tenant) select min(id), 0, ${tenant}::text from ${db.tables.runs} where tenant = ${tenant}`,
    sql`${db.tables.runEntries} (run_id, kind, position, at, bytes, lease, number, attempt, type, data)
      select min(id), 'log', 1, now(), 0, gen_random_uuid(), 1, 1, 'info', '1' from ${db.tables.runs} where tenant = ${tenant}`,
    sql`${db.tables.fanOuts} (run_id, name, job, message, concurrency, total, all_settled, bytes)
      select min(id), 'all', 'job', '{}', 1, 1, false, 0 from ${db.tables.runs} where tenant = ${tenant}`,
    sql`${db.tables.fanOutChildren} (fan_out_id, index, data) select max(id), 0, '1' from ${db.tables.fanOuts}`,
    sql`${db.tables.failedEvents} (stream_id, "offset", tenant) values (0, ${offset}, ${tenant})`,
    sql`${db.tables.dedupeTenants} values (0, 'infinity', 0, ${tenant}, 'key')`,
    sql`${db.tables.cancellations} values (1, 0, ${tenant}, 'key', 'removed')`,
    sql`${db.tables.receipts} (id, result, sealed, tenant, expires_at) values (${tenant}, '{}', '', ${tenant}, 'infinity')`,
    sql`${db.tables.sourceRejections} values (${tenant}, 'no_match', 'wrong', 1, now())`,
    sql`${deliveries} (webhook_id, "offset", state) values (${id}, ${offset}, 'dead')`,
    sql`${attempts} (webhook_id, "offset", attempt, at, duration_ms, outcome) values (${id}, ${offset}, 1, now(), 1, 'dead')`,
    sql`${successes} (webhook_id, id, at, "count", entries) values (${id}, 0, now(), 0, '[]')`,
    sql`${db.tables.deliveryReceipts} (id, at, bin, first_offset, last_offset, version, "count", webhook_id, entries)
      values (0, now(), ${offset}, ${offset}, ${offset}, 0, 1, ${id}, ${`[[${offset},200,1,0]]`})`,
    sql`${db.tables.formerUrls} values (${id}, 0, 'https://example.com/', now())`,
    sql`${db.tables.sentRequests} values (${id}, false, now(), ${offset}, 1, null, '{}')`,
    sql`${db.tables.webhookChanges} values (${offset}, ${id}, ${tenant}, null, 'https://example.com/')`,
    sql`${db.tables.savedDeliveries} values (${id}, ${offset}, null, true)`,
    sql`${db.tables.skippedEvents} select id, ${offset}::bigint, stream_id from ${db.tables.webhooks} where id = ${id}::text`,
  ])
    await runQuery(db, sql`insert into ${row}`)
}
