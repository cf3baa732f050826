import { quotedName } from '../../sql-text.ts'
import type { Review } from './review.ts'

const maxLines = 50

/** Names the jobs and queues in which a tenant has a dedupe key, which stops holding for everybody else. It samples large ones. */
export const reviewDedupeKeys: Review = async ({ connection, schema }) => {
  const inSchema = quotedName(schema)
  const rows = await connection.query(`select q.name from ${inSchema}.queues q
    where q.id in (select t.queue_id from ${inSchema}.dedupe_tenants t limit 100000)
      or exists (select from (select k.message_id from ${inSchema}.dedupe_keys k where k.queue_id = q.id limit 10000) k
        join ${inSchema}.runs r on r.id = k.message_id where r.tenant <> '')
    order by q.name`)
  const lines = rows
    .slice(0, maxLines)
    .map(
      ({ name }) =>
        `The dedupe keys of "${String(name)}" will only hold for the tenant that has sent them. If one key must drop the sends of all tenants, send it without a tenant`,
    )
  if (rows.length > maxLines) lines.push(`The same goes for ${rows.length - maxLines} more jobs and queues`)
  return lines
}
