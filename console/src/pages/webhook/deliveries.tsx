import { Button, Checkbox, SegmentedControl } from '@mantine/core'
import { useInfiniteQuery, type UseInfiniteQueryResult } from '@tanstack/react-query'
import { getRouteApi, Link } from '@tanstack/react-router'
import IconSend from '@tabler/icons-react/icons/IconSend'
import type { ReactNode } from 'react'
import { client, type Delivery, type Webhook } from '../../api.ts'
import { Bulk } from '../../parts/bulk.tsx'
import { DeliveryState, deliveryStates } from '../../parts/delivery-state.tsx'
import { findDeliveries, restOf } from '../../parts/find-deliveries.ts'
import { answerLine, fullTime, locationIn, shortTime } from '../../parts/format.ts'
import { recoveryWords } from '../../parts/health-words.ts'
import { More } from '../../parts/more.tsx'
import { Panel } from '../../parts/page.tsx'
import { mayPassDead } from '../../parts/recovery.ts'
import { useSelection } from '../../parts/selection.ts'
import { Answer, Empty } from '../../parts/states.tsx'
import table from '../../parts/table.module.css'
import { useStandstill } from '../../parts/use-standstill.ts'
import { hasOwnFormat } from '../../parts/webhook-formats.ts'
import { When } from '../../parts/when.tsx'
import { useMay, useOwnTenant } from '../../shell/grant.ts'
import { PublishButton } from '../stream/publish.tsx'
import { DataPreview } from './data-preview.tsx'
import { DeliveryDialog } from './delivery.tsx'
import { DeliveryFilter, useDeliveryFilter } from './delivery-filter.tsx'
import css from './webhook.module.css'

const route = getRouteApi('/webhooks/$id')
const states = ['delivered', 'waiting', 'retrying', 'dead', 'skipped'] as const

/** What became of each event, and why some have not arrived. */
export function Deliveries({ webhook }: { webhook: Webhook }) {
  const { id } = webhook
  const isSending = useStandstill(webhook) === null
  const { event, ...search } = route.useSearch()
  const navigate = route.useNavigate()
  const state = states.find((known) => known === search.state)
  const filter = { state, ...useDeliveryFilter() }
  const deliveries = useInfiniteQuery({
    queryKey: ['webhook', id, 'deliveries', filter],
    queryFn: ({ pageParam, signal }) =>
      findDeliveries(
        (cursor) => client.webhooks.deliveries(id, { ...filter, cursor, limit: 100, signal }),
        pageParam,
      ),
    initialPageParam: undefined as number | undefined,
    getNextPageParam: ({ next }) => next ?? undefined,
    refetchInterval: (query) => restOf(query.state.data?.pages),
  })
  return (
    <>
      <div className={css.tools}>
        <SegmentedControl
          value={state ?? ''}
          onChange={(next) => void navigate({ to: '.', search: { ...search, state: next } })}
          aria-label="State"
          data={[
            { value: '', label: 'All' },
            ...states.map((value) => ({ value, label: deliveryStates[value][1] })),
          ]}
        />
        <DeliveryFilter key={Object.values(search).join('\n')} />
      </div>
      <Panel>
        <Answer query={deliveries}>
          {({ pages }) => {
            const found = pages.flatMap((page) => page.deliveries)
            if (found.length > 0) {
              return (
                <>
                  <List webhook={webhook} isSending={isSending} deliveries={found} />
                  <More query={deliveries} />
                </>
              )
            }
            const isFiltered = Object.values(search).length > 0
            return <Nothing webhook={webhook} query={deliveries} isFiltered={isFiltered} />
          }}
        </Answer>
      </Panel>
      <DeliveryDialog
        webhook={webhook}
        offset={event === undefined ? undefined : Number(event)}
        close={() => void navigate({ to: '.', search, replace: true })}
      />
    </>
  )
}

function Nothing(props: {
  webhook: Webhook
  query: UseInfiniteQueryResult<{ pages: unknown[] }>
  isFiltered: boolean
}) {
  const { webhook, query, isFiltered } = props
  if (query.hasNextPage) {
    return (
      <Empty
        icon={<IconSend size={20} />}
        title="No match so far"
        actions={
          <Button
            variant="default"
            loading={query.isFetchingNextPage}
            onClick={() => void query.fetchNextPage()}
          >
            Search older events
          </Button>
        }
      />
    )
  }
  return (
    <Empty
      icon={<IconSend size={20} />}
      title={isFiltered ? 'No matching events' : 'No events yet'}
      actions={!isFiltered && <PublishButton stream={webhook.stream} tenant={webhook.tenant} />}
    >
      Events of the stream show up here, with the state of their delivery.
      {webhook.lastTest && ' Test events don’t.'}
    </Empty>
  )
}

/** The retries and dead letters that can be sent together: only the oldest of each key, or they could pass each other. */
function selectable({ ordering }: Webhook, newestFirst: Delivery[]): number[] {
  const oldest = new Map<string | number, number>()
  for (const { state, key, offset } of newestFirst)
    if (state === 'retrying' || state === 'dead')
      oldest.set({ stream: '', key, none: null }[ordering] ?? offset, offset)
  return [...oldest.values()]
}

function List(props: { webhook: Webhook; isSending: boolean; deliveries: Delivery[] }) {
  const { webhook, isSending, deliveries } = props
  const { id } = webhook
  // the server keeps it from a tenant, because the format may leave some of it out
  const hasData = useOwnTenant() === null || !hasOwnFormat(webhook)
  const canSelect = useMay()('manage') && isSending
  const search = route.useSearch()
  const offsets = canSelect ? selectable(webhook, deliveries) : []
  const selection = useSelection(offsets)
  return (
    <>
      <Bulk
        ids={selection.ids}
        clear={selection.clear}
        actions={[
          {
            label: 'Retry now',
            done: 'Events queued for sending:',
            run: ([offset = 0]) => client.webhooks.retry(id, offset, { early: true }),
          },
        ]}
      />
      {selection.ids.length > 0 && mayPassDead(webhook) && (
        <p className={table.more}>{recoveryWords.unordered}</p>
      )}
      <table className={table.table}>
        <thead>
          <tr>
            {canSelect && (
              <th className={css.checkbox}>
                <Checkbox
                  size="xs"
                  checked={selection.isAll}
                  onChange={selection.toggleAll}
                  aria-label="Select all"
                />
              </th>
            )}
            <th>Event</th>
            <th className={css.key}>Key</th>
            <th className={`${table.narrow} ${table.wide}`}>Published</th>
            <th className={table.narrow}>State</th>
            <th className={table.wide}>Last response</th>
            <th className={`${table.number} ${table.wide}`}>Attempts</th>
            <th className={table.narrow}>Next</th>
          </tr>
        </thead>
        <tbody>
          {deliveries.map(({ offset, type, key, publishedAt, state, trouble, receipts, attempts }) => (
            <tr key={offset}>
              {canSelect && (
                <td className={table.above}>
                  {offsets.includes(offset) && (
                    <Checkbox
                      size="xs"
                      checked={selection.has(offset)}
                      onChange={() => selection.toggle(offset)}
                      aria-label={`Select event ${offset}`}
                    />
                  )}
                </td>
              )}
              <td className={css.event}>
                <Link
                  className={table.main}
                  to="/webhooks/$id"
                  params={{ id }}
                  search={{ ...search, event: String(offset) }}
                >
                  {type ?? 'Event is gone'}
                </Link>{' '}
                <span className={table.quiet}>{offset}</span>
                {hasData && type !== null && <DataPreview id={id} offset={offset} />}
              </td>
              <td className={css.key} title={key ?? undefined}>
                {key}
              </td>
              <td
                className={`${table.narrow} ${table.wide} ${table.quiet}`}
                title={publishedAt === null ? undefined : fullTime(new Date(publishedAt))}
              >
                {publishedAt !== null && shortTime(new Date(publishedAt))}
              </td>
              <td className={table.narrow}>
                <DeliveryState state={state} />
              </td>
              <td className={`${table.cut} ${table.wide}`}>
                {state === 'delivered' && <LastReceipt receipts={receipts} />}
                {trouble?.status ?? trouble?.error}{' '}
                <span className={table.quiet}>
                  {locationIn(trouble?.error) ??
                    answerLine(trouble?.status, trouble?.formatError ?? trouble?.answer)}
                </span>
              </td>
              <td className={`${table.number} ${table.wide}`}>{attempts > 0 && attempts}</td>
              <td className={table.narrow}>
                {isSending && trouble?.nextRequestAt && <When at={trouble.nextRequestAt} expected />}
              </td>
            </tr>
          ))}
        </tbody>
      </table>
    </>
  )
}

function LastReceipt({ receipts }: Pick<Delivery, 'receipts'>): ReactNode {
  const last = receipts.at(-1)
  if (last === undefined) return <span className={table.quiet}>From before receipts</span>
  return (
    <>
      {last.status}{' '}
      <span className={table.quiet} title={`${fullTime(new Date(last.at))}, at ${last.url}`}>
        {shortTime(new Date(last.at))}
        {receipts.length > 1 && `, arrived ${receipts.length} times`}
      </span>
    </>
  )
}
