import { useInfiniteQuery } from '@tanstack/react-query'
import { Link } from '@tanstack/react-router'
import type { ReactNode } from 'react'
import { client, type ListedRun } from '../../api.ts'
import { span } from '../../parts/format.ts'
import { linkToRun } from '../../parts/link-to-run.ts'
import { More } from '../../parts/more.tsx'
import { RunState } from '../../parts/run-state.tsx'
import { Answer, Empty } from '../../parts/states.tsx'
import table from '../../parts/table.module.css'
import { When } from '../../parts/when.tsx'
import css from './jobs.module.css'

type Filter = Parameters<typeof client.runs>[0]

/** How many pages without a run are skipped before the operator is asked. */
const maxEmptyPages = 50

async function nextRuns(filter: Filter): ReturnType<typeof client.runs> {
  let page = await client.runs(filter)
  for (let left = filter.contains === undefined ? 0 : maxEmptyPages; left > 0; left--) {
    if (page.runs.length > 0 || page.next === null) break
    page = await client.runs({ ...filter, cursor: page.next })
  }
  return page
}

/** The runs of a job, a tenant or a search, the latest first. */
export function RunList({ filter }: { filter: Filter }): ReactNode {
  const isSearch = filter.contains !== undefined
  const query = useInfiniteQuery({
    queryKey: ['runs', filter],
    queryFn: ({ pageParam, signal }) => nextRuns({ ...filter, cursor: pageParam, signal }),
    // a search reads too much to be repeated, and the runs of an earlier one would pass for its matches
    ...(isSearch && { refetchInterval: false, refetchOnWindowFocus: false, placeholderData: undefined }),
    initialPageParam: undefined as string | undefined,
    getNextPageParam: ({ next }) => next ?? undefined,
  })
  // a run that is retried between two pages is on both
  const runs = new Map(query.data?.pages.flatMap((page) => page.runs).map((run) => [run.id, run]))
  return (
    <Answer query={query}>
      {({ pages }) => (
        <>
          {runs.size > 0 ? (
            <Table runs={[...runs.values()]} other={filter.job === undefined ? 'job' : 'tenant'} />
          ) : query.hasNextPage ? (
            <Empty title="No match among the latest runs">
              Older runs may match. A filter by job, state, key or tenant reaches them sooner.
            </Empty>
          ) : (
            <Empty title="No runs found">
              Runs show up when they are sent. By default, they are kept for 7 days after they end, or 30 if
              they fail.
            </Empty>
          )}
          <More query={query} label={isSearch ? 'Search older runs' : undefined} />
          {pages[0]?.capped && (
            <p className={`${table.more} ${table.quiet}`}>
              Thousands of runs are unfinished, and only some are listed. You can find any of them by id, key,
              tenant or input.
            </p>
          )}
        </>
      )}
    </Answer>
  )
}

function Table({ runs, other }: { runs: ListedRun[]; other: 'job' | 'tenant' }): ReactNode {
  return (
    <table className={table.table}>
      <thead>
        <tr>
          <th>Run</th>
          <th className={table.wide}>{other === 'job' ? 'Job' : 'Tenant'}</th>
          <th className={table.narrow}>State</th>
          <th className={`${table.number} ${table.wide}`}>Took</th>
          <th className={table.number}>Sent</th>
        </tr>
      </thead>
      <tbody>
        {runs.map((run) => (
          <tr key={run.id}>
            <td className={css.name}>
              <Link className={table.main} {...linkToRun(run)}>
                {run.id}{' '}
                <span>
                  {run.hookOf === null ? (run.dedupeKey ?? run.key) : `failure hook of ${run.hookOf}`}
                </span>
              </Link>
              {run.dataPreview !== 'null' && <code>{run.dataPreview}</code>}
              {run.error !== null && (
                <small className={run.state === 'cancelled' ? undefined : table.error}>{run.error}</small>
              )}
            </td>
            <td className={table.wide}>{run[other]}</td>
            <td className={table.narrow}>
              <RunState state={run.state} />
            </td>
            <td className={`${table.number} ${table.wide}`}>
              {run.startedAt && run.endedAt && span(Date.parse(run.endedAt) - Date.parse(run.startedAt))}
            </td>
            <td className={`${table.number} ${table.quiet}`}>
              <When at={run.sentAt} />
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  )
}
