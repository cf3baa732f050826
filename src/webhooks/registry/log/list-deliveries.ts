import { sql } from 'drizzle-orm'
import {
  deliveryStates,
  type DeliveredEvent,
  type DeliveryReceipt,
  type WebhookDelivery,
} from '../../../base/api/delivery.ts'
import { shortPage } from '../../../base/api/page-sizes.ts'
import { bigintArray } from '../../../postgres/db/array-literal.ts'
import type { Db, Executor } from '../../../postgres/db/port.ts'
import { runQuery } from '../../../postgres/db/run.ts'
import { assertInteger } from '../../../base/errors/assert.ts'
import { invalidInput, MillraceError } from '../../../base/errors/millrace-error.ts'
import { searchMatcher } from '../../../events/streams/key-search.ts'
import { assertTypes, typeMatcher } from '../../../events/streams/type-filter.ts'
import { offsetsIn } from '../../signing/message-id.ts'
import { deliveryRow, fieldsOfRow, receiptsOf, successfulRetries, type DeliveryRow } from './delivery-row.ts'
import { readContent, type DeliveryReader } from './read-content.ts'
import { readFates, type FateRange, type SeenFate } from './read-fates.ts'
import { isShownType } from './shown-types.ts'

/** Which deliveries of a webhook to list. */
export interface DeliveryListRange extends FateRange {
  /** The size of the page: 1 to 100, default 20. */
  limit?: number | undefined
  /** Only events of these types, or of patterns such as `order.*`. Default: all. */
  types?: readonly string[] | undefined
  /** Only events with this ordering key. Default: all. */
  key?: string | undefined
  /** Only events whose key a person would mean by this text: `Order #1042` finds `order_1042`. Default: all. */
  search?: string | undefined
  /** Only the delivery with this `webhook-id` header, however old it is. */
  messageId?: string | undefined
}

/**
 * The states of a stream's events at one of its webhooks, newest first. With a filter, a page can be short or empty
 * and still have a `next`. Two statements; the second one is for failed deliveries and receipts. One more if the newest
 * events don't fill the page, and up to two more for a `messageId`.
 *
 * @throws NOT_FOUND, INVALID_INPUT
 */
export async function listDeliveries(
  db: Db,
  id: string,
  range: DeliveryListRange = {},
  reader: DeliveryReader = {},
): Promise<{ deliveries: WebhookDelivery[]; next: number | null }> {
  const { limit = shortPage.default, state, types, key, search, messageId } = range
  assertInteger(limit, 'limit', 1, shortPage.max)
  if (state !== undefined && !(deliveryStates as readonly string[]).includes(state))
    throw invalidInput('state', `must be one of ${deliveryStates.join(', ')}`)
  if (types !== undefined) assertTypes(types)
  const isFound = search === undefined ? () => true : searchMatcher(search)
  const isOfType = typeMatcher(types)
  const isWanted = (one: SeenFate): boolean =>
    isShown(one, reader) &&
    (state === undefined || one.state === state) &&
    (types === undefined || (one.type !== null && isOfType(one.type))) &&
    (key === undefined || one.key === key) &&
    isFound(one)
  // A few pages' worth of events usually fill this one, also if the portal hides most. Those of one key are too rare for that.
  const count = (key ?? search) === undefined ? 4 * (limit + 1) : undefined
  let { seen, more } =
    messageId === undefined ? await readFates(db, id, range, count) : await findFate(db, id, messageId, range)
  if (seen.length === count && seen.filter(isWanted).length <= limit)
    ({ seen, more } = await readFates(db, id, range))
  const found = seen.filter(isWanted)
  const deliveries = found.slice(0, limit)
  const last = found.length > limit ? deliveries.at(-1) : more ? seen.at(-1) : undefined
  return { deliveries: await withTrouble(db, id, deliveries), next: last?.offset ?? null }
}

/**
 * The state of one event at a webhook, with its data.
 *
 * @throws NOT_FOUND if the webhook doesn't exist, or if the event belongs to another stream or tenant, or was
 *   trimmed
 */
export async function getDelivery(
  db: Db,
  id: string,
  offset: number,
  reader: DeliveryReader = {},
): Promise<DeliveredEvent> {
  const fate = await getFate(db, id, offset, reader)
  const [delivery] = await withTrouble(db, id, [fate])
  return { ...delivery!, ...(await readContent(db, id, fate, reader)) }
}

/** Only the state. @throws NOT_FOUND, like {@link getDelivery} */
export async function getFate(
  on: Executor,
  id: string,
  offset: number,
  reader: DeliveryReader,
): Promise<SeenFate> {
  assertInteger(offset, 'offset', 0)
  const {
    seen: [newest],
  } = await readFates(on, id, { cursor: offset + 1 }, 1)
  if (newest?.offset !== offset || !isShown(newest, reader)) throw noEvent(offset)
  return newest
}

function isShown({ isHidden, type }: SeenFate, reader: DeliveryReader): boolean {
  return !(reader.isPortal && isHidden) && isShownType(reader, type)
}

/** The error for an event that doesn't exist, or that the caller may not see. */
export function noEvent(offset: number): MillraceError {
  return new MillraceError('NOT_FOUND', `there is no event with offset ${offset}`)
}

/** Only the whole id matches, so that a tenant can't try out which real offset one of its events has. */
async function findFate(
  db: Db,
  id: string,
  messageId: string,
  range: FateRange,
): ReturnType<typeof readFates> {
  const [installation] = await runQuery<{ id: string }>(
    db,
    sql`select i.id::text from ${db.tables.installation} i`,
  )
  const offsets = offsetsIn(String(messageId), installation!.id)
  // no event has the offset 0, but reading it reports an unknown webhook
  for (const offset of offsets.length === 0 ? [0] : offsets) {
    const cursor = Math.min(offset + 1, range.cursor ?? Infinity)
    const { seen } = await readFates(db, id, { ...range, cursor }, 1)
    if (seen[0]?.messageId === messageId) return { seen, more: false }
  }
  return { seen: [], more: false }
}

async function withTrouble(db: Db, id: string, chosen: readonly SeenFate[]): Promise<WebhookDelivery[]> {
  if (chosen.length === 0) return []
  const offsets = bigintArray(chosen.map(({ offset }) => offset))
  const existing = bigintArray(
    chosen.flatMap(({ offset, publishedAt }) => (publishedAt === null ? [] : offset)),
  )
  const rows = await runQuery<{ line: string }>(
    db,
    sql`select json_build_object('offset', d."offset", 'row', ${deliveryRow(db)})::text as line
      from ${db.tables.deliveries} d where d.webhook_id = ${id}::text and d."offset" = any (${offsets})
      union all select to_json(r)::text from (${successfulRetries(db, sql`${id}::text`, offsets)}) r
      union all select json_build_object('offset', o, 'receipts', ${receiptsOf(db, sql`${id}::text`, sql`o`)})::text
        from unnest(${existing}) o`,
  )
  const lines = rows.map(
    ({ line }) =>
      JSON.parse(line) as {
        offset: number
        row?: DeliveryRow
        attempt?: number
        receipts?: DeliveryReceipt[]
      },
  )
  const stored = new Map(lines.filter(({ row }) => row).map(({ offset, row }) => [offset, row]))
  const received = new Map(
    lines.filter(({ receipts }) => receipts).map(({ offset, receipts }) => [offset, receipts]),
  )
  return chosen.map(({ offset, state, messageId, type, key, publishedAt }) => ({
    ...{ offset, state, messageId, type, key, publishedAt },
    ...fieldsOfRow(
      stored.get(offset) ?? null,
      received.get(offset) ?? [],
      lines.find((line) => line.offset === offset)?.attempt,
    ),
  }))
}
