import { Link } from '@tanstack/react-router'
import type { ReactNode } from 'react'
import type { Overview } from '../api.ts'
import { Advice } from './advice.tsx'
import { DeleteConsumer } from './delete-consumer.tsx'
import { Notice } from './notice.tsx'
import css from './reader-problems.module.css'
import { TenantLink } from './tenant-link.tsx'

type Problem = Overview['readerProblems'][number]

const titles: Record<Problem['problem'], string> = {
  missed: 'Events were deleted before they were read',
  incomplete: 'Tables lack deleted events',
  holds: 'Events are kept past their retention',
  stalled: 'Readers have stopped',
  waits: 'Waiting events will be deleted',
}

/** The server names this many readers for each problem. */
const mostNamed = 10

/** Readers that need attention, with one notice for each problem. */
export function ReaderProblems({ problems }: { problems: Problem[] }): ReactNode {
  return Object.entries(titles).map(([kind, title]) => {
    const alike = problems.filter(({ problem }) => problem === kind)
    return (
      alike.length > 0 && (
        <Notice key={kind} title={title} tone={kind === 'missed' || kind === 'incomplete' ? 'bad' : 'warn'}>
          <ul className={css.problems}>
            {alike.map((found) => (
              <Line key={`${found.stream} ${found.kind} ${found.name} ${found.advice}`} {...found} />
            ))}
            {alike.length >= mostNamed && <li>Only the first {alike.length} are shown.</li>}
          </ul>
        </Notice>
      )
    )
  })
}

function Line({ stream, kind, name, tenant, problem, isManaged, summary, advice }: Problem): ReactNode {
  return (
    <li>
      <p>
        The {kind} <ReaderLink kind={kind} name={name} />
        {tenant !== null && (
          <>
            {' '}
            of <TenantLink tenant={tenant} />
          </>
        )}{' '}
        on{' '}
        <Link to="/streams/$stream/readers" params={{ stream }}>
          {stream}
        </Link>{' '}
        {summary}.
      </p>
      <Advice text={advice} />
      {kind === 'consumer' && tenant === null && !isManaged && problem !== 'missed' && (
        <DeleteConsumer stream={stream} name={name} />
      )}
    </li>
  )
}

/** A consumer has no page of its own. */
export function ReaderLink(
  props: Pick<Problem, 'kind' | 'name'> & { label?: string | undefined },
): ReactNode {
  const { kind, name, label = name } = props
  if (kind === 'consumer') return <strong>{label}</strong>
  return kind === 'job' ? (
    <Link to="/jobs/$job" params={{ job: name }}>
      {label}
    </Link>
  ) : (
    <Link to="/webhooks/$id" params={{ id: name }}>
      {label}
    </Link>
  )
}
