// A claim may have a thousand webhooks, and a tenant's webhook is claimed again for almost every event. So claims don't
// contain filters over 4 KiB, but a stamp that changes with them. The process loads each version once, and keeps the ones
// that it has used last. Lanes never hold one, so memory doesn't grow with the number of webhooks.
import { sql } from 'drizzle-orm'
import type { EventFilter } from '../../../base/api/event-filter.ts'
import { arrayLiteral } from '../../../postgres/db/array-literal.ts'
import { fittingRows } from '../../../postgres/db/page-of.ts'
import type { Db } from '../../../postgres/db/port.ts'
import { runQuery } from '../../../postgres/db/run.ts'
import type { StoredEvent } from '../../../events/streams/event.ts'
import { filterMatcher } from '../../../events/streams/event-filter.ts'
import type { ClaimedWebhook } from './claim.ts'
import { gatherReads } from './gather-reads.ts'

/** Returns the events that match a webhook's large filter: at once if it is in memory. */
export type SelectEvents = (webhook: Stamped, events: StoredEvent[]) => StoredEvent[] | Promise<StoredEvent[]>

type Stamped = Pick<ClaimedWebhook, 'id' | 'filterStamp'>

interface Loaded {
  matches: (event: StoredEvent) => boolean
  /** About how much memory it takes. */
  bytes: number
}

/** What a value in a set takes besides its text. */
const bytesPerValue = 48
/** About as many filters as fit into a page, if each has a few hundred ids. */
const mostAtOnce = 256

/** By the webhook's id, the one that was used last at the end. It outlives an engine, because a drain is short. */
const kept = new Map<string, Loaded & { stamp: Stamped['filterStamp'] }>()
let keptBytes = 0

/**
 * @param ask runs a statement that may safely be repeated
 * @param maxBytes how much memory the filters of the process may take
 */
export function createLargeFilters(
  db: Db,
  ask: <T>(statement: () => Promise<T>) => Promise<T>,
  maxBytes: number,
): SelectEvents {
  const load = gatherReads(
    (id: string) => id,
    (ids) => ask(() => loadFilters(db, ids.slice(0, mostAtOnce))),
  )
  return (webhook, events) => {
    if (events.length === 0) return events
    const select = (filter: Loaded): StoredEvent[] => {
      keep(webhook, filter, maxBytes)
      return events.filter(filter.matches)
    }
    const known = kept.get(webhook.id)
    if (known !== undefined && known.stamp === webhook.filterStamp) return select(known)
    // It may be newer than the claim. Then the claim is outdated, and its flush doesn't move the offset.
    return load(webhook.id).then(select)
  }
}

function keep({ id, filterStamp: stamp }: Stamped, { matches, bytes }: Loaded, maxBytes: number): void {
  forget(id)
  kept.set(id, { stamp, matches, bytes })
  keptBytes += bytes
  while (keptBytes > maxBytes) forget(kept.keys().next().value!)
}

function forget(id: string): void {
  keptBytes -= kept.get(id)?.bytes ?? 0
  kept.delete(id)
}

/** Loads as many as fit into a page, in one statement. A webhook that was deleted matches nothing. */
async function loadFilters(db: Db, ids: readonly string[]): Promise<Map<string, Loaded>> {
  // OFFSET 0 makes Postgres use the index for each webhook, even if it misjudges the size of the table
  const webhook = sql`left join lateral (
    select w.id, w.filter from ${db.tables.webhooks} w where w.id = i.id offset 0) w on true`
  const list = sql`select i.id, w.filter as data, null::json as headers
    from unnest(${arrayLiteral(ids)}::text[]) i (id) ${webhook}`
  const rows = await runQuery<{ id: string; gone: boolean; filter: string | null }>(
    db,
    sql`select i.id, w.id is null as gone, w.filter::text as filter from (${fittingRows(list)}) i ${webhook}`,
  )
  return new Map(
    rows.map(({ id, gone, filter: text }) => {
      const filter = JSON.parse(text ?? 'null') as EventFilter | null
      const bytes = (text?.length ?? 0) + bytesPerValue * valuesIn(filter)
      return [id, { matches: gone ? () => false : filterMatcher(filter), bytes }]
    }),
  )
}

function valuesIn(part: unknown): number {
  if (typeof part !== 'object' || part === null) return 1
  return Object.values(part).reduce((sum: number, inner) => sum + valuesIn(inner), 0)
}
