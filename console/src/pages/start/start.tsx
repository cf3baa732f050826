import { Button } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import { Link } from '@tanstack/react-router'
import IconCheck from '@tabler/icons-react/icons/IconCheck'
import { useState, type ReactNode } from 'react'
import { client, hasCode } from '../../api.ts'
import { baseUrl, isInApp } from '../../base.ts'
import { Snippet } from '../../parts/copy.tsx'
import { Page } from '../../parts/page.tsx'
import { say, sayProblem } from '../../parts/toast.ts'
import { useOwnTenant, useMay, useReaches } from '../../shell/grant.ts'
import { Arrivals } from './arrivals.tsx'
import { useArrivals, type Arrival } from './use-arrivals.ts'
import css from './start.module.css'
import { useAction } from '../../parts/use-action.ts'

const stream = 'orders'
const event = { type: 'order.created', key: 'order-1', data: { total: 42, currency: 'EUR' } }

/** The receiver may also get the deliveries of other webhooks. */
const isOwn = ({ body }: Arrival): boolean => body.includes(`"${event.type}"`)

/** From nothing to the first delivery: a webhook, an event, and the event as it arrives. */
export function StartPage() {
  const arrivals = useArrivals()
  const [secret, setSecret] = useState<string>()
  const webhooks = useQuery({
    queryKey: ['webhooks', stream],
    queryFn: ({ signal }) => client.webhooks.list({ stream, signal }),
  })
  const hasReceiver = !hasCode(arrivals.error, 'NOT_FOUND')
  const hasWebhook = (webhooks.data?.webhooks.length ?? 0) > 0
  const hasArrived = arrivals.received.some(isOwn)
  return (
    <Page
      title="See your first event arrive"
      lead="Millrace stores events in your Postgres and delivers them to webhooks: signed, in order and with retries. Try it in two clicks."
    >
      <div className={css.columns}>
        <ol className={css.steps}>
          <AddWebhook done={hasWebhook} hasReceiver={hasReceiver} onSecret={setSecret} />
          <PublishEvent done={hasArrived} ready={hasWebhook} />
          <Step title="Next steps" done={false}>
            <p>Publish from your own app, in the same transaction that stores the order.</p>
            <Snippet text={appCode} label="the code" />
            <div className={css.buttons}>
              <Button
                renderRoot={(props) => <Link to="/streams/$stream" params={{ stream }} {...props} />}
                variant="default"
              >
                Look at the stream
              </Button>
              {/* an app that mounts the API has no such page */}
              {!isInApp && (
                <Button component="a" href={`${baseUrl}/docs`} variant="subtle">
                  The HTTP API
                </Button>
              )}
            </div>
          </Step>
        </ol>
        {hasReceiver && <Arrivals received={arrivals.received} secret={secret} isOwn={isOwn} />}
      </div>
    </Page>
  )
}

const appCode = `const app = defineApp()
const events = app.stream('orders')

await db.transaction(async (tx) => {
  await tx.insert(orders).values(order)
  await events.publish(
    { type: 'order.created', key: order.id, data: order },
    { tx },
  )
})`

/** Like `useMay`, for a key that may be limited to other streams. */
function useMayHere(): ReturnType<typeof useMay> {
  const may = useMay()
  return useReaches(stream) ? may : () => false
}

function Step({ title, done, children }: { title: string; done: boolean; children: ReactNode }) {
  return (
    <li className={css.step} data-done={done || undefined}>
      <h2>
        <span className={css.mark}>{done && <IconCheck size={14} aria-label="Done" />}</span>
        {title}
      </h2>
      {children}
    </li>
  )
}

function AddWebhook(props: { done: boolean; hasReceiver: boolean; onSecret: (secret: string) => void }) {
  const { done, hasReceiver, onSecret } = props
  const may = useMayHere()
  const url = `${baseUrl}/receiver`
  const allTenants = useOwnTenant() === null
  const { mutate, isPending } = useAction({
    mutationFn: () => client.webhooks.create({ stream, url, allTenants }),
    onSuccess: ({ secret }) => onSecret(secret),
    onError: sayProblem,
  })
  return (
    <Step title="Add a webhook" done={done}>
      <p>
        {hasReceiver
          ? 'A webhook sends the events of a stream to a URL. This one is for the stream “orders”, and this server has a receiver to try it with.'
          : 'A webhook sends the events of a stream to your URL. This one is for the stream “orders”.'}
      </p>
      {!done && may('manage', 'read') && (
        <div className={css.buttons}>
          {hasReceiver && (
            <Button size="sm" loading={isPending} onClick={() => mutate()}>
              Send to the built-in receiver
            </Button>
          )}
          <Button
            renderRoot={(props) => <Link to="/webhooks" search={{ add: 'yes', stream }} {...props} />}
            size="sm"
            variant={hasReceiver ? 'subtle' : 'filled'}
          >
            Use my own URL
          </Button>
        </div>
      )}
      <Terminal text={curl('/v1/webhooks', { stream, url })} />
    </Step>
  )
}

function PublishEvent({ done, ready }: { done: boolean; ready: boolean }) {
  const may = useMayHere()
  const { mutate, isPending } = useAction({
    mutationFn: () => client.stream(stream).publish(event),
    onSuccess: () => say('Published.'),
    onError: sayProblem,
  })
  return (
    <Step title="Publish an event" done={done}>
      <p>
        An event has a type and JSON data. Events with the same key arrive in the order you published them.
      </p>
      {may('publish') && (
        <div className={css.buttons}>
          <Button
            size="sm"
            variant={done ? 'default' : 'filled'}
            disabled={!ready}
            loading={isPending}
            onClick={() => mutate()}
          >
            {done ? 'Publish another one' : `Publish ${event.type}`}
          </Button>
        </div>
      )}
      <Terminal text={curl(`/v1/streams/${stream}/events`, event)} />
    </Step>
  )
}

/** The same from a terminal, for who would rather see what goes over the wire. */
function Terminal({ text }: { text: string }) {
  return (
    <details>
      <summary>From a terminal</summary>
      <div>
        <Snippet text={text} label="the command" />
      </div>
    </details>
  )
}

function curl(path: string, body: object): string {
  const text = JSON.stringify(body).replaceAll("'", String.raw`'\''`)
  return `curl ${baseUrl}${path} \\
  -H "authorization: Bearer $MILLRACE_KEY" \\
  -H 'content-type: application/json' \\
  -d '${text}'`
}
