import { sql, type SQL } from 'drizzle-orm'
import { isoText } from '../../postgres/db/sql-text.ts'

/** The scopes of the key in row `k`. One of an earlier release has `work` if its `read` let it claim messages. */
export function scopesOfRow(): SQL {
  return sql`case when k.revision is null and k.tenant is null and k.stream_prefix is null
      and 'read'::text = any (k.scopes)
    then array_append(k.scopes, 'work'::text) else k.scopes end`
}

/** What the key in row `k` may do and where, as arguments of `json_build_object`. */
export function limitsOfRow(): SQL {
  return sql`'scopes', ${scopesOfRow()}, 'streams', ${streamsOfRow()},
    'streamPrefix', case when k.streams is null then k.stream_prefix end`
}

/** The streams that the key in row `k` names. A tenant's key that has neither streams nor a prefix gets an empty list. */
export function streamsOfRow(): SQL {
  return sql`coalesce(k.streams, case when k.tenant is not null and k.stream_prefix is null then '{}'::text[] end)`
}

/** The key in row `k` as JSON text of an `ApiKey`. */
export function keyText(): SQL {
  return sql`json_build_object('id', k.id, 'name', k.name, ${limitsOfRow()}, 'tenant', k.tenant,
    'createdAt', ${isoText(sql`k.created_at`)})::text`
}
