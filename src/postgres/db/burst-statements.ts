// The statement of the session in burst-wakes.ts.
import type { DirectConnection } from './port.ts'
import { quotedName } from './sql-text.ts'

/** A write whose transaction won't notify. */
export interface UnnotifiedWrite {
  server: string
  /** Of the transaction. */
  id: string
  subject: string
}

/**
 * Wakes for the writes that have committed, or whose server has gone.
 *
 * @param announced subjects for which listeners should poll again in about a second, and within a minute
 */
export async function wakeCommitted(
  session: DirectConnection,
  schema: string,
  writes: readonly UnnotifiedWrite[],
  announced: readonly string[],
): Promise<{ server: string; ended: UnnotifiedWrite[] }> {
  const payloads = announced.flatMap((subject) => [`again ${subject}`, `soon ${subject}`])
  // A wake doesn't have to survive a crash of the server, so its commit doesn't wait for the disk.
  const [row] = await session.query(
    `select ${quotedName(schema)}."wake_committed"($1::text::json, $2::text::json) as result,
      pg_catalog.set_config('synchronous_commit', 'off', true)`,
    [JSON.stringify(writes), JSON.stringify(payloads)],
  )
  const [server, ended] = JSON.parse(row!.result as string) as [string, number[] | null]
  return { server, ended: (ended ?? []).map((position) => writes[position - 1]!) }
}
