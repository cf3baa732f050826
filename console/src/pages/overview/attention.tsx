import { Link } from '@tanstack/react-router'
import type { ReactNode } from 'react'
import type { Overview } from '../../api.ts'
import { causes } from '../../parts/causes.ts'
import { count, firstLine } from '../../parts/format.ts'
import { LeftOut } from '../../parts/left-out.tsx'
import { Panel } from '../../parts/page.tsx'
import { Status } from '../../parts/status.tsx'
import css from './overview.module.css'
import { WebhookRows } from './webhook-rows.tsx'

/** The overview names this many jobs and queues. */
const mostQueues = 10

/** Webhooks and queues that a person has to look after: whose they are, and why they fail. */
export function Attention({
  failing,
  troubled,
  failingQueues,
  troubledCount,
  capped,
}: Pick<Overview, 'failing' | 'troubled' | 'failingQueues' | 'troubledCount' | 'capped'>): ReactNode {
  const more = troubledCount - new Set([...failing, ...troubled].map(({ id }) => id)).size
  const isCapped = capped.includes('troubledCount')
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
      {(more > 0 || isCapped) && (
        <LeftOut>
          {more > 0
            ? `${isCapped ? 'At least ' : ''}${count(more)} more ${more === 1 ? 'webhook needs' : 'webhooks need'} attention.`
            : 'More webhooks may need attention.'}{' '}
          <Link to="/webhooks" search={{ problem: 'any' }}>
            Show all
          </Link>
        </LeftOut>
      )}
      {new Set(failingQueues.map(({ name }) => name)).size >= mostQueues && (
        <LeftOut>
          Only the first {mostQueues} jobs and queues are named. See <Link to="/jobs">all jobs</Link> and{' '}
          <Link to="/queues">all queues</Link>.
        </LeftOut>
      )}
    </Panel>
  )
}
