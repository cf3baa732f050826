import { useMutation, useQuery } from '@tanstack/react-query'
import { locationIn } from '../../parts/format.ts'
import { Json } from '../../parts/json.tsx'
import { Status, type Tone } from '../../parts/status.tsx'
import { refresh, useAccess, type Attempt, type Delivery } from '../api.ts'
import { Ago } from '../parts/ago.tsx'
import { Button } from '../parts/button.tsx'
import list from '../parts/list.module.css'
import { Notice } from '../parts/notice.tsx'
import { Snippet } from '../parts/snippet.tsx'
import { Loading, problemText } from '../parts/states.tsx'
import { useTexts } from '../texts/texts.ts'
import css from './endpoint.module.css'

const tones: Record<Attempt['outcome'], Tone> = {
  delivered: 'good',
  retry: 'warn',
  dead: 'bad',
  disabled: 'bad',
}

/** What was sent, what came back each time, and a button to send it again. */
export function DeliveryDetails(props: { endpoint: string; delivery: Delivery; isSending: boolean }) {
  const { endpoint, delivery, isSending } = props
  const { offset, messageId, state, trouble } = delivery
  const t = useTexts()
  const { client, readOnly } = useAccess()
  const { data } = useQuery({
    queryKey: ['endpoint', endpoint, 'delivery', offset],
    async queryFn({ signal }) {
      const [{ dataText, type }, { attempts }] = await Promise.all([
        client.webhooks.delivery(endpoint, offset, { signal }),
        client.webhooks.attempts(endpoint, { offset, limit: 20, signal }),
      ])
      return { dataText, isThere: type !== null, attempts }
    },
  })
  const again = useMutation({
    mutationFn: () => client.webhooks.retry(endpoint, offset),
    onSuccess: refresh,
  })
  if (data === undefined) return <Loading />
  return (
    <div className={list.open}>
      {messageId !== null && (
        <section>
          <h3>webhook-id</h3>
          <Snippet text={messageId} label="webhook-id" />
        </section>
      )}
      <section>
        <h3>{t.data}</h3>
        {data.isThere ? <Json text={data.dataText ?? 'null'} /> : <p>{t.trimmed}</p>}
      </section>
      <section>
        <h3>{t.attempts}</h3>
        {data.attempts.length === 0 && <p className={list.quiet}>{t.noAttempts}</p>}
        <ul className={css.attempts}>
          {data.attempts.map((attempt) => (
            <li key={attempt.id}>
              <AttemptLine attempt={attempt} />
              {locationIn(attempt.error) && <code>{locationIn(attempt.error)}</code>}
              {attempt.answer && <pre tabIndex={0}>{attempt.answer}</pre>}
            </li>
          ))}
        </ul>
      </section>
      {isSending && trouble?.dueAt && (
        <p className={list.quiet}>
          {t.nextAttempt}: <Ago at={trouble.dueAt} expected />
        </p>
      )}
      {isSending && !readOnly && state !== 'waiting' && (
        <div>
          <Button disabled={again.isPending} onClick={() => again.mutate()}>
            {t.sendAgain}
          </Button>
        </div>
      )}
      {again.isSuccess && <Notice title={t.onItsWay} />}
      {again.isError && <Notice tone="bad" title={problemText(t, again.error)} />}
    </div>
  )
}

function AttemptLine({ attempt }: { attempt: Attempt }) {
  const t = useTexts()
  const { outcome, status, error, durationMs, at, attempt: number } = attempt
  const seconds = new Intl.NumberFormat(t.language, {
    style: 'unit',
    unit: durationMs < 1000 ? 'millisecond' : 'second',
    maximumFractionDigits: 1,
  })
  return (
    <div className={css.line}>
      <Status tone={tones[outcome]}>
        {status === null ? (error ?? t.noResponse) : t.answered(status)}{' '}
        {t.after(seconds.format(durationMs < 1000 ? durationMs : durationMs / 1000))}
      </Status>
      <span>
        {t.attempt(number)}, <Ago at={at} />
      </span>
    </div>
  )
}
