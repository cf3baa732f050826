import { useInfiniteQuery } from '@tanstack/react-query'
import { Link } from '@tanstack/react-router'
import type { ReactNode } from 'react'
import { client, hasCode } from '../../api.ts'
import { linkToRun } from '../../parts/link-to-run.ts'
import { More } from '../../parts/more.tsx'
import { RunState } from '../../parts/run-state.tsx'
import { Answer } from '../../parts/states.tsx'
import { useSeesAll } from '../../shell/grant.ts'
import css from './event-deliveries.module.css'

/** The runs that an event has started. */
export function EventRuns({ stream, offset }: { stream: string; offset: number }): ReactNode {
  const isOperator = useSeesAll()
  const runs = useInfiniteQuery({
    queryKey: ['event', stream, offset, 'runs'],
    queryFn: ({ pageParam, signal }) => client.runs({ stream, offset, cursor: pageParam, signal }),
    initialPageParam: undefined as string | undefined,
    getNextPageParam: ({ next }) => next ?? undefined,
    enabled: isOperator,
  })
  // a server may not have the routes of jobs
  if (!isOperator || hasCode(runs.error, 'NOT_FOUND')) return null
  return (
    <section>
      <h3 className={css.title}>Runs</h3>
      <Answer query={runs} rows={2}>
        {({ pages }) => {
          const found = pages.flatMap((page) => page.runs)
          if (found.length === 0) return <p className={css.none}>No run of this event is kept.</p>
          return (
            <ul className={css.list}>
              {found.map((run) => (
                <li key={run.id}>
                  <Link {...linkToRun(run)}>
                    {run.job} <span>{run.id}</span>
                  </Link>
                  <RunState state={run.state} />
                  {run.error !== null && <small>{run.error}</small>}
                </li>
              ))}
            </ul>
          )
        }}
      </Answer>
      <More query={runs} />
    </section>
  )
}
