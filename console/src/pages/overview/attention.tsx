import { Link } from '@tanstack/react-router'
import type { ReactNode } from 'react'
import type { Overview } from '../../api.ts'
import { causes } from '../../parts/causes.ts'
import { firstLine } from '../../parts/format.ts'
import { Panel } from '../../parts/page.tsx'
import { Status } from '../../parts/status.tsx'
import css from './overview.module.css'
import { WebhookRows } from './webhook-rows.tsx'

/** Webhooks and queues that a person has to look after: whose they are, and why they fail. */
export function Attention({
  failing,
  troubled,
  failingQueues,
}: Pick<Overview, 'failing' | 'troubled' | 'failingQueues'>): ReactNode {
  return (
    <Panel title="Needs attention">
      <ul className={css.rows}>
        <WebhookRows failing={failing} troubled={troubled} />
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
