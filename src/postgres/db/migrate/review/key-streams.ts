import { counted, firstNames } from '../../../../base/errors/text.ts'
import type { Review } from './review.ts'

const maxKeys = 20
const maxStreams = 50

/** A tenant's key that an earlier release stored without streams. */
export interface UnnamedKey {
  id: string
  name: string
  tenant: string
  /** The streams that it gets, separated by commas. */
  streams?: string | null
}

/**
 * Common table expressions that follow `wanted (tenant)`. `used` has the streams in which each of those tenants has events
 * or webhooks, except Millrace's own. It steps through `events_tenant`, with one look-up for each tenant and stream.
 */
export function streamsOfTenants(schema: string): string {
  return `seen (tenant, stream_id) as (
      select t.tenant, 0 from wanted t
      union all
      select n.tenant, (select e.stream_id from "${schema}"."events" e
          where e.tenant = n.tenant and e.stream_id > n.stream_id order by e.stream_id limit 1)
        from seen n where n.stream_id is not null
    ), used as (
      select u.tenant, pg_catalog.string_agg(s.name, ','::text order by s.name) as streams
      from (select * from seen union select w.tenant, w.stream_id from "${schema}"."webhooks" w join wanted t on t.tenant = w.tenant) u
      join "${schema}"."streams" s on s.id = u.stream_id
      where not pg_catalog.starts_with(s.name, 'millrace.'::text) group by u.tenant
    )`
}

/** Says which streams these keys get, and how to change that. Many are summed up, or they would bury the other findings. */
export function keyStreamsLines(keys: readonly UnnamedKey[]): string[] {
  const [keeping, refused] = [keys.filter(({ streams }) => streams), keys.filter(({ streams }) => !streams)]
  return [
    ...(keeping.length > maxKeys ? [keepingText(keeping)] : keeping.map(keyText)),
    ...(refused.length > maxKeys ? [refusedText(refused)] : refused.map(keyText)),
  ]
}

const forEachKey =
  'millrace keys update ID --streams NAME. After the upgrade, `millrace keys list` shows every key with its streams'

/** The streams of the most keys come first, so that customers' own streams don't push out a shared one. */
function keepingText(keys: readonly UnnamedKey[]): string {
  const counts = new Map<string, number>()
  for (const name of keys.flatMap(({ streams }) => streams!.split(',')))
    counts.set(name, (counts.get(name) ?? 0) + 1)
  const streams = [...counts]
    .toSorted(([, a], [, b]) => b - a)
    .map(([name, count]) => `${name} (${counted(count, 'key')})`)
  return `${keys.length} API keys with a tenant and no prefix only keep the streams that their tenant uses: ${firstNames(streams, maxStreams)}. If one of them is internal, name the others: ${forEachKey}`
}

function refusedText(keys: readonly UnnamedKey[]): string {
  const ids = keys.map(({ id }) => id)
  return `${keys.length} API keys with a tenant and no prefix get no streams, because their tenant uses none: ${firstNames(ids, maxKeys)}. They are refused on all until you name them: ${forEachKey}`
}

function keyText({ id, name, tenant, streams }: UnnamedKey): string {
  const key = `the API key "${name}" of the tenant "${tenant}"`
  const command = `millrace keys update ${id} --streams NAME`
  if (!streams) return `${key} gets no streams, and is refused on all until you name them: ${command}`
  return `${key} only keeps the streams ${streams.replaceAll(',', ', ')}. If one of them is internal, name the others: ${command}`
}

/** Tenants' keys without a prefix, which reached every stream. Those of tenants in other databases are revoked instead. */
export const reviewKeyStreams: Review = async ({ connection, schema }) => {
  const rows = await connection.query(
    `with recursive unnamed as (
        select k.id, k.name, k.tenant from "${schema}"."api_keys" k
        where k.tenant is not null and k.stream_prefix is null and pg_catalog.cardinality(k.scopes) > 0
          and not exists (select from "${schema}"."placements" p where p.tenant = k.tenant and p.away)
      ), wanted as (select distinct k.tenant from unnamed k), ${streamsOfTenants(schema)}
      select k.*, u.streams from unnamed k left join used u on u.tenant = k.tenant
      order by k.tenant, k.id`,
  )
  return keyStreamsLines(rows as unknown as UnnamedKey[])
}
