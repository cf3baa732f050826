import { useQuery } from '@tanstack/react-query'
import { Link, useSearch } from '@tanstack/react-router'
import type { ReactNode } from 'react'
import { client, type Attempt, type Delivery, type Webhook } from '../../api.ts'
import { Action } from '../../parts/action.tsx'
import { Snippet } from '../../parts/copy.tsx'
import { DeliveryState } from '../../parts/delivery-state.tsx'
import { fullTime } from '../../parts/format.ts'
import { recoveryWords } from '../../parts/health-words.ts'
import { Json } from '../../parts/json.tsx'
import { mayPassDead } from '../../parts/recovery.ts'
import { ExactBody } from '../../parts/sent-request.tsx'
import { Answer } from '../../parts/states.tsx'
import table from '../../parts/table.module.css'
import { useBlocker } from '../../parts/use-blocker.ts'
import { useStandstill } from '../../parts/use-standstill.ts'
import { hasOwnFormat } from '../../parts/webhook-formats.ts'
import { When } from '../../parts/when.tsx'
import { useMay, useOwnTenant } from '../../shell/grant.ts'
import { AttemptDetails } from './attempt-details.tsx'
import { CopyAsCurl } from './copy-as-curl.tsx'
import { Receipts } from './receipts.tsx'
import css from './webhook.module.css'
import { Dialog } from '../../parts/dialog.tsx'

interface DeliveryProps {
  webhook: Webhook
  /** The event's; undefined: none is open. */
  offset: number | undefined
  close: () => void
}

/** Why there is no attempt. */
const without: Record<Delivery['state'], string> = {
  delivered: 'The log no longer has it.',
  retrying: 'The log no longer has any.',
  dead: 'The log no longer has any.',
  waiting: 'None yet.',
  skipped:
    'The event doesn’t match the webhook’s types or filter, or comes before the place where the webhook began. Or a seek has skipped it: only then can you send it.',
}

const sendWords = { delivered: 'Send again', retrying: 'Retry now', dead: 'Retry now', skipped: 'Send now' }

/** What became of one event: each attempt with its answer, and the data that was sent. */
export function DeliveryDialog({ webhook, offset, close }: DeliveryProps) {
  return (
    <Dialog opened={offset !== undefined} onClose={close} title={`Event ${offset ?? ''}`} size="xl">
      {offset !== undefined && <Details webhook={webhook} offset={offset} />}
    </Dialog>
  )
}

function Details({ webhook, offset }: { webhook: Webhook; offset: number }) {
  const { id, stream } = webhook
  const standstill = useStandstill(webhook)
  const warnsOfOrder = useMay()('manage') && standstill === null && mayPassDead(webhook)
  const isBound = useOwnTenant() !== null
  const isOwn = hasOwnFormat(webhook)
  const delivery = useQuery({
    queryKey: ['webhook', id, 'delivery', offset],
    queryFn: ({ signal }) => client.webhooks.delivery(id, offset, { signal }),
  })
  const attempts = useQuery({
    queryKey: ['webhook', id, 'attempts', 'of', offset],
    queryFn: ({ signal }) => client.webhooks.attempts(id, { offset, limit: 50, signal }),
  })
  return (
    <Answer query={delivery}>
      {({ messageId, type, key, state, publishedAt, trouble, receipts, dataText, body }) => (
        <div className={css.delivery}>
          <p className={css.facts}>
            <strong>{type ?? 'The event was deleted'}</strong>
            <DeliveryState state={state} />
            {trouble?.nextRequestAt && standstill === null && (
              <span>
                next attempt <When at={trouble.nextRequestAt} expected />
              </span>
            )}
            {key !== null && (
              <span>
                key{' '}
                <Link to="/webhooks/$id" params={{ id }} search={{ key }}>
                  {key}
                </Link>
              </span>
            )}
            {publishedAt !== null && <span>{fullTime(new Date(publishedAt))}</span>}
          </p>
          {state === 'waiting' && <WaitsFor webhook={webhook} delivery={{ offset, key }} />}
          {state === 'delivered' && <Repeats attempts={attempts.data?.attempts ?? []} receipts={receipts} />}
          {trouble?.formatError !== undefined && (
            <section className={css.answer}>
              <h3>The format has failed</h3>
              <pre tabIndex={0}>{trouble.formatError}</pre>
            </section>
          )}
          {type !== null && <Receipts state={state} receipts={receipts} />}
          {messageId !== null && state !== 'skipped' && (
            <section>
              <h3>webhook-id</h3>
              <Snippet text={messageId} label="the webhook-id" />
            </section>
          )}
          <section>
            <h3>Attempts</h3>
            <Answer query={attempts} rows={2}>
              {({ attempts: found }) =>
                found.length === 0 ? (
                  <p className={table.quiet}>
                    {trouble?.attempts !== 0
                      ? without[state]
                      : state === 'dead'
                        ? `None: ${trouble.error}.`
                        : 'None yet.'}
                    {state === 'skipped' && isOwn && ' Or the webhook’s format has skipped it.'}
                  </p>
                ) : (
                  <ol className={css.attempts}>
                    {found.map((attempt, index) => (
                      <li key={attempt.id}>
                        <AttemptDetails attempt={attempt} isOpen={index === 0} />
                      </li>
                    ))}
                  </ol>
                )
              }
            </Answer>
            {attempts.data?.next && <p>Only the latest {attempts.data.attempts.length} are shown.</p>}
          </section>
          {dataText !== null && !(isOwn && isBound) && (
            <section>
              <h3>{isOwn ? 'Data of the event, before the format' : 'Data'}</h3>
              <Json text={dataText} />
            </section>
          )}
          {body !== undefined && state !== 'skipped' && <ExactBody body={body} />}
          {type !== null && <CopyAsCurl webhook={webhook} offset={offset} />}
          {warnsOfOrder && state !== 'waiting' && <p>{recoveryWords.unordered}</p>}
          <p className={css.buttons}>
            {standstill !== null && <span>{standstill}</span>}
            {standstill === null && state !== 'waiting' && (
              <Action
                run={() => client.webhooks.retry(id, offset, { early: true })}
                done={`Event ${offset} is queued for sending.`}
              >
                {sendWords[state]}
              </Action>
            )}
            {(state === 'retrying' || state === 'waiting') && (
              <Action
                run={() => client.webhooks.giveUp(id, offset)}
                done={`Event ${offset} was given up.`}
                ask={{
                  title: `Give up on event ${offset}?`,
                  body: 'This gives up 1 event. It is no longer sent, and the events behind it go on. You can send it later, as long as the stream keeps it.',
                  confirm: 'Give up 1 event',
                  danger: true,
                }}
              >
                Give up
              </Action>
            )}
            {!isBound && (
              <Link to="/streams/$stream" params={{ stream }} search={{ event: String(offset) }}>
                Show in the stream
              </Link>
            )}
          </p>
        </div>
      )}
    </Answer>
  )
}

/** The answer to "you sent it twice". */
function Repeats({ attempts, receipts }: { attempts: Attempt[]; receipts: Delivery['receipts'] }): ReactNode {
  const logged = attempts.filter(({ outcome }) => outcome === 'delivered').length
  const accepted = Math.max(logged, receipts.length)
  if (attempts.length < 2 && accepted < 2 && !receipts.some(({ attempt }) => attempt > 1)) return null
  return (
    <p>
      <b>It was sent more than once.</b>{' '}
      {accepted > 1
        ? `The endpoint accepted it ${accepted} times, as happens after “Send again” or a replay.`
        : 'An earlier request failed. If it reached the endpoint, it may still have been processed.'}{' '}
      Receivers can recognize a repeat by its id.
    </p>
  )
}

function WaitsFor(props: { webhook: Webhook; delivery: Pick<Delivery, 'offset' | 'key'> }): ReactNode {
  const { webhook, delivery } = props
  const { id, ordering, rateLimit } = webhook
  const isSending = useStandstill(webhook) === null
  const search = useSearch({ from: '/webhooks/$id' })
  const earlier = useBlocker(client, webhook, delivery)
  if (earlier === undefined) return null
  if (earlier === null)
    return isSending && <p>It waits for its turn{rateLimit !== null && `, at ${rateLimit} per second`}.</p>
  const { offset, type, trouble } = earlier
  return (
    <p>
      It waits for{' '}
      <Link to="/webhooks/$id" params={{ id }} search={{ ...search, event: String(offset) }}>
        event {offset}
        {type !== null && ` (${type})`}
      </Link>
      , which {ordering === 'key' && 'has the same key and '}is being retried.{' '}
      {isSending && trouble?.nextRequestAt && (
        <>
          Its next attempt is <When at={trouble.nextRequestAt} expected />.
        </>
      )}
    </p>
  )
}
