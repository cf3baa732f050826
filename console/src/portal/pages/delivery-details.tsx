import { useQuery } from '@tanstack/react-query'
import { useState } from 'react'
import { locationIn } from '../../parts/format.ts'
import { Json } from '../../parts/json.tsx'
import { mayPassDead } from '../../parts/recovery.ts'
import { ExactBody, SentRequest } from '../../parts/sent-request.tsx'
import { Status, type Tone } from '../../parts/status.tsx'
import { hasOwnFormat } from '../../parts/webhook-formats.ts'
import { useAccess, type Attempt, type Delivery, type Endpoint } from '../api.ts'
import { Button } from '../parts/button.tsx'
import list from '../parts/list.module.css'
import { NextAttempt } from '../parts/next-attempt.tsx'
import { Notice, Outcome, type NoticeProps } from '../parts/notice.tsx'
import { Snippet } from '../parts/snippet.tsx'
import { useTellProblem } from '../parts/problem.tsx'
import { Answer } from '../parts/states.tsx'
import { Time } from '../parts/time.tsx'
import { useEndpointTexts } from '../texts/endpoint-texts.ts'
import { useProblemTexts } from '../texts/problem-texts.ts'
import { useTexts } from '../texts/texts.ts'
import { DeliveryAsCurl } from './copy-as-curl.tsx'
import css from './endpoint.module.css'
import { Receipts } from './receipts.tsx'
import { WaitsFor } from './waits-for.tsx'
import { useAction } from '../../parts/use-action.ts'

const tones: Record<Attempt['outcome'], Tone> = {
  delivered: 'good',
  retry: 'warn',
  dead: 'bad',
  disabled: 'bad',
}

/** One delivery with its data and attempts. */
export function useDelivery(id: string, offset: number, enabled = true) {
  const { client } = useAccess()
  return useQuery({
    queryKey: ['endpoint', id, 'delivery', offset],
    async queryFn({ signal }) {
      const [delivery, { attempts, next }] = await Promise.all([
        client.webhooks.delivery(id, offset, { signal }),
        client.webhooks.attempts(id, { offset, limit: 20, signal }),
      ])
      return { ...delivery, log: attempts, isLogCut: next !== null }
    },
    enabled,
  })
}

/** What was sent, what came back each time, and buttons to send it again or to give it up. */
export function DeliveryDetails(props: {
  endpoint: Endpoint
  delivery: Delivery
  isSending: boolean
  onAction: () => void
}) {
  const { endpoint, delivery, isSending, onAction } = props
  const { id } = endpoint
  // such a format may send another id, and only a part of the data
  const isOwn = hasOwnFormat(endpoint)
  const { offset, messageId, state, trouble } = delivery
  const t = useTexts()
  const words = useEndpointTexts()
  const { client, readOnly } = useAccess()
  const details = useDelivery(id, offset)
  const { data } = details
  const { deliveryChanged } = useProblemTexts()
  const [notice, tell] = useState<NoticeProps>()
  const action = useAction({
    mutationFn: (call: 'retry' | 'giveUp') =>
      call === 'retry'
        ? client.webhooks.retry(id, offset, { early: true })
        : client.webhooks.giveUp(id, offset),
    onMutate: onAction,
    onSuccess(_, call) {
      tell({ title: call === 'retry' ? t.recovery.queued('1') : words.givenUp })
    },
    onError: useTellProblem(tell, { NOT_FOUND: t.trimmed, CONFLICT: deliveryChanged }),
  })
  const canSend = isSending && state !== 'waiting' && trouble?.formatError === undefined
  const canGiveUp = !endpoint.suspended && (state === 'retrying' || state === 'waiting')
  if (data === undefined) return <Answer query={details}>{() => null}</Answer>
  return (
    <div className={list.open}>
      {trouble?.formatError !== undefined && (
        <Notice tone="warn" title={t.notPrepared}>
          <p>{words.keptTrying}</p>
        </Notice>
      )}
      {(state === 'waiting' || (state === 'retrying' && !isSending)) && (
        <WaitsFor endpoint={endpoint} delivery={delivery} />
      )}
      {state === 'skipped' && <Notice tone="warn" title={words.skippedHelp} />}
      {data.type !== null && <Receipts state={data.state} receipts={data.receipts} />}
      {!isOwn && messageId !== null && (
        <section>
          <h3>webhook-id</h3>
          <Snippet text={messageId} label="webhook-id" />
        </section>
      )}
      {!isOwn && (
        <section>
          <h3>{t.data}</h3>
          {data.type !== null ? <Json text={data.dataText ?? 'null'} /> : <p>{t.trimmed}</p>}
        </section>
      )}
      {data.body !== undefined && data.log.length + data.receipts.length > 0 && (
        <ExactBody body={data.body} words={t.sent} />
      )}
      {data.type !== null && <DeliveryAsCurl endpoint={endpoint} offset={offset} />}
      <section>
        <h3>{t.attempts}</h3>
        {data.log.length === 0 && <p className={list.quiet}>{words.noAttempts}</p>}
        <ul className={css.attempts}>
          {data.log.map((attempt, index) => (
            <li key={attempt.id}>
              <AttemptLine attempt={attempt} />
              {attempt.afterTakeover && <p className={list.quiet}>{words.afterTakeover}</p>}
              {locationIn(attempt.error) && <code>{locationIn(attempt.error)}</code>}
              {attempt.answer && <pre tabIndex={0}>{attempt.answer}</pre>}
              {attempt.answer === '' && attempt.outcome === 'delivered' && (
                <p className={list.quiet}>{words.emptyAnswer}</p>
              )}
              {attempt.request && (
                <SentRequest request={attempt.request} isOpen={index === 0} words={t.sent} />
              )}
            </li>
          ))}
        </ul>
        {data.isLogCut && <p className={list.quiet}>{words.onlyLatest(data.log.length)}</p>}
      </section>
      {isSending && trouble?.nextRequestAt && (
        <p className={list.quiet}>
          <NextAttempt at={trouble.nextRequestAt} />
        </p>
      )}
      {!readOnly && canSend && mayPassDead(endpoint) && <p>{t.recovery.unordered}</p>}
      {!readOnly && (canSend || canGiveUp) && (
        <div className={css.buttons}>
          {canSend && (
            <Button isBusy={action.isPending} onClick={() => action.mutate('retry')}>
              {state === 'skipped' ? t.sendNow : t.sendAgain}
            </Button>
          )}
          {canGiveUp && (
            <Button isBusy={action.isPending} onClick={() => action.mutate('giveUp')}>
              {t.giveUp}
            </Button>
          )}
        </div>
      )}
      <Outcome notice={notice} />
    </div>
  )
}

function AttemptLine({ attempt }: { attempt: Attempt }) {
  const t = useTexts()
  const words = useEndpointTexts()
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
        {attempt.early ? words.earlyTry : t.attempt(number)}, <Time at={at} />
      </span>
    </div>
  )
}
