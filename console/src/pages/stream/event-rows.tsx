import { useQuery } from '@tanstack/react-query'
import { useVirtualizer } from '@tanstack/react-virtual'
import { useEffect, type KeyboardEvent, type RefObject } from 'react'
import type { StoredEvent } from '../../api.ts'
import { fullTime, shortTime } from '../../parts/format.ts'
import css from './events.module.css'
import type { EventList } from './event-list.ts'

const rowHeight = 34
/** So much of the data fits on a line. */
const previewLength = 300

interface Rows {
  list: EventList
  scroller: RefObject<HTMLDivElement | null>
  /** The offset that is open. */
  current: string | undefined
  open: (offset: number) => void
  more: () => void
  /** Removes those of these events that were deleted. */
  recheck: (shown: readonly StoredEvent[], signal: AbortSignal) => Promise<void>
}

/** Only the rows that can be seen are there, however many events were fetched. */
export function EventRows({ list: { events, next }, scroller, current, open, more, recheck }: Rows) {
  const rows = useVirtualizer({
    count: events.length,
    getScrollElement: () => scroller.current,
    estimateSize: () => rowHeight,
    getItemKey: (index) => events[index]?.offset ?? index,
    overscan: 12,
  })
  const shown = rows.getVirtualItems()
  const last = shown.at(-1)?.index ?? 0
  useQuery({
    queryKey: ['shown events'],
    queryFn: ({ signal }) => recheck(events.slice(shown[0]?.index, last + 1), signal).then(() => null),
    // they have just been fetched
    initialData: null,
    refetchInterval: 10_000,
    gcTime: 0,
  })
  useEffect(() => {
    if (typeof next === 'number' && last > events.length - 30) more()
    // oxlint-disable-next-line react/exhaustive-deps -- `more` is another one each time
  }, [last, events.length, next])
  return (
    <div className={css.scroll} ref={scroller}>
      <ol
        className={css.list}
        style={{ height: rows.getTotalSize() }}
        onKeyDown={moveFocus}
        aria-label="Events, the newest first"
      >
        {shown.map(({ key, index, start }) => {
          const event = events[index]
          return (
            event && (
              <li key={key} style={{ transform: `translateY(${start}px)` }}>
                <Row event={event} isOpen={String(event.offset) === current} open={open} />
              </li>
            )
          )
        })}
      </ol>
    </div>
  )
}

function Row({ event, isOpen, open }: { event: StoredEvent; isOpen: boolean; open: Rows['open'] }) {
  const { offset, publishedAt, type, tenant, key, dataText } = event
  return (
    <a
      className={css.row}
      href={`?event=${offset}`}
      aria-current={isOpen || undefined}
      onClick={(click) => {
        if (click.metaKey || click.ctrlKey) return
        click.preventDefault()
        open(offset)
      }}
    >
      <span>{offset}</span>
      <span title={fullTime(publishedAt)}>{shortTime(publishedAt)}</span>
      <span className={css.type}>{type}</span>
      <span>{tenant}</span>
      <span>{key}</span>
      <span className={css.data}>{dataText.slice(0, previewLength)}</span>
    </a>
  )
}

/** The arrow keys go from row to row. */
function moveFocus(event: KeyboardEvent<HTMLElement>): void {
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key]
  if (step === undefined) return
  const links = [...event.currentTarget.querySelectorAll('a')].toSorted(
    (a, b) => a.getBoundingClientRect().top - b.getBoundingClientRect().top,
  )
  const at = links.findIndex((link) => link === document.activeElement)
  links[at + step]?.focus()
  event.preventDefault()
}
