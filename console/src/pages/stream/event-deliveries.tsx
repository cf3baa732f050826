import { useInfiniteQuery } from '@tanstack/react-query'
import { Link } from '@tanstack/react-router'
import { client } from '../../api.ts'
import { DeliveryState } from '../../parts/delivery-state.tsx'
import { fullTime, splitUrl } from '../../parts/format.ts'
import { More } from '../../parts/more.tsx'
import { Answer } from '../../parts/states.tsx'
import css from './event-deliveries.module.css'

/** Which webhooks an event concerns, and whether each of them got it. */
export function EventDeliveries({ stream, offset }: { stream: string; offset: number }) {
  const deliveries = useInfiniteQuery({
    queryKey: ['event', stream, offset, 'deliveries'],
    queryFn: ({ pageParam, signal }) =>
      client.webhooks.eventDeliveries(stream, offset, { cursor: pageParam, limit: 20, signal }),
    initialPageParam: undefined as string | undefined,
    getNextPageParam: ({ next }) => next ?? undefined,
  })
  return (
    <section>
      <h3 className={css.title}>Deliveries</h3>
      <Answer query={deliveries} rows={2}>
        {({ pages }) => {
          const found = pages.flatMap((page) => page.deliveries)
          if (found.length === 0)
            return (
              <p className={css.none}>
                {deliveries.hasNextPage
                  ? 'This event is for none of the first webhooks.'
                  : 'This event is for none of the existing webhooks. A webhook that was deleted may have received it.'}
              </p>
            )
          return (
            <ul className={css.list}>
              {found.map(({ webhookId, url, state, trouble, receipts, attempts }) => (
                <li key={webhookId}>
                  <Link to="/webhooks/$id" params={{ id: webhookId }} search={{ event: String(offset) }}>
                    {splitUrl(url).host}
                    <span>{splitUrl(url).path}</span>
                  </Link>
                  <DeliveryState state={state} />
                  {receipts.map((receipt) => (
                    <small key={receipt.at}>
                      Response {receipt.status}, {fullTime(new Date(receipt.at))}
                      {receipt.url !== url && `, from ${receipt.url}`}
                    </small>
                  ))}
                  {state === 'delivered' && receipts.length === 0 && (
                    <small>Delivered before Millrace kept receipts</small>
                  )}
                  {state === 'delivered' && attempts > 1 && <small>Needed a retry</small>}
                  {trouble !== null && (
                    <small>{trouble.status === null ? trouble.error : `Response ${trouble.status}`}</small>
                  )}
                </li>
              ))}
            </ul>
          )
        }}
      </Answer>
      <More query={deliveries} />
    </section>
  )
}
