// Moves the waiting jobs of a Graphile Worker task to Millrace.
// Copy it with move.mjs, and replace `./jobs.js` and `mail` with your own.
// Guide: node_modules/millrace/docs/choosing/migrate-graphile-worker.md
import { sql } from 'drizzle-orm'
import { hours } from 'millrace/app'
import { mail } from './jobs.js'
import { exit, move } from './move.mjs'

function runOf(job) {
  const baseMs = Math.round(5437 * Math.exp(Math.min(job.attempts, 9)))
  return {
    id: job.id,
    lost: { flags: job.flags },
    data: job.payload,
    key: job.queue_name,
    dedupeKey: job.key ?? `graphile-${job.id}`,
    dedupeMode: 'untilDone',
    maxAttempts: job.max_attempts - job.attempts,
    backoff: { baseMs, factor: Math.E, maxMs: hours(12.3) },
    priority: job.priority,
    at: new Date(job.run_at),
  }
}

await move(mail, async (tx) => {
  const { rows } = await tx.execute(sql`
    with moved as (
      delete from graphile_worker._private_jobs j using graphile_worker.jobs v
      where v.id = j.id and v.task_identifier = ${mail.name} and j.is_available
      returning j.*, v.queue_name)
    select * from moved order by run_at, id`)
  return rows.map(runOf)
})
await exit()
