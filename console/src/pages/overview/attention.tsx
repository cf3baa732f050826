import { Link } from '@tanstack/react-router'
import type { ReactNode } from 'react'
import type { Overview } from '../../api.ts'
import { causes, chatCause } from '../../parts/causes.ts'
import { firstLine, splitUrl } from '../../parts/format.ts'
import { Panel } from '../../parts/page.tsx'
import { Status } from '../../parts/status.tsx'
import { TenantName } from '../../parts/tenant-link.tsx'
import { isChat } from '../../parts/webhook-formats.ts'
import { Since } from '../../parts/when.tsx'
import css from './overview.module.css'

/** Webhooks and queues that a person has to look after: whose they are, and why they fail. */
export function Attention({ overview: { failing, failingQueues } }: { overview: Overview }): ReactNode {
  return (
    <Panel title="Needs attention">
      <ul className={css.rows}>
        {failing.map(({ id, url, tenant, cause, state, failingSince }) => (
          <li key={id}>
            <div>
              <Link to="/webhooks/$id" params={{ id }}>
                {splitUrl(url).host}
                {splitUrl(url).path}
              </Link>
              <small>
                {tenant !== null && (
                  <>
                    <TenantName tenant={tenant} /> ·{' '}
                  </>
                )}
                {(isChat({ url }) ? chatCause : causes[cause]).title}
              </small>
            </div>
            <Status tone="bad">
              {state === 'disabled' || failingSince === null ? (
                'Disabled'
              ) : (
                <>
                  Failing for <Since at={failingSince} />
                </>
              )}
            </Status>
          </li>
        ))}
        {failingQueues.map(({ name, isJob, failure: { cause, error, nextAttemptAt } }) => (
          <li key={`${name} ${nextAttemptAt === null}`}>
            <div>
              {isJob ? (
                <Link
                  to="/jobs/$job"
                  params={{ job: name }}
                  search={{ state: nextAttemptAt === null ? 'failed' : undefined }}
                >
                  Job {name}
                </Link>
              ) : (
                <Link to="/queues/$queue" params={{ queue: name }}>
                  Queue {name}
                </Link>
              )}
              <small>{cause === 'other' ? firstLine(error) : causes[cause].title}</small>
            </div>
            {nextAttemptAt === null ? (
              <Status tone="bad">Gave up</Status>
            ) : (
              <Status tone="warn">Retrying</Status>
            )}
          </li>
        ))}
      </ul>
    </Panel>
  )
}
