import { Button, TextInput } from '@mantine/core'
import { getRouteApi } from '@tanstack/react-router'
import IconArrowUp from '@tabler/icons-react/icons/IconArrowUp'
import { useRef, type CSSProperties } from 'react'
import { count } from '../../parts/format.ts'
import { Empty, Loading, Problem } from '../../parts/states.tsx'
import { Status } from '../../parts/status.tsx'
import { useEventList, type EventFilter } from './event-list.ts'
import { EventRows } from './event-rows.tsx'
import css from './events.module.css'
import { Inspector } from './inspector.tsx'
import { PublishButton } from './publish.tsx'

const route = getRouteApi('/streams/$stream')

/** The events of a stream, live, with what is known of one of them beside. */
export function Events({ stream }: { stream: string }) {
  const { type, key, search, tenant, before, event } = route.useSearch()
  const navigate = route.useNavigate()
  const scroller = useRef<HTMLDivElement>(null)
  const filter: EventFilter = {
    stream,
    key,
    search,
    tenant,
    types: type?.split(/[\s,]+/),
    before: offsetOf(before),
  }
  const { list, more, recheck, show, remove } = useEventList(
    filter,
    () => (scroller.current?.scrollTop ?? 0) > 0,
  )
  const isFiltered = [type, key, search, tenant, before].some((part) => part !== undefined)
  const open = (offset: number | undefined): void =>
    void navigate({
      to: '.',
      search: { type, key, search, tenant, before, event: offset?.toString() },
      // Back closes an event, however many were looked at
      replace: event !== undefined,
    })
  const toTop = (): void => {
    show()
    scroller.current?.scrollTo({ top: 0 })
  }
  return (
    <>
      <Filter isLive={list.isLive} key={[type, key, search, tenant, before].join('\n')} />
      <div className={css.view} data-open={event === undefined ? undefined : true}>
        <div className={css.frame} style={digits(list.events[0]?.offset)}>
          <div className={css.labels} aria-hidden>
            <span>Offset</span>
            <span>Time</span>
            <span>Type</span>
            <span>Tenant</span>
            <span>Key</span>
            <span>Data</span>
          </div>
          {list.waiting.length > 0 && (
            <Button className={css.pill} radius="xl" leftSection={<IconArrowUp size={14} />} onClick={toTop}>
              {count(list.waiting.length)} new
            </Button>
          )}
          {list.events.length > 0 ? (
            <EventRows
              list={list}
              scroller={scroller}
              current={event}
              open={open}
              more={() => void more()}
              recheck={recheck}
            />
          ) : list.error !== null ? (
            <Problem error={list.error} />
          ) : list.next === undefined ? (
            <Loading rows={10} />
          ) : (
            <Nothing
              stream={stream}
              isFiltered={isFiltered}
              lookFurther={list.next === null ? undefined : () => void more()}
            />
          )}
        </div>
        {event !== undefined && (
          <Inspector
            stream={stream}
            offset={Number(event)}
            close={() => open(undefined)}
            onErased={() => {
              remove(Number(event))
              open(undefined)
            }}
          />
        )}
      </div>
    </>
  )
}

/** How wide the column of offsets has to be. */
function digits(newest: number | undefined): CSSProperties {
  return { '--digits': String(newest ?? 0).length } as CSSProperties
}

function offsetOf(text: string | undefined): number | undefined {
  return text !== undefined && /^\d{1,15}$/.test(text) ? Number(text) : undefined
}

function Nothing(props: { stream: string; isFiltered: boolean; lookFurther: (() => void) | undefined }) {
  const { stream, isFiltered, lookFurther } = props
  if (lookFurther !== undefined) {
    return (
      <Empty
        title="No match so far"
        actions={
          <Button variant="default" onClick={lookFurther}>
            Search older events
          </Button>
        }
      >
        The data of events isn’t searched. New events that match show up here.
      </Empty>
    )
  }
  if (isFiltered)
    return (
      <Empty title="No matching events">
        The data of events isn’t searched. New events that match show up here.
      </Empty>
    )
  return (
    <Empty title="No events yet" actions={<PublishButton stream={stream} />}>
      They show up here as soon as they are published.
    </Empty>
  )
}

/** What is looked for stands in the address. */
function Filter({ isLive }: { isLive: boolean }) {
  const { type, key, search, tenant, before } = route.useSearch()
  const navigate = route.useNavigate()
  return (
    <div className={css.tools} role="search">
      <form
        onSubmit={(event) => {
          event.preventDefault()
          const form = new FormData(event.currentTarget)
          const text = (name: string): string => String(form.get(name) ?? '').trim()
          void navigate({
            to: '.',
            search: {
              type: text('type'),
              [text('key') === key ? 'key' : 'search']: text('key'),
              tenant: text('tenant'),
              before: text('before'),
            },
          })
        }}
      >
        <TextInput name="type" defaultValue={type} placeholder="Type, such as order.*" aria-label="Type" />
        <TextInput name="key" defaultValue={key ?? search} placeholder="Key" aria-label="Key" />
        <TextInput name="tenant" defaultValue={tenant} placeholder="Tenant" aria-label="Tenant" />
        <TextInput
          name="before"
          defaultValue={before}
          placeholder="Before offset"
          aria-label="Before offset"
          inputMode="numeric"
          pattern="\d*"
        />
        <Button type="submit" variant="default" size="sm">
          Search
        </Button>
        {[type, key, search, tenant, before].some((part) => part !== undefined) && (
          <Button variant="subtle" size="sm" onClick={() => void navigate({ to: '.', search: {} })}>
            Clear
          </Button>
        )}
      </form>
      <div className={before === undefined ? css.live : undefined}>
        {before === undefined && (
          <Status tone={isLive ? 'good' : 'warn'}>{isLive ? 'Live' : 'Reconnecting'}</Status>
        )}
      </div>
    </div>
  )
}
