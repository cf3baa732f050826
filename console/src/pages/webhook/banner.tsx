import { Group } from '@mantine/core'
import type { ReactNode } from 'react'
import { client, type Webhook } from '../../api.ts'
import { deliveryCount } from '../../parts/amounts.ts'
import { causes, explainStatus, statusWords } from '../../parts/causes.ts'
import { chatCause } from '../../parts/chat-cause.ts'
import { failingTone } from '../../parts/failing-tone.ts'
import { FailureNotice } from '../../parts/failure-notice.tsx'
import { fullTime } from '../../parts/format.ts'
import { english, recoveryWords, slowdownWords } from '../../parts/health-words.ts'
import { LastAnswer } from '../../parts/last-answer.tsx'
import { Notice } from '../../parts/notice.tsx'
import { useFailure } from '../../parts/recovery.ts'
import { SlowdownReason } from '../../parts/slowdown.tsx'
import { slowdownAdvice } from '../../parts/slowdown-advice.ts'
import { usePause } from '../../parts/use-pause.ts'
import { isChat } from '../../parts/webhook-formats.ts'
import { useNow, When } from '../../parts/when.tsx'
import { Resumption } from '../tenants/tenant-actions.tsx'
import { Actor } from './history.tsx'
import { SendButtons } from './send-buttons.tsx'

/** The main reason why events don't arrive, and the button that sends them. */
export function Banner({ webhook }: { webhook: Webhook }): ReactNode {
  const { id, state, stateReason, suspended, tenant, dead } = webhook
  const failure = useFailure(client, webhook)
  const now = useNow()
  const buttons = <SendButtons webhook={webhook} />
  if (suspended && tenant !== null)
    return (
      <Notice title={`The tenant ${tenant} is suspended`} tone="warn">
        <p>Nothing is sent until it is resumed.</p>
        <Resumption name={tenant}>Resume the tenant</Resumption>
      </Notice>
    )
  if (state === 'active' && failure !== null)
    return (
      <FailureNotice
        failure={failure}
        isChat={isChat(webhook)}
        isPast={webhook.failingSince === null}
        tone={failingTone(webhook, now)}
      >
        {buttons}
        {failure.changedSince && <b>{recoveryWords.changed}</b>}
      </FailureNotice>
    )
  if (state === 'active' && dead === 0) return null
  const cause = failure && (isChat(webhook) ? chatCause : causes[failure.cause])
  const titles = {
    active: `Events given up: ${deliveryCount(webhook, 'dead')}`,
    paused: 'This webhook is paused',
    disabled: stateReason === null ? 'Disabled' : `Disabled: ${stateReason}`,
  }
  return (
    <Notice title={titles[state]} tone={state === 'disabled' ? 'bad' : 'warn'}>
      {state === 'paused' && <PausedBy id={id} />}
      {cause && (
        <p>
          {`${cause.title}. ${cause.advice}`}
          {!isChat(webhook) && explainStatus(statusWords, failure.error)}
        </p>
      )}
      {failure && <LastAnswer failure={failure} />}
      <Group gap="sm">{buttons}</Group>
      {state === 'disabled' && (
        <p>
          “Turn on and send” sends all undelivered events now. “Resume” leaves out those that were given up,
          and retries keep their time.
        </p>
      )}
    </Notice>
  )
}

/** It stands beside the banner, because the refusals that start a slowdown are failures too. */
export function Slowdown({ webhook }: { webhook: Webhook }): ReactNode {
  if (!webhook.slowdown) return null
  return (
    <Notice title={slowdownWords.title} tone="warn">
      <SlowdownReason slowdown={webhook.slowdown} words={english} />
      <p>{slowdownAdvice(webhook)}</p>
    </Notice>
  )
}

function PausedBy({ id }: { id: string }): ReactNode {
  const pause = usePause(client, id)
  if (pause === undefined) return null
  return (
    <p aria-live="off">
      Paused <When at={pause.at} /> ({fullTime(new Date(pause.at))}) by: <Actor by={pause.by} />
    </p>
  )
}
