import { sql, type Column, type SQL } from 'drizzle-orm'
import { queueLimits, type Limit, type QueueSettings, type StartLimit } from '../../base/api/queue.ts'
import { toNumber } from '../../postgres/db/decode.ts'
import { floatText } from '../../postgres/db/sql-text.ts'
import { executorFor, type Db, type Executor, type TxOption } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { assertSharedName } from '../../base/names/names.ts'

/**
 * Returns the number of a queue, which wakes use (`q` and the number). Creates the queue if needed.
 *
 * @throws INVALID_NAME
 */
export async function ensureQueue(db: Db, queue: string, options: TxOption = {}): Promise<number> {
  assertSharedName('queue', queue)
  const on = executorFor(db, options)
  const [row] = await runQuery<{ id: number }>(
    on,
    sql`select ${qualified(on, 'ensure_queue')}(${queue}::text) as id`,
  )
  return toNumber(row?.id)
}

/** The number of a queue; null if there is none. */
export async function findQueue(db: Executor, queue: string): Promise<number | null> {
  const [row] = await runQuery<{ id: number }>(
    db,
    sql`select q.id from ${db.tables.queues} q where q.name = ${queue}::text`,
  )
  return row === undefined ? null : toNumber(row.id)
}

/** The context for encrypting the secret of a queue's target, like the id for a webhook's secret. */
export function secretContext(queue: string): string {
  return `queue ${queue}`
}

/** The settings of a queue `q`. Idempotency keys store such rows, so other releases have to understand them. */
export function settingsColumns({ tables: { queues } }: Executor): SQL {
  const limits = queueLimits.map(({ name }) => sql`${limitOf(queues[name])} as ${sql.identifier(name)}`)
  return sql`${sql.join(limits, sql`, `)}, q.paused,
    q.start_limit as "starts", q.start_period_ms::text as "perMs",
    q.key_start_limit as "keyStarts", q.key_start_period_ms::text as "keyPerMs",
    case when q.target_auth is null then q.target_url
      else regexp_replace(q.target_url, '//'::text, '//***@'::text) end as "targetUrl",
    q.target_timeout_ms as "targetTimeoutMs"`
}

function limitOf(column: Column): SQL {
  const [value, type] = [sql`q.${sql.identifier(column.name)}`, column.getSQLType()]
  if (type === 'boolean') return sql`${value} is not false`
  if (type === 'bigint') return sql`${value}::text`
  return type === 'double precision' ? floatText(value) : value
}

/** What {@link settingsColumns} selects. */
export interface SettingsRow extends Record<Limit['name'], string | number | boolean | null> {
  paused: boolean
  starts: number | null
  perMs: string | null
  keyStarts: number | null
  keyPerMs: string | null
  targetUrl: string | null
  targetTimeoutMs: number | null
}

export function toSettings(row: SettingsRow): QueueSettings {
  const { paused, targetUrl: url, targetTimeoutMs: timeoutMs } = row
  const limits = queueLimits.map(({ name }) => [
    name,
    typeof row[name] === 'string' ? Number(row[name]) : row[name],
  ])
  return {
    ...(Object.fromEntries(limits) as Pick<QueueSettings, Limit['name']>),
    startLimit: toStartLimit(row.starts, row.perMs),
    keyStartLimit: toStartLimit(row.keyStarts, row.keyPerMs),
    paused,
    target: url === null || timeoutMs === null ? null : { url, timeoutMs },
  }
}

function toStartLimit(starts: number | null, perMs: string | null): StartLimit | null {
  return starts === null ? null : { starts, perMs: toNumber(perMs) }
}
