import { ActionIcon, SegmentedControl, Tooltip } from '@mantine/core'
import { useQuery, useQueryClient } from '@tanstack/react-query'
import { Link } from '@tanstack/react-router'
import IconX from '@tabler/icons-react/icons/IconX'
import { useState, type ReactNode } from 'react'
import { client, type StoredEvent } from '../../api.ts'
import { Action } from '../../parts/action.tsx'
import { Copy } from '../../parts/copy.tsx'
import { count, fullTime } from '../../parts/format.ts'
import { Hidden } from '../../parts/hidden.tsx'
import { Json } from '../../parts/json.tsx'
import { Answer, Empty } from '../../parts/states.tsx'
import { say } from '../../parts/toast.ts'
import { useMay } from '../../shell/grant.ts'
import { EventDeliveries } from './event-deliveries.tsx'
import { EventRuns } from './event-runs.tsx'
import css from './events.module.css'
import { useStreamRights } from './stream-rights.ts'

/** One event, to the byte. */
export function Inspector(props: {
  stream: string
  offset: number
  close: () => void
  onErased: () => void
}) {
  const { stream, offset, close, onErased } = props
  const { mayManage } = useStreamRights(stream)
  const queries = useQueryClient()
  const event = useQuery({
    queryKey: ['event', stream, offset],
    async queryFn({ signal }) {
      const { events } = await client
        .stream(stream)
        .read({ after: Math.max(0, offset - 1), limit: 1, signal })
      return events.find((found) => found.offset === offset) ?? null
    },
    // it never changes, but somebody may erase it
    refetchInterval: 10_000,
  })
  return (
    <aside
      className={css.inspector}
      aria-label={`Event ${offset}`}
      onKeyDown={({ key }) => key === 'Escape' && close()}
    >
      <div className={css.inspectorHead}>
        <h2>{event.data?.type ?? `Event ${count(offset)}`}</h2>
        <div>
          <Copy text={location.href} label="Copy the link" />
          <Tooltip label="Close">
            <ActionIcon size="sm" onClick={close} aria-label="Close">
              <IconX size={16} />
            </ActionIcon>
          </Tooltip>
        </div>
      </div>
      <div className={css.body}>
        <Answer query={event}>
          {(found) =>
            found === null ? (
              <Empty title="This event is gone">It was deleted, or it belongs to another stream.</Empty>
            ) : (
              <Facts stream={stream} event={found} />
            )
          }
        </Answer>
        {/* also for an event that is gone, because its copies may be left */}
        {mayManage && event.data !== undefined && (
          <div>
            <Action
              run={async () => {
                const erasure = await client.stream(stream).erase([offset])
                queries.setQueryData(['event', stream, offset], null)
                onErased()
                say(`Event ${offset} ${erasure.done ? 'was' : 'is being'} erased.`)
              }}
              ask={{
                title: `Erase event ${offset}?`,
                body: 'This deletes the event, its deliveries and the runs that it has started. Endpoints and consumers keep what they have received. It cannot be undone.',
                confirm: 'Erase',
                danger: true,
              }}
            >
              {event.data === null ? 'Erase its copies' : 'Erase event'}
            </Action>
          </div>
        )}
      </div>
    </aside>
  )
}

function Facts({ stream, event }: { stream: string; event: StoredEvent }) {
  const may = useMay()
  const { offset, key, tenant, publishedAt, headers, dataText } = event
  const [view, setView] = useState('formatted')
  const others = (search: { key: string } | { tenant: string }, label: string): ReactNode => (
    <Link to="/streams/$stream" params={{ stream }} search={{ ...search, event: String(offset) }}>
      {label}
    </Link>
  )
  return (
    <>
      <dl className={css.facts}>
        <dt>Offset</dt>
        <dd>{offset}</dd>
        <dt>Published</dt>
        <dd>{fullTime(publishedAt)}</dd>
        <dt>Key</dt>
        <dd>{key === null ? 'none' : others({ key }, key)}</dd>
        {tenant !== null && (
          <>
            <dt>Tenant</dt>
            <dd>{others({ tenant }, tenant)}</dd>
          </>
        )}
        {Object.entries(headers ?? {}).map(([name, value]) => (
          <div key={name} style={{ display: 'contents' }}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ))}
      </dl>
      <section>
        <div className={css.dataHead}>
          <h3>Data</h3>
          <SegmentedControl
            value={view}
            onChange={setView}
            aria-label="How the data is shown"
            data={[
              { value: 'formatted', label: 'Formatted' },
              { value: 'exact', label: 'Exact bytes' },
            ]}
          />
          <Copy text={dataText} label="Copy the data" />
        </div>
        <Json text={dataText} exact={view === 'exact'} />
      </section>
      <EventRuns stream={stream} offset={offset} />
      {may('manage') && <EventDeliveries stream={stream} offset={offset} />}
      <Hidden what="Deliveries" needs={['manage']} />
    </>
  )
}
