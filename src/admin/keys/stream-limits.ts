// Which streams a key reaches, in code and in SQL.
import { sql, type SQL } from 'drizzle-orm'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { textArray } from '../../postgres/db/array-literal.ts'
import type { Grant } from './api-key.ts'
import { streamsOfRow } from './key-row.ts'

/** The streams of a key or a token. With neither a list nor a prefix, it reaches all. */
export type StreamLimits = Pick<Grant, 'streams' | 'streamPrefix'>

/** Refuses a stream outside of the limits, whether it exists or not. @throws FORBIDDEN */
export function assertReachesStream({ streams, streamPrefix }: StreamLimits, stream: string): void {
  if (streams && !streams.includes(stream)) {
    const problem =
      streams.length === 0
        ? 'the API key has no streams yet: its issuer has to name them, with keys.update(id, { streams })'
        : `the API key can only use the streams ${streams.join(', ')}`
    throw new MillraceError('FORBIDDEN', problem, { details: { streams: [...streams] } })
  }
  if (streamPrefix !== null && !stream.startsWith(streamPrefix))
    throw new MillraceError(
      'FORBIDDEN',
      `the API key can only use streams that begin with "${streamPrefix}"`,
      { details: { streamPrefix } },
    )
}

/** An SQL condition: whether the stream with this name is within the limits. */
export function reachesStream({ streams, streamPrefix }: StreamLimits, name: SQL): SQL {
  return streams
    ? sql`${name} = any (${textArray(streams)})`
    : sql`starts_with(${name}, ${streamPrefix ?? ''}::text)`
}

/** An SQL condition: whether the key in row `k` reaches nothing beyond the limits. */
export function staysWithin(limits: StreamLimits): SQL {
  const byPrefix = limits.streams ? sql`false` : reachesStream(limits, sql`coalesce(k.stream_prefix, '')`)
  return sql`case when ${streamsOfRow()} is null then ${byPrefix}
    else not exists (select from unnest(k.streams) as n (name) where not ${reachesStream(limits, sql`n.name`)}) end`
}
