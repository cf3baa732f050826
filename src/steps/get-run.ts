import { sql, type SQL } from 'drizzle-orm'
import type { Run, RunAddress } from '../api/run.ts'
import { toDate, toDateOrNull, toNumber } from '../db/decode.ts'
import { isoText } from '../db/iso-text.ts'
import { executorFor, type Db, type Executor, type TxOption } from '../db/port.ts'
import { runQuery } from '../db/run.ts'
import { savedValue } from './limits.ts'
import { runIdOf } from './run-address.ts'

/** The state of a run with the message `m` and the row `r` of `runs`, one of which may be missing. */
export const runState: SQL = sql`coalesce(r.state, case when m.state = 'leased' then 'running'
  when m.state = 'done' then 'succeeded' when m.state = 'delayed' and r.parked then 'waiting' else 'queued' end)`

/** The error of that run: why it has failed, or why a step or the whole job has to be retried. */
export function runError({ tables: { steps } }: Executor): SQL {
  return sql`case when r.state is null then coalesce((
      select concat('step "', s.name, '": ', s.error) from ${steps} s
        where s.run_id = r.id and s.position is null and s.error is not null order by s.due_at limit 1
    ), m.last_error) else r.error end`
}

type Row = Pick<Run, 'state' | 'error' | 'tenant'> &
  Record<'id' | 'result' | 'progress' | 'sentAt' | 'endedAt', string | null>

/**
 * Returns a run; undefined if the job has none at this address, or no longer. One statement.
 *
 * @throws INVALID_NAME, INVALID_INPUT
 */
export async function getRun(
  db: Db,
  job: string,
  address: RunAddress,
  options: TxOption = {},
): Promise<Run | undefined> {
  const on = executorFor(db, options)
  const { messages, runs } = on.tables
  const [row] = await runQuery<Row>(
    on,
    sql`select f.id::text, ${runState} as state, r.result::text, r.progress::text, r.tenant,
        ${runError(on)} as error,
        ${isoText(sql`coalesce(m.sent_at, r.sent_at)`)} as "sentAt", ${isoText(sql`r.ended_at`)} as "endedAt"
      from ${runIdOf(on, job, address)} f (id)
      left join lateral (select * from ${messages} m where m.id between f.id and f.id order by m.id limit 1) m on true
      left join lateral (select * from ${runs} r where r.id between f.id and f.id order by r.id limit 1) r on true
      where m.id is not null or r.state is not null`,
  )
  if (row === undefined) return undefined
  return {
    ...row,
    id: toNumber(row.id),
    result: savedValue(row.result),
    progress: savedValue(row.progress) ?? null,
    sentAt: toDate(row.sentAt),
    endedAt: toDateOrNull(row.endedAt),
  }
}
