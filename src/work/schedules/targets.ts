import { sql, type SQL } from 'drizzle-orm'
import type { Executor } from '../../postgres/db/port.ts'
import { qualified } from '../../postgres/db/run.ts'
import { validateMessage } from '../queues/validate-message.ts'
import type { ScheduleTarget } from './schedule.ts'

/** The header with a message's due time, as ISO 8601 in UTC. */
export const dueAtHeader = 'millrace-due-at'

/**
 * The SQL that sends a schedule's messages, one query for each kind of target. It reads the rows of `source` (a CTE
 * with target, type, key and data), sends one message for each element of `headers`, wakes the readers at commit,
 * and returns `numbers`: the offsets or message ids. If `is_skipped`, they name the run that hasn't ended (J8). It is
 * part of the statement that also sets the next due time, so that both happen or neither does.
 *
 * @param source the name of the CTE
 * @param headers a `text[]` of JSON objects
 */
export function sendStatement(on: Executor, kind: ScheduleTarget['kind'], source: SQL, headers: SQL): SQL {
  return kind === 'stream' ? appendTo(on, source, headers) : sendTo(on, source, headers)
}

function appendTo(on: Executor, source: SQL, headers: SQL): SQL {
  const each = (value: SQL): SQL => repeated(value, headers)
  return sql`
    select a.o_offsets as numbers, false as is_skipped, ${qualified(on, 'wake_stream')}(a.o_stream_id)
    from ${source} s, lateral ${qualified(on, 'append')}(s.target, ${each(sql`s.type`)}, ${each(sql`s.key`)},
      ${each(sql`s.data`)}, ${headers}, null, null) a`
}

/** With the default options for messages, or with those of the queue's job. */
function sendTo(on: Executor, source: SQL, headers: SQL): SQL {
  const each = (value: SQL): SQL => repeated(value, headers)
  const { priority, maxAttempts, leaseMs, backoff } = validateMessage({ dataText: 'null' })
  const option = (path: string, byDefault: number, type = sql`bigint`): SQL =>
    each(sql`coalesce(j.declaration #>> ${`{${path}}`}::text::text[], ${String(byDefault)}::text)::${type}`)
  return sql`
    select m.o_ids as numbers, cardinality(m.o_sent) = 0 as is_skipped, ${qualified(on, 'wake_queue')}(m.o_queue_id)
    from ${source} s
    left join ${on.tables.jobs} j on j.queue_id = (select q.id from ${on.tables.queues} q where q.name = s.target),
    lateral ${qualified(on, 'send_messages')}(s.target, ${each(sql`s.data`)}, ${each(sql`s.type`)},
      ${each(sql`s.key`)}, ${headers}, ${option('priority', priority)}, null, null,
      ${option('maxAttempts', maxAttempts)}, ${option('leaseMs', leaseMs)},
      ${option('backoff,baseMs', backoff.baseMs)}, ${option('backoff,maxMs', backoff.maxMs)},
      ${option('backoff,factor', backoff.factor, sql`double precision`)}, null, null, null) m`
}

/** An array that repeats one value for each message. */
function repeated(value: SQL, headers: SQL): SQL {
  return sql`array_fill(${value}, array[cardinality(${headers})])`
}
