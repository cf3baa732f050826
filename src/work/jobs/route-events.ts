import { fixedStatement } from '../../postgres/db/fixed-statement.ts'
import { untimedCommit, type LockTimeout } from '../../postgres/db/lock-timeout.ts'
import type { Db } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'

/** The result of {@link routeEvents}: see drizzle/functions/jobs/route_to_triggers.sql. */
export interface Routed {
  routed: number
  more: boolean
  held: boolean
  /** How many events it has published on `millrace.jobs`. */
  alerts: number
  /** When to try again what is set aside; null: nothing is. */
  retryInMs: number | null
  /** Events wait for the code of an app. */
  forApps: boolean
  /** `isBusy`: a consumer needs no further message, see drizzle/functions/jobs/count_old_wakes.sql. */
  triggers: [streamId: number, queueId: number, isBusy: boolean][]
}

const routeStatement = fixedStatement((named) =>
  untimedCommit(`select (
      select json_build_object('routed', r.o_routed, 'more', r.o_more, 'held', r.o_held,
        'alerts', ${named('publish_alerts')}(false),
        'retryInMs', ceil(extract(epoch from ${named('set_aside_until')}('{events,alerts}'::text[]) - clock_timestamp()) * 1000.0),
        'forApps', exists (select from ${named('unrouted_jobs')}()), 'triggers',
        array(select json_build_array(t.stream_id, t.queue_id,
            case when t.consumer is null then false else ${named('count_old_wakes')}(t.queue_id) > 1 end)
          from ${named('job_triggers')} t where t.retired_at is null))::text
      from ${named('route_to_triggers')}() r) as routed
    from ${named('installation')} i where ${named('belongs_to_environment')}(i.environment, i.database_identity, $1::text)
      and ($2::text is null or (select set_config('lock_timeout', $2::text, true)) is not null)`),
)

/** Creates the runs for new events; null: the database belongs to another environment (W7). One statement. */
export async function routeEvents(db: Db, timeoutMs: LockTimeout = null): Promise<Routed | null> {
  const [row] = await runQuery<{ routed: string }>(db, routeStatement(db, [db.environment, timeoutMs]))
  return JSON.parse(row?.routed ?? 'null') as Routed | null
}
