import { sql } from 'drizzle-orm'
import type { Finding } from '../../base/api/diagnosis.ts'
import { cutText } from '../../base/errors/text.ts'
import type { Clock } from '../../base/ports/ports.ts'
import { listAhead } from '../../events/streams/continue-offsets.ts'
import { listHorizonHolders, type LockHolder } from '../../events/streams/horizon-holders.ts'
import { toNumber } from '../../postgres/db/decode.ts'
import type { Db } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'

/** Receivers accept timestamps that are off by 300 s. More than a few seconds mean that a clock is wrong. */
const skewWarnMs = 2000
const skewFailMs = 60_000
/** An ordinary publish holds the horizon for milliseconds. */
export const holderWarnMs = 10_000

/** How far this machine's clock is from the database's, to within half a round trip. */
export async function clockSkew(db: Db, clock: Clock, machine: string): Promise<Finding[]> {
  const before = clock.date().getTime()
  const [row] = await runQuery<{ ms: string }>(
    db,
    sql`select round(extract(epoch from clock_timestamp()) * 1000.0)::bigint::text as ms`,
  )
  const after = clock.date().getTime()
  const skewMs = Math.round(toNumber(row?.ms) - (before + after) / 2)
  const text = `the database is ${Math.abs(skewMs)} ms ${skewMs < 0 ? 'behind' : 'ahead of'} ${machine}`
  if (Math.abs(skewMs) - (after - before) / 2 < skewWarnMs) return [{ level: 'ok', topic: 'clocks', text }]
  const level = Math.abs(skewMs) < skewFailMs ? 'warn' : 'fail'
  return [
    {
      level,
      topic: 'clocks',
      text: `${text}: correct the clock that is wrong. Outgoing requests follow the database's, but tokens and incoming webhooks are checked by that of ${machine}`,
    },
  ]
}

/** Whether new offsets will be higher than all that consumers and webhooks have reached. */
export async function offsets(db: Db): Promise<Finding[]> {
  const topic = 'offsets'
  const ahead = await listAhead(db)
  if (ahead.length === 0)
    return [{ level: 'ok', topic, text: 'no webhook or consumer is ahead of its stream' }]
  return ahead.map(({ kind, name, stream, offset }) => ({
    level: 'warn',
    topic,
    text: `${kind} ${name} is at ${offset} of stream ${stream}: it has already received events that were lost in a failover or a restore. Run \`millrace migrate\`, so that it does not miss new events. To send earlier events again, use seek`,
  }))
}

/** Whether a sequence would give out a number that is in use (D1). */
export async function sequences(db: Db): Promise<Finding[]> {
  const topic = 'sequences'
  const behind = await runQuery<{ name: string }>(
    db,
    sql`select s.o_name as name from ${qualified(db, 'sequence_states')}(true) s where s.o_highest > s.o_last
      union all select 'event_offset' where ${qualified(db, 'highest_offset')}() > ${qualified(db, 'last_offset')}()
      order by 1`,
  )
  if (behind.length === 0) return [{ level: 'ok', topic, text: 'none is behind its tables' }]
  const text = `${behind.map(({ name }) => name).join(', ')}: behind the tables, as after a move by logical replication, so ids could be used twice. Run \`millrace migrate\` once nothing writes to the old database any more`
  return [{ level: 'fail', topic, text }]
}

/** The transactions that hold readers back. Their statements may contain secrets. */
export async function horizonHolders(db: Db, showsStatements: boolean): Promise<Finding[]> {
  const holders = await listHorizonHolders(db)
  if (holders.length === 0) return [{ level: 'ok', topic: 'horizon', text: 'no stream is held back' }]
  return holders.map((holder) => ({
    level: holder.ageMs < holderWarnMs ? 'note' : 'warn',
    topic: 'horizon',
    text: describeHolder(showsStatements ? holder : { ...holder, query: '' }),
  }))
}

function describeHolder(holder: LockHolder): string {
  const { stream, pid, prepared, ignored } = holder
  const who = prepared === null ? `pid ${pid}` : `prepared transaction "${prepared}"`
  return ignored
    ? `${who} holds a lock on stream ${stream} without publishing. Readers ignore it, but only Millrace should take such locks ${describeSession(holder)}`
    : `stream ${stream} is held back by ${who} ${describeSession(holder)}`
}

/** A session in a transaction. Null or empty: unknown. */
interface Session extends Record<'user' | 'application' | 'state' | 'query', string | null> {
  ageMs: number | null
}

/** Such as `(app, import, idle in transaction, for 16.0 s): select …`. */
export function describeSession({ user, application, state, ageMs, query }: Session): string {
  const age = ageMs !== null && `for ${(ageMs / 1000).toFixed(1)} s`
  const facts = [user, application, state, age].filter(Boolean).join(', ') || 'prepared'
  return query ? `(${facts}): ${cutText(query.replace(/\s+/g, ' '), 120)}` : `(${facts})`
}
