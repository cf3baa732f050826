import { sql, type SQL } from 'drizzle-orm'
import { reachesStream } from '../../admin/keys/stream-limits.ts'
import { runQuery } from '../../postgres/db/run.ts'
import type { Call } from './call.ts'
import { RpcError } from './rpc-error.ts'

/** An SQL condition: whether the stream in row `s` is open to agents, and within reach of the caller's key. */
export function streamsOpenTo({ caller }: Call): SQL {
  return sql`s.agents and ${reachesStream(caller.grant, sql`s.name`)}`
}

/** The streams that are open to the caller, by name; with `after`, those that follow it. One statement. */
export async function openStreams(
  call: Call,
  { after = '', limit }: { after?: string | undefined; limit: number },
): Promise<string[]> {
  const { db } = call.options
  const rows = await runQuery<{ name: string }>(
    db,
    sql`select s.name from ${db.tables.streams} s
      where ${streamsOpenTo(call)} and s.name collate "C" > ${after}::text collate "C"
      order by s.name collate "C" limit ${limit}::integer`,
  )
  return rows.map(({ name }) => name)
}

/**
 * Refuses a stream that is not open to the caller, whether it exists or not. One statement, and another to suggest
 * others.
 *
 * @throws RpcError
 */
export async function assertOpenStream(call: Call, stream: unknown): Promise<string> {
  const { db } = call.options
  if (typeof stream === 'string') {
    const found = await runQuery(
      db,
      sql`select s.id from ${db.tables.streams} s where s.name = ${stream}::text and ${streamsOpenTo(call)}`,
    )
    if (found.length > 0) return stream
  }
  const open = await openStreams(call, { limit: 50 })
  throw new RpcError('Forbidden', { detail: 'this stream is not open to agents', open })
}
