import { sql, type SQL } from 'drizzle-orm'
import { textArray } from '../../postgres/db/array-literal.ts'
import { retryWhileLocked } from '../../postgres/db/lock-retry.ts'
import { lockTimeout } from '../../postgres/db/lock-timeout.ts'
import { executorFor, type Db, type Executor, type TxOption } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { assertInteger } from '../../base/errors/assert.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { assertReadableName } from '../../base/names/names.ts'
import type { NewMessage } from './message.ts'
import {
  alertHeader,
  checkedHeader,
  endHookSuffix,
  failureHeaders,
  outputHeader,
  steeringHeaders,
  stepsHeader,
  streamHeader,
  tenantHeader,
} from './run-headers.ts'
import { validateMessage } from './validate-message.ts'

/** The fields of a waiting message that can be changed. Absent fields stay as they are. */
export type MessageChange = Partial<
  Pick<NewMessage, 'dataText' | 'type' | 'headers' | 'priority' | 'delayMs' | 'at'>
>

/**
 * Changes a waiting message, or when it can be claimed. Returns whether it did: messages that are being processed
 * or done aren't changed, and neither is the input of a run that has saved steps, of `onEnd`, or of a job on a source or a
 * watched table (I4). One statement.
 *
 * @throws INVALID_NAME, INVALID_INPUT, INVALID_JSON, JSON_TOO_DEEP
 */
export async function updateMessage(
  db: Db,
  queue: string,
  id: number,
  change: MessageChange,
  options: TxOption = {},
): Promise<boolean> {
  assertReadableName('queue', queue)
  assertInteger(id, 'id', 0, Number.MAX_SAFE_INTEGER)
  const assignments = assignmentsOf(change)
  const keepsInput = [change.dataText, change.type, change.headers].every((value) => value === undefined)
  const on = executorFor(db, options)
  const { queues, messages, jobs } = on.tables
  const rows = await retryWhileLocked(on, options, { queue, message: id }, (timeoutMs) =>
    runQuery(
      on,
      sql`with changed as (
        update ${messages} m set ${sql.join(assignments, sql`, `)}
        from ${queues} q
        where q.name = ${queue}::text and m.id = ${id}::bigint and m.queue_id = q.id and ${lockTimeout(timeoutMs)}
          and m.state in ('ready', 'delayed', 'blocked')
          and (${keepsInput}::boolean or m.headers ->> ${stepsHeader}::text is null
            and (right(q.name, ${endHookSuffix.length}::integer) <> ${endHookSuffix}::text or m.headers ->> ${failureHeaders.id}::text is null)
            and m.headers ->> ${outputHeader}::text is null and not exists (
            select from ${jobs} j, jsonb_array_elements(j.declaration -> 'on') o
            where j.queue_id = q.id and o ->> 'stream' = m.headers ->> ${streamHeader}::text and o -> 'from' is not null))
        returning m.id, m.priority, m.queue_id, m.key, m.state,
          ${qualified(on, 'key_places')}(q.key_concurrency, q.key_order) as places
      ), noted as (${notePriority(on)})
      select ${qualified(on, 'wake_queue')}(c.queue_id), ${passOnPlace(on)} from changed c`,
    ),
  )
  return rows.length > 0
}

/**
 * For take_blocked.sql. It skips a row that exists, because a transaction that deletes it may be waiting for the message.
 */
function notePriority(on: Executor): SQL {
  const { blockedPriorities } = on.tables
  return sql`insert into ${blockedPriorities} (queue_id, subject, priority, id)
    select c.queue_id, k.subject, c.priority, c.id from changed c, ${qualified(on, 'key_lock')}(c.queue_id, c.key) k (subject)
      where c.places is not null and c.state = 'blocked' and not exists (
        select from ${blockedPriorities} p
          where p.queue_id = c.queue_id and p.subject = k.subject and p.priority = c.priority and p.id = c.id)
    on conflict do nothing`
}

/**
 * Where keys have no order, blocked messages may be waiting for this one to run. If it is put off, the next one takes its
 * place (N6).
 */
function passOnPlace(on: Executor): SQL {
  return sql`case when c.places is not null and c.key is not null and c.state = 'delayed'
    then ${qualified(on, 'unblock_heads')}(c.queue_id, array[c.key]) end`
}

/** @throws INVALID_INPUT, INVALID_JSON, JSON_TOO_DEEP */
function assignmentsOf(change: MessageChange): SQL[] {
  const { dataText, type, headers, priority, delayMs, at } = change
  const valid = validateMessage({ ...change, dataText: dataText ?? 'null' })
  const assignments = [
    dataText !== undefined && sql`data = ${valid.dataText}::text::json`,
    type !== undefined && sql`type = ${valid.type}::text`,
    headers !== undefined && sql`headers = ${withKeptHeaders(valid.headers, keptHeaders(headers))}`,
    priority !== undefined && sql`priority = ${valid.priority}::integer::smallint`,
    (delayMs !== undefined || at !== undefined) && dueAt(valid),
  ].filter((assignment) => assignment !== false)
  if (assignments.length === 0) throw invalidInput('change', 'has no field that can be changed')
  return assignments
}

/**
 * A run stays that of its event, and a failure hook that of its run, whatever the new headers say. The headers that `job.send`
 * adds stay unless they are given: without them, the handler would get no tenant, and the schema would run again.
 */
function keptHeaders(given: MessageChange['headers']): string[] {
  const added = [tenantHeader, checkedHeader, alertHeader]
  return [...steeringHeaders, ...added.filter((name) => given?.[name] === undefined)]
}

function withKeptHeaders(headers: string | null, kept: readonly string[]): SQL {
  return sql`coalesce((
    select (${headers ?? '{}'}::text::jsonb || jsonb_object_agg(h.key, h.value))::json
      from json_each_text(m.headers) h where h.key = any (${textArray(kept)})), ${headers}::text::json)`
}

/**
 * A blocked message stays blocked until the one before it with the same key is done, and then waits for its time. The
 * time for a run's start counts from the new one (R16).
 */
function dueAt({ at, delayMs }: { at: string | null; delayMs: number | null }): SQL {
  return sql`(state, due_at, start_by) = (
    select case when m.state = 'blocked' then 'blocked' when d.at > d.now then 'delayed' else 'ready' end,
        case when d.at > d.now then d.at end,
        case when m.start_by is not null then greatest(d.at, d.now) + q.start_within_ms::double precision * interval '1 ms' end
      from (
        select c.now, coalesce(${at}::text::timestamptz, c.now + ${delayMs ?? 0}::double precision * interval '1 ms') as at
          from (select clock_timestamp() as now) c
      ) d)`
}
