import type { ReactNode } from 'react'
import { deliveryCount } from '../../parts/amounts.ts'
import { explainStatus } from '../../parts/causes.ts'
import { LastAnswer } from '../../parts/last-answer.tsx'
import { isHeldUp, useFailure } from '../../parts/recovery.ts'
import { SlowdownReason } from '../../parts/slowdown.tsx'
import { usePause } from '../../parts/use-pause.ts'
import { isChat } from '../../parts/webhook-formats.ts'
import { useAccess, type Endpoint } from '../api.ts'
import { NextAttempt } from '../parts/next-attempt.tsx'
import { Notice, Outcome, type NoticeProps } from '../parts/notice.tsx'
import { exactTime, Time } from '../parts/time.tsx'
import { useEndpointTexts } from '../texts/endpoint-texts.ts'
import { useTexts } from '../texts/texts.ts'
import { disabledText } from './disabled-text.ts'
import { describeActor } from './history.tsx'
import { SendButtons } from './send-buttons.tsx'
import type { ActionNotice } from './use-until-outdated.ts'

interface Props {
  endpoint: Endpoint
  /** What became of the last action. */
  notice: ActionNotice | undefined
  tell: (notice: NoticeProps) => void
}

/** The main reason why events don't arrive, and the button that sends them. A good test takes the reason's place. */
export function Banner({ endpoint, notice, tell }: Props): ReactNode {
  const t = useTexts()
  const { readOnly } = useAccess()
  const action = !readOnly && <SendButtons endpoint={endpoint} tell={tell} />
  const isOffering = notice?.test === 'worked' && isHeldUp(endpoint)
  return (
    <>
      {!isOffering && <Reason endpoint={endpoint} action={action} />}
      {endpoint.slowdown && (
        <Notice tone="warn" title={t.slowdown.title}>
          <SlowdownReason slowdown={endpoint.slowdown} words={t} />
          <p>{isChat(endpoint) ? t.slowdown.chatAdvice : t.slowdown.advice}</p>
        </Notice>
      )}
      <Outcome notice={isOffering ? { ...notice, action } : notice} />
    </>
  )
}

function Reason({ endpoint, action }: { endpoint: Endpoint; action: ReactNode }): ReactNode {
  const { id, state, stateReason, suspended, dead, failingSince } = endpoint
  const t = useTexts()
  const words = useEndpointTexts()
  const failure = useFailure(useAccess().client, endpoint)
  if (suspended) return <Notice tone="warn" title={t.suspendedHelp} />
  if (state === 'paused') return <Pause id={id} action={action} />
  const cause = failure && (isChat(endpoint) ? t.chat : t.causes[failure.cause])
  const givenUp = dead > 0 && words.deadCount(deliveryCount(endpoint, 'dead', t.language))
  const isDisabled = state === 'disabled'
  const title = isDisabled ? disabledText(t, words, stateReason) : cause?.title
  if (title === undefined) return givenUp && <Notice tone="warn" title={givenUp} action={action} />
  // the advice for a status that we retry would mislead after one that tells us to stop
  const hasAdvice = cause !== null && !stateReason?.startsWith('answered ')
  const isPast = !isDisabled && failingSince === null
  return (
    <Notice tone={isPast ? 'warn' : 'bad'} title={isPast ? t.recovery.earlier : title} action={action}>
      <p>
        {hasAdvice && isDisabled && `${cause.title}. `}
        {hasAdvice ? cause.advice : (isChat(endpoint) ? t.chat : t).disabledHelp}
        {hasAdvice &&
          failure?.cause === 'server-error' &&
          !isChat(endpoint) &&
          explainStatus(t, failure.error)}
      </p>
      {failure && <LastAnswer failure={failure} />}
      <p aria-live="off">
        {failingSince !== null && words.failingSince(exactTime(failingSince, t.language))}{' '}
        {failure?.changedSince && <b>{t.recovery.changed}</b>} {givenUp}{' '}
        {failure?.nextAttemptAt && <NextAttempt at={failure.nextAttemptAt} />}
      </p>
    </Notice>
  )
}

function Pause({ id, action }: { id: string; action: ReactNode }): ReactNode {
  const t = useTexts()
  const words = useEndpointTexts()
  const pause = usePause(useAccess().client, id)
  return (
    <Notice tone="warn" title={t.paused} action={action}>
      {pause && (
        <p aria-live="off">
          {describeActor(pause.by, words)}, <Time at={pause.at} />
        </p>
      )}
      <p>{words.pausedHelp}</p>
    </Notice>
  )
}
