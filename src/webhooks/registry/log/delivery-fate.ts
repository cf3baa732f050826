import { sql, type SQL } from 'drizzle-orm'
import type { DeliveryState } from '../../../base/api/delivery.ts'
import type { EventFilter } from '../../../base/api/event-filter.ts'
import type { Executor } from '../../../postgres/db/port.ts'
import { filterMatcher } from '../../../events/streams/event-filter.ts'
import { typeMatcher } from '../../../events/streams/type-filter.ts'
import { isSettledBy, type Settled } from '../../engine/read/progress.ts'

/** The position of a webhook, and which events it has selected. */
export interface Standing {
  /** All events up to here are done, or have a row in `deliveries`. */
  offset: number
  /** Some later ones are, too. */
  settled: Settled | null
  /** What the webhook selected, from after an offset up to where the previous span in this list begins. */
  spans: Span[]
  /** What it selects now. Only {@link Fates.isPassedOver} needs it, and only if a span was skipped. */
  present?: Selection | null
}

interface Selection {
  types: string[] | null
  filter: EventFilter | null
}

interface Span extends Selection {
  after: number
  /** It was moved past them by a `seek`. */
  skipped: boolean
  /** The events that it has taken all the same. Null if an earlier release has skipped them: its selection is unknown. */
  taken: number[] | null
}

/** An SQL expression for `webhook_spans s` in a {@link Standing}. @param offsets a query for the events in question */
export function spanJson(offsets: SQL): SQL {
  return sql`json_build_object('after', s.after, 'skipped', s.skipped, 'types', s.types, 'filter', s.filter,
    'taken', case when s.taken is not null then array(
      select t."offset" from unnest(s.taken) as t ("offset") where t."offset" in (${offsets})) end)`
}

/** An event of the webhook's stream. */
export interface SeenEvent {
  offset: number
  /** Null: it was trimmed. */
  type: string | null
  key: string | null
  /** The state of its row in `deliveries`; null: it has none. */
  row: 'retrying' | 'blocked' | 'dead' | null
  /** The webhook's format in code has skipped it. */
  isSkipped: boolean
}

/** An SQL expression for `isSkipped` at `webhooks w`. */
export function isSkipped(db: Executor, offset: SQL): SQL {
  return sql`coalesce((select true from ${db.tables.skippedEvents} k
    where k.webhook_id = w.id and k."offset" = ${offset}), false)`
}

/** Determines the state of events at a webhook. */
export interface Fates {
  /** Whether this requires the event's data. */
  needsData(event: SeenEvent): boolean
  /** @param dataText the data, if it is required */
  of(event: SeenEvent, dataText: string | undefined): DeliveryState
  /** Only a seek has kept the event from the webhook: its types and filter selected it then, and still do (W15). */
  isPassedOver(event: SeenEvent, dataText: string | undefined): boolean
}

/**
 * Successful deliveries have no row. So an event was delivered if it matches the webhook, the webhook has moved
 * past it, it has no row, and the webhook's format hasn't skipped it.
 */
export function createFates({ offset: reached, settled, spans, present }: Standing): Fates {
  const known = spans.map((span) => ({
    ...span,
    ...matchersOf(span),
    taken: span.taken && new Set(span.taken),
  }))
  const now = present ? matchersOf(present) : undefined
  const isSettled = isSettledBy(settled)
  const isPast = (offset: number): boolean => offset <= reached || isSettled(offset)
  const spanOf = ({ offset }: SeenEvent) => known.find(({ after }) => after < offset)
  return {
    needsData(event) {
      const span = spanOf(event)
      if (event.row !== null || span?.isOfType(event.type ?? '') !== true) return false
      return span.filter?.data !== undefined || (span.skipped && present?.filter?.data !== undefined)
    },
    of(event, dataText) {
      const { offset, row } = event
      if (row !== null) return row === 'blocked' ? 'waiting' : row
      const span = spanOf(event)
      const isSelected = span?.skipped === false && span.selects(event, dataText)
      if (!isSelected && !span?.taken?.has(offset)) return 'skipped'
      if (!isPast(offset)) return 'waiting'
      return event.isSkipped ? 'skipped' : 'delivered'
    },
    isPassedOver(event, dataText) {
      const span = spanOf(event)
      if (event.row !== null || event.isSkipped || !span?.skipped || span.taken?.has(event.offset) !== false)
        return false
      return span.selects(event, dataText) && now?.selects(event, dataText) === true
    },
  }
}

function matchersOf({ types, filter }: Selection) {
  const [isOfType, passes] = [typeMatcher(types), filterMatcher(filter)]
  const selects = ({ type, key }: SeenEvent, dataText = 'null'): boolean =>
    isOfType(type ?? '') && passes({ type: type ?? '', key, dataText })
  return { isOfType, selects }
}
