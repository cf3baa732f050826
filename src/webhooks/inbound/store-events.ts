import type { SourceDefinition } from '../../base/api/source.ts'
import { fixedStatement } from '../../postgres/db/fixed-statement.ts'
import { jsonList, splitJsonList } from '../../postgres/db/json-list.ts'
import type { Db } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { shareStatement } from '../../postgres/db/share-statement.ts'
import { mayShare } from '../../events/streams/share-publishes.ts'
import type { ReceivedEvent } from './open-source.ts'

/**
 * Commits an event, unless it is a repeat, and returns the number of its stream. Null: nothing was stored, because the
 * source was changed or deleted.
 */
export type StoreEvent = (event: ReceivedEvent) => Promise<number | null>

const statement = fixedStatement(
  (named) => `call ${named('receive')}($1::text, $2::text::uuid, $3::text, $4::text,
    ${['$5', '$6', '$7', '$8'].map(splitJsonList).join(', ')}, null)`,
)

/**
 * One statement, which concurrent requests share as publishes do.
 *
 * @param version what the source's row must have; null: it isn't checked
 */
export function createStoreEvent(
  db: Db,
  { name, stream, tenant }: SourceDefinition,
  version: string | null,
): StoreEvent {
  async function store(events: readonly ReceivedEvent[]): Promise<(number | null)[]> {
    const seen = new Set<string>()
    const firsts = events.filter(
      ({ ids }) => !ids.some((id) => seen.has(id)) && ids.every((id) => seen.add(id)),
    )
    const lists = [
      firsts.map(({ ids }) => ids.join('\n')),
      ...(['type', 'dataText', 'headersText'] as const).map((field) => firsts.map((event) => event[field])),
    ].map(jsonList)
    const [row] = await runQuery<{ o_stream_id: number | null }>(
      db,
      statement(db, [name, version, stream, tenant, ...lists]),
    )
    if (row === undefined) throw new Error('receive returned no row')
    return events.map(() => row.o_stream_id)
  }
  const shared = shareStatement(store, { maxItems: 200 })
  return async (event) => (await (mayShare(db, [event]) ? shared : store)([event]))[0] ?? null
}
