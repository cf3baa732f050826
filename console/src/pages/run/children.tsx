import { useInfiniteQuery } from '@tanstack/react-query'
import { Link } from '@tanstack/react-router'
import type { ReactNode } from 'react'
import { client, type Run, type RunStep } from '../../api.ts'
import { Action } from '../../parts/action.tsx'
import { count } from '../../parts/format.ts'
import { linkToRun } from '../../parts/link-to-run.ts'
import { More } from '../../parts/more.tsx'
import { RunState } from '../../parts/run-state.tsx'
import { Answer } from '../../parts/states.tsx'
import { Status, type Tone } from '../../parts/status.tsx'
import { runsOf } from '../jobs/run-count.ts'
import list from '../stream/event-deliveries.module.css'
import css from './record.module.css'

type Counts = NonNullable<RunStep['children']>

/** The runs of a `callMany`: how many are in each state, and a list that begins with those that have failed. */
export function Children({ run, step, counts }: { run: Run; step: string; counts: Counts }): ReactNode {
  const { job, id, endedAt } = run
  const { total, started, succeeded, failed, cancelled } = counts
  const underWay = started - succeeded - failed - cancelled
  const parts: [Tone, number, string][] = [
    ['bad', failed, 'failed'],
    ['warn', cancelled, 'cancelled'],
    ['good', succeeded, 'succeeded'],
    ['busy', underWay, 'under way'],
    ['off', total - started, 'not started'],
  ]
  const shown = parts.filter(([, number]) => number > 0)
  const children = useInfiniteQuery({
    queryKey: ['run', job, id, 'children', step, underWay > 0],
    queryFn: ({ pageParam, signal }) =>
      client.job(job).children(id, step, { cursor: pageParam, limit: 10, signal }),
    initialPageParam: undefined as string | undefined,
    getNextPageParam: ({ next }) => next ?? undefined,
  })
  return (
    <div className={css.children}>
      <div className={css.bar} aria-hidden>
        {shown.map(([tone, number]) => (
          <span key={tone} style={{ flexGrow: number, background: `var(--${tone}-dot)` }} />
        ))}
      </div>
      <div className={css.counts}>
        {shown.map(([tone, number, words]) => (
          <Status key={tone} tone={tone}>
            {count(number)} {words}
          </Status>
        ))}
        {endedAt !== null && underWay > 0 && (
          <Action
            run={() => client.job(job).cancel(id)}
            done="No children are left."
            ask={{
              title: `Cancel the children of run ${id}?`,
              body: `This ends ${runsOf(unfinishedOf(run))} of its step.callMany, and no more start.`,
              confirm: 'End them',
              danger: true,
            }}
          >
            Cancel children
          </Action>
        )}
      </div>
      <Answer query={children} rows={2}>
        {({ pages }) => (
          <ul className={list.list}>
            {/* one that ends between two pages is on both */}
            {[
              ...new Map(
                pages.flatMap((page) => page.children).map((child) => [child.index, child]),
              ).values(),
            ].map((child) => (
              <li key={child.index}>
                {child.isKept ? (
                  <Link {...linkToRun(child)}>
                    {child.job} {child.id} <span>input {count(child.index)}</span>
                  </Link>
                ) : (
                  <span>Input {count(child.index)}</span>
                )}
                {child.state === 'running' ? (
                  <Status tone="busy">Under way</Status>
                ) : (
                  <RunState state={child.state} />
                )}
                {child.error !== null && <small>{child.error}</small>}
              </li>
            ))}
          </ul>
        )}
      </Answer>
      <More query={children} />
    </div>
  )
}

/** How many runs all `callMany` steps of a run have under way. */
export function unfinishedOf({ children }: Run): number {
  return children ? children.started - children.succeeded - children.failed - children.cancelled : 0
}
