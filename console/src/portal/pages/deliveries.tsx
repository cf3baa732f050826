import { useInfiniteQuery } from '@tanstack/react-query'
import { useState, type ComponentProps, type ReactNode } from 'react'
import { findDeliveries, restOf } from '../../parts/find-deliveries.ts'
import { pastedId } from '../../parts/pasted-id.ts'
import { Status, type Tone } from '../../parts/status.tsx'
import { typesOf } from '../../parts/types-of.ts'
import { useAccess, whileValid, type Delivery, type Endpoint } from '../api.ts'
import { Button } from '../parts/button.tsx'
import { Choices, Select } from '../parts/fields.tsx'
import fields from '../parts/fields.module.css'
import { Fold } from '../parts/fold.tsx'
import list from '../parts/list.module.css'
import { PeriodFields, type Period } from '../parts/period.tsx'
import { Answer, Empty, Found, More } from '../parts/states.tsx'
import { Time } from '../parts/time.tsx'
import { useEndpointTexts } from '../texts/endpoint-texts.ts'
import { useTexts } from '../texts/texts.ts'
import { DeliveryDetails, useDelivery } from './delivery-details.tsx'
import css from './endpoint.module.css'
import { useEventTypes } from './types-field.tsx'

/** The only skipped events that a portal gets are those that it can send. */
type State = Delivery['state']
export const tones: Record<State, Tone> = {
  delivered: 'good',
  waiting: 'off',
  retrying: 'warn',
  dead: 'bad',
  skipped: 'off',
}

/** A key can begin with `evt_`, too, but hardly goes on like a `webhook-id`. */
function filterOf(search: string): { messageId?: string; search?: string } {
  if (search === '') return {}
  return /^evt_[0-9a-f]{32,36}_\d/.test(search) ? { messageId: search } : { search }
}

/** What became of the newest events, each to be opened. */
export function Deliveries(props: {
  endpoint: Endpoint
  /** False: nothing is sent, neither by itself nor by hand. */
  isSending: boolean
  /** Stands beside the heading. */
  action: ReactNode
}) {
  const { endpoint, isSending, action } = props
  const { id } = endpoint
  const t = useTexts()
  const words = useEndpointTexts()
  const { client, readOnly } = useAccess()
  const [state, setState] = useState<'' | State>('')
  const [type, setType] = useState('')
  const [period, setPeriod] = useState<Period>({})
  const [search, setSearch] = useState('')
  const deliveries = useInfiniteQuery({
    queryKey: ['endpoint', id, 'deliveries', state, search, type, period],
    queryFn: ({ pageParam, signal }) =>
      findDeliveries(
        (cursor) =>
          client.webhooks.deliveries(id, {
            ...{ state: state || undefined, cursor, limit: 100, signal },
            ...{ types: type === '' ? undefined : [type], ...period, ...filterOf(search) },
          }),
        pageParam,
      ),
    initialPageParam: undefined as number | undefined,
    getNextPageParam: ({ next }) => next ?? undefined,
    refetchInterval: (query) => whileValid(restOf(query.state.data?.pages)),
  })
  const found = (deliveries.data?.pages ?? []).flatMap((page) => page.deliveries)
  const isFiltered = [state, search, type, period.since, period.until].some(Boolean)
  const [rows, keep] = useKept(found, JSON.stringify([state, search, type, period]))
  const isSettled = deliveries.data !== undefined && !deliveries.isPlaceholderData
  return (
    <>
      <div className={css.tools}>
        <h2>{t.deliveries}</h2>
        {action}
      </div>
      <Fold label={words.searchAndFilter}>
        <Choices
          label={t.deliveries}
          value={state}
          onChange={setState}
          of={[
            ['', t.all],
            ['delivered', t.delivered],
            ['waiting', t.waiting],
            ['retrying', t.retrying],
            ['dead', t.dead],
            ['skipped', t.skipped],
          ]}
        />
        <div className={css.filters}>
          <Search onSearch={setSearch} />
          <TypeFilter endpoint={endpoint} listed={found} value={type} onChange={setType} />
          <PeriodFields value={period} onChange={setPeriod} isFilter />
        </div>
      </Fold>
      <Found count={isFiltered && isSettled ? found.length : undefined} hasMore={deliveries.hasNextPage} />
      <div className={list.list}>
        <Answer query={deliveries}>
          {() =>
            rows.length > 0 ? (
              rows.map((delivery, at) => (
                <Row
                  key={delivery.offset}
                  endpoint={endpoint}
                  delivery={delivery}
                  isSending={isSending}
                  isListed={found.includes(delivery)}
                  onAction={() => keep({ delivery, at })}
                />
              ))
            ) : isFiltered || deliveries.hasNextPage ? (
              <Empty title={t.noneFound}>
                {deliveries.hasNextPage ? words.olderLeft : search !== '' && words.noneFoundHelp}
              </Empty>
            ) : (
              <Empty title={t.noDeliveries}>
                {words.noDeliveriesHelp}{' '}
                {endpoint.lastTest ? words.testsNotListed : !readOnly && !endpoint.suspended && words.tryTest}
              </Empty>
            )
          }
        </Answer>
      </div>
      <More query={deliveries} />
    </>
  )
}

interface Kept {
  delivery: Delivery
  /** Its place in the list. */
  at: number
}

/** Keeps what the customer has acted on in its place until the filter changes, although it may no longer match. */
function useKept(found: Delivery[], filter: string): [rows: Delivery[], keep: (row: Kept) => void] {
  const [kept, setKept] = useState({ filter, rows: [] as Kept[] })
  if (kept.filter !== filter) setKept({ filter, rows: [] })
  const rows = [...found]
  for (const { delivery, at } of kept.rows.toSorted((one, other) => one.at - other.at))
    if (!rows.some(({ offset }) => offset === delivery.offset)) rows.splice(at, 0, delivery)
  return [rows, (row) => setKept({ filter, rows: [...kept.rows, row] })]
}

/** Offers the described types that the endpoint takes, and the listed ones, because a stream needn't describe any. */
function TypeFilter(props: {
  endpoint: Endpoint
  listed: Delivery[]
  value: string
  onChange: (type: string) => void
}): ReactNode {
  const { endpoint, listed, value, onChange } = props
  const t = useTexts()
  const described = typesOf(endpoint, useEventTypes().data)
  const [met, setMet] = useState<string[]>([])
  const types = [...new Set([...met, ...[...described, ...listed].flatMap(({ type }) => type ?? [])])]
  return (
    <Select
      label={t.eventType}
      value={value}
      onChange={(chosen) => {
        setMet(types)
        onChange(chosen)
      }}
    >
      <option value="">{t.all}</option>
      {types.toSorted().map((type) => (
        <option key={type}>{type}</option>
      ))}
    </Select>
  )
}

function Search({ onSearch }: { onSearch: (text: string) => void }) {
  const t = useTexts()
  const words = useEndpointTexts()
  return (
    <form
      className={css.search}
      role="search"
      onSubmit={(event) => {
        event.preventDefault()
        onSearch(pastedId(String(new FormData(event.currentTarget).get('q'))))
      }}
    >
      <input
        className={fields.input}
        type="search"
        name="q"
        aria-label={words.idOrKey}
        placeholder={words.idOrKey}
        maxLength={1024}
        autoComplete="off"
        onChange={({ target }) => target.value === '' && onSearch('')}
      />
      <Button type="submit">{t.search}</Button>
    </form>
  )
}

function Row({ isListed, ...props }: ComponentProps<typeof DeliveryDetails> & { isListed: boolean }) {
  // the list no longer says how a kept one does
  const { data } = useDelivery(props.endpoint.id, props.delivery.offset, !isListed)
  const delivery = isListed ? props.delivery : (data ?? props.delivery)
  const { type, key, publishedAt, trouble } = delivery
  // to the customer, an event whose format fails only waits
  const state = trouble?.formatError === undefined ? delivery.state : 'waiting'
  const t = useTexts()
  const [isOpen, setOpen] = useState(false)
  return (
    <details onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary className={`${list.row} ${list.timed}`}>
        <span className={`${list.name} ${list.mono}`}>
          {type ?? '…'} {key !== null && <span>{key}</span>}
        </span>
        <span className={list.quiet}>{publishedAt !== null && <Time at={publishedAt} />}</span>
        <span className={list.quiet}>
          <Status tone={tones[state]}>{t[state]}</Status>
          {trouble !== null && trouble.status !== null && ` · ${trouble.status}`}
        </span>
      </summary>
      {isOpen && <DeliveryDetails {...props} delivery={delivery} />}
    </details>
  )
}
