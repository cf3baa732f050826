import { Link } from '@tanstack/react-router'
import { Fragment, type ReactNode } from 'react'
import type { Overview } from '../../api.ts'
import { causes } from '../../parts/causes.ts'
import { chatCause } from '../../parts/chat-cause.ts'
import { failingTone } from '../../parts/failing-tone.ts'
import { splitUrl } from '../../parts/format.ts'
import { slowdownAdvice } from '../../parts/slowdown-advice.ts'
import { Status } from '../../parts/status.tsx'
import { TenantName } from '../../parts/tenant-link.tsx'
import { isChat } from '../../parts/webhook-formats.ts'
import { flakyWords } from '../../parts/webhook-state.tsx'
import { Since, useNow, When } from '../../parts/when.tsx'
import css from './overview.module.css'

type Troubled = Overview['troubled'][number]

const problems: Record<Troubled['problem'], (since: string) => { state: ReactNode; detail: ReactNode }> = {
  slowed: (since) => ({
    state: 'Slowed down',
    detail: (
      <>
        The endpoint’s limit has slowed deliveries for <Since at={since} />
      </>
    ),
  }),
  late: (since) => ({
    state: (
      <>
        <Since at={since} /> behind
      </>
    ),
    detail: (
      <>
        An event has waited <Since at={since} /> for its first attempt
      </>
    ),
  }),
  flaky: () => ({ state: flakyWords, detail: 'Some attempts have failed, and others have succeeded' }),
  retrying: (since) => ({
    state: 'Retrying',
    detail: (
      <>
        An event has waited <Since at={since} /> since an attempt failed
      </>
    ),
  }),
  paused: (since) => ({
    state: 'Paused',
    detail: (
      <>
        Events have waited for <Since at={since} />
      </>
    ),
  }),
  dead: (since) => ({
    state: 'Events given up',
    detail: (
      <>
        An event was given up <When at={since} />
      </>
    ),
  }),
}

/** One row for each webhook, with all of its problems. */
export function WebhookRows({ failing, troubled }: Pick<Overview, 'failing' | 'troubled'>): ReactNode {
  const webhooks = new Map([...failing, ...troubled].map((webhook) => [webhook.id, webhook]))
  return Array.from(webhooks.values(), ({ id, url, tenant }) => {
    const failure = failing.find((one) => one.id === id)
    const own = troubled
      .filter((one) => one.id === id)
      .map(({ problem, since }) => ({ problem, ...problems[problem](since) }))
    return (
      <li key={id}>
        <div>
          <Link to="/webhooks/$id" params={{ id }}>
            {tenant !== null && (
              <>
                <TenantName tenant={tenant} />{' '}
              </>
            )}
            <span className={tenant === null ? undefined : css.address}>
              {splitUrl(url).host}
              {splitUrl(url).path}
            </span>
          </Link>
          <small>
            {failure && (isChat({ url }) ? chatCause : causes[failure.cause]).title}
            {own.map(({ problem, detail }, place) => (
              <Fragment key={problem}>
                {(failure || place > 0) && ' · '}
                {detail}
              </Fragment>
            ))}
            {own.some(({ problem }) => problem === 'slowed') && `. ${slowdownAdvice({ url })}`}
          </small>
        </div>
        {failure ? <Failing {...failure} /> : <Status tone="warn">{own[0]!.state}</Status>}
      </li>
    )
  })
}

function Failing({ state, failingSince }: Overview['failing'][number]): ReactNode {
  const now = useNow()
  if (state === 'disabled' || failingSince === null) return <Status tone="bad">Disabled</Status>
  return (
    <Status tone={failingTone({ state, failingSince }, now)}>
      Failing for <Since at={failingSince} />
    </Status>
  )
}
