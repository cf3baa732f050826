import { useQuery } from '@tanstack/react-query'
import { verifyWebhook } from 'millrace/webhooks'
import { Json } from '../../parts/json.tsx'
import { Status } from '../../parts/status.tsx'
import { When } from '../../parts/when.tsx'
import css from './start.module.css'
import type { Arrival } from './use-arrivals.ts'

const shownHeaders = ['webhook-id', 'webhook-timestamp', 'webhook-signature']

interface Checking {
  secret: string | undefined
  /** Whether it has to be signed with that secret. */
  isOwn: (arrival: Arrival) => boolean
}

/** The deliveries that came, as the receiver got them. */
export function Arrivals({ received, ...checking }: { received: Arrival[] } & Checking) {
  return (
    <section className={css.arrivals} aria-label="Received deliveries" aria-live="polite">
      {received.length === 0 && (
        <div className={css.quietly}>
          <div className={css.ripple} />
          <p>
            The receiver is listening.
            <br />
            Deliveries show up here as they arrive.
          </p>
        </div>
      )}
      {received.map((arrival) => (
        <ArrivalCard key={arrival.number} arrival={arrival} {...checking} />
      ))}
    </section>
  )
}

function ArrivalCard({ arrival, ...checking }: { arrival: Arrival } & Checking) {
  const { at, headers, body } = arrival
  return (
    <article className={css.arrival}>
      <div className={css.arrivalHead}>
        <h3>
          POST /receiver <span style={{ fontWeight: 400 }}>{speed(arrival)}</span>
        </h3>
        <Signature arrival={arrival} {...checking} />
        <When at={at} />
      </div>
      <dl className={css.headers}>
        {shownHeaders.map((name) => (
          <div key={name} style={{ display: 'contents' }}>
            <dt>{name}</dt>
            <dd title={headers[name]}>{headers[name]}</dd>
          </div>
        ))}
      </dl>
      <Json text={body} />
    </article>
  )
}

/** From the publish to here. */
function speed({ at, body }: Arrival): string {
  const { timestamp } = JSON.parse(body) as { timestamp?: string }
  const ms = Date.parse(at) - Date.parse(timestamp ?? '')
  return ms >= 0 && ms < 60_000 ? `${ms} ms after it was published` : ''
}

/** What a receiver does first; this page can do it while it knows the secret. */
function Signature({ arrival, secret, isOwn }: { arrival: Arrival } & Checking) {
  const { number, headers, body } = arrival
  const { data } = useQuery({
    queryKey: ['signature', number, secret],
    queryFn: () =>
      verifyWebhook({ secret, headers, body }).then(
        () => true,
        () => false,
      ),
    enabled: secret !== undefined,
    refetchInterval: false,
    staleTime: Infinity,
  })
  if (data === undefined || (!data && !isOwn(arrival))) return null
  return <Status tone={data ? 'good' : 'bad'}>{data ? 'Signature valid' : 'Signature invalid'}</Status>
}
