import { sql } from 'drizzle-orm'
import type { Db } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import type { MillraceError } from '../../base/errors/millrace-error.ts'
import type { Ports } from '../../base/ports/ports.ts'
import { withEscapes } from '../../postgres/db/with-escapes.ts'

/** Counts the rejected requests of one source by reason, so that their number costs no memory (I3). */
export interface Rejections {
  /** Sends no statement. */
  add(error: MillraceError): void
  /** Stores the counts in one statement, if there are any. Never rejects. */
  save(): Promise<void>
  /** The same, but at most once in ten seconds. */
  saveIfDue(): Promise<void>
}

const pauseMs = 10_000

export function createRejections(db: Db, source: string, { clock, log }: Ports): Rejections {
  const unsaved = new Map<string, { detail: string; count: number; at: number }>()
  const loggedAt = new Map<string, number>()
  let savedAt = -Infinity

  async function save(): Promise<void> {
    if (unsaved.size === 0) return
    savedAt = clock.now()
    const rows = Array.from(unsaved, ([reason, { at, ...rest }]) => ({ reason, ...rest, age: savedAt - at }))
    unsaved.clear()
    await withEscapes((escape) => addCounts(db, source, escape.json(JSON.stringify(rows)))).catch(
      (error: unknown) => log.warn({ source, err: error }, 'Could not save rejected requests'),
    )
  }

  return {
    add(error) {
      const [reason, at] = [reasonOf(error), clock.now()]
      // errors about JSON can quote the body
      const detail =
        reason === 'bad_body' && error.code !== 'UNSUPPORTED_MEDIA_TYPE'
          ? 'the request is not a complete POST with JSON or a form, in UTF-8 or the charset that it names'
          : error.message
      unsaved.set(reason, { detail, at, count: (unsaved.get(reason)?.count ?? 0) + 1 })
      if (at - (loggedAt.get(reason) ?? -Infinity) < pauseMs) return
      loggedAt.set(reason, at)
      log.warn({ source, reason }, `Rejected a request to a source: ${detail}`)
    },
    save,
    saveIfDue: async () => (clock.now() - savedAt < pauseMs ? undefined : save()),
  }
}

function reasonOf({ code, details }: MillraceError): string {
  if (code === 'WEBHOOK_INVALID') return String(details.reason)
  if (code === 'INVALID_SETTING' || details.field === 'endpointId') return 'bad_secret'
  if (code === 'TOO_MANY_REQUESTS') return 'busy'
  return code === 'BODY_TOO_LARGE' ? 'too_large' : 'bad_body'
}

/** Older rejections aren't shown, and their count starts again. */
export const recently = sql`now() - interval '168 hours'`

async function addCounts(db: Db, source: string, rowsJson: string): Promise<void> {
  await runQuery(
    db,
    sql`insert into ${db.tables.sourceRejections} as r (source, reason, detail, "count", last_at)
      select s.name, n.reason, n.detail, n."count", now() - n.age * interval '1 millisecond'
      from ${db.tables.sources} s, json_to_recordset(${rowsJson}::text::json)
        as n (reason text, detail text, "count" bigint, age double precision)
      where s.name = ${source}::text order by n.reason
      on conflict (source, reason) do update set detail = excluded.detail, last_at = greatest(r.last_at, excluded.last_at),
        "count" = excluded."count" + case when r.last_at > ${recently} then r."count" else 0 end`,
  )
}
