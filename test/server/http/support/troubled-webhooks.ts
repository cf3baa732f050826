import { sql } from 'drizzle-orm'
import type { Db } from '../../../../src/postgres/db/port.ts'
import { qualified, runQuery } from '../../../../src/postgres/db/run.ts'

/** What has gone wrong with the newest events of a troubled webhook, the newest first. */
export const troubles = ['blocked', 'retrying', 'dead', 'trimmed'] as const

/** As delivery leaves a webhook whose newest events fail: each is in another state, and the last attempts are in the log. */
export async function troubled(db: Db, webhook: string, tenant: string): Promise<void> {
  const { deliveries, attempts, events, webhooks } = db.tables
  await runQuery(
    db,
    sql`with newest as (
        select e.stream_id, e."offset", row_number() over (order by e."offset" desc) as place
        from ${events} e join ${webhooks} w on w.stream_id = e.stream_id and w.id = ${webhook}::text
        where e.tenant = ${tenant}::text order by e."offset" desc limit ${troubles.length}::integer
      ), tried as (
        insert into ${attempts} (webhook_id, "offset", attempt, at, duration_ms, outcome, status, answer)
        select ${webhook}::text, n."offset", 1, now(), 5, case n.place when 2 then 'retry' else 'dead' end, 500, 'no'
        from newest n where n.place > 1 order by n."offset"
      ), failed as (
        insert into ${deliveries} (webhook_id, "offset", unit, state, attempts, due_at, last_status, last_answer)
        select ${webhook}::text, n."offset", case when n.place < 3 then 'unit' end,
          case n.place when 1 then 'blocked' when 2 then 'retrying' else 'dead' end,
          case n.place when 1 then 0 else 1 end, case n.place when 2 then now() + interval '1 hour' end,
          case when n.place > 1 then 500 end, case when n.place > 1 then 'no' end
        from newest n
      )
      delete from ${events} e using newest n
      where e.stream_id = n.stream_id and e."offset" = n."offset" and n.place = 4`,
  )
}

/** A tenant's webhooks that deliver nothing: one was disabled, and the subscription of an agent has expired. */
export async function retire(
  db: Db,
  { disabled, expired }: { disabled: string; expired: string },
): Promise<void> {
  await runQuery(
    db,
    sql`update ${db.tables.webhooks} w set
        state = case w.id when ${disabled}::text then 'disabled' else w.state end,
        state_reason = case w.id when ${disabled}::text then 'every attempt failed' end,
        failing_since = case w.id when ${disabled}::text then now() end,
        owner = case w.id when ${expired}::text then 'key_1' end,
        subscription = case w.id when ${expired}::text then '{"id":"sub_1","event":"event.published","arguments":{}}'::json end,
        expires_at = case w.id when ${expired}::text then now() - interval '1 hour' end
      where w.id in (${disabled}::text, ${expired}::text)`,
  )
}

/** Gives all servers the same id, so that a guessed number stands for the same one everywhere. */
export async function giveSameId(db: Db): Promise<void> {
  await runQuery(
    db,
    sql`update ${db.tables.installation} set id = '7d0c4b1e-52a9-4f6e-8b3d-9e1f6a2c5d70' returning id`,
  )
}

/**
 * Raises offsets and the ids of attempts to values that no other number in a response has. Returns a function that finds
 * those that a text contains.
 *
 * @param firstAttempt attempts are shown with the thousandfold of their ids
 */
export async function recognizable(db: Db, firstAttempt: number): Promise<(text: string) => string[]> {
  const [row] = await runQuery<{ first: string }>(
    db,
    sql`select setval(${`"${db.schema}"."event_offset"`}::regclass, ${qualified(db, 'last_offset')}() + 7000000000)::text as first,
      setval(pg_get_serial_sequence(${`"${db.schema}"."attempts"`}::text, 'id'), ${firstAttempt}::bigint)::text`,
  )
  const isNear = (number: number, first: number): boolean =>
    Number.isInteger(number) && number >= first && number < first + 100_000
  const isReal = (number: number): boolean =>
    isNear(number, Number(row?.first)) || isNear(number / 1000, firstAttempt)
  return (text) => (text.match(/\d{10,}/g) ?? []).filter((digits) => isReal(Number(digits)))
}
