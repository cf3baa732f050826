import { sql } from 'drizzle-orm'
import type { ReaderProgress } from '../../base/api/reader.ts'
import { jobReaders, lagMs, missedBy, readerOfRow, unreadEvents } from '../../events/streams/unread.ts'
import type { Db } from '../../postgres/db/port.ts'
import { queryJson } from '../../postgres/db/run.ts'

/** How many of each kind get a series. Webhooks get none, because there is one for each customer. */
export const maxReaders = 500

interface MeasuredReader extends Omit<ReaderProgress, 'unread'> {
  stream: string
  kind: 'consumer' | 'job'
  reader: string
}

/** How far the operator's consumers and the jobs on events are behind. One statement. */
export async function measureReaders(db: Db): Promise<MeasuredReader[]> {
  const { streams, offsets } = db.tables
  return queryJson<MeasuredReader[]>(
    db,
    sql`select coalesce(json_agg(json_build_object('stream', (select s.name from ${streams} s where s.id = r.stream_id),
        'kind', r.kind, 'reader', r.name, 'lagMs', ${lagMs}, 'missed', ${missedBy(db, readerOfRow)})), '[]')::text as found
      from (
        (select s.id as stream_id, 'consumer'::text as kind, ''::text as tenant, o.consumer as name from ${streams} s cross join lateral (
          select o.consumer from ${offsets} o where o.stream_id = s.id and o.tenant = '' order by o.consumer
          limit (select ${maxReaders}::integer)) o limit ${maxReaders}::integer)
        union all
        (select ${readerOfRow} from (${jobReaders(db)}) r where r.consumer is null limit ${maxReaders}::integer)) r
      cross join lateral ${unreadEvents(db, readerOfRow)} u`,
  )
}
