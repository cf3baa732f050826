import { useInfiniteQuery } from '@tanstack/react-query'
import { Link } from '@tanstack/react-router'
import IconPlayerPlay from '@tabler/icons-react/icons/IconPlayerPlay'
import type { ReactNode } from 'react'
import { client, type JobStats } from '../../api.ts'
import { Snippet } from '../../parts/copy.tsx'
import { span } from '../../parts/format.ts'
import { More } from '../../parts/more.tsx'
import { Page, Panel } from '../../parts/page.tsx'
import { Answer, Empty } from '../../parts/states.tsx'
import { Status } from '../../parts/status.tsx'
import table from '../../parts/table.module.css'
import { failuresOf, rateOf, runCount, triggersOf } from './job-figures.ts'
import css from './jobs.module.css'

const wideNumber = `${table.number} ${table.wide}`
const example = `app.job('welcome', {}, ({ data }) => sendEmail(data))`

/** All jobs, with their rate, failures and duration. */
export function JobsPage(): ReactNode {
  const jobs = useInfiniteQuery({
    queryKey: ['jobs'],
    queryFn: ({ pageParam, signal }) => client.jobs({ cursor: pageParam, limit: 50, signal }),
    initialPageParam: undefined as string | undefined,
    getNextPageParam: ({ next }) => next ?? undefined,
  })
  return (
    <Page title="Jobs">
      <Panel>
        <Answer query={jobs}>{({ pages }) => <List jobs={pages.flatMap((page) => page.jobs)} />}</Answer>
        <More query={jobs} />
      </Panel>
    </Page>
  )
}

function List({ jobs }: { jobs: JobStats[] }): ReactNode {
  if (jobs.length === 0)
    return (
      <Empty
        icon={<IconPlayerPlay size={20} />}
        title="No jobs yet"
        actions={<Snippet text={example} label="the code" />}
      >
        Declare one in your app. It shows up here once the app has run.
      </Empty>
    )
  return (
    <table className={table.table}>
      <thead>
        <tr>
          <th>Name</th>
          <th className={table.number}>Rate</th>
          <th className={table.number}>Failures</th>
          {['Duration', 'Queued', 'Running', 'Waiting'].map((label) => (
            <th key={label} className={wideNumber}>
              {label}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>
        {jobs.map((job) => (
          <Row key={job.name} job={job} />
        ))}
      </tbody>
    </table>
  )
}

function Row({ job }: { job: JobStats }): ReactNode {
  const { name, handled, paused, recent } = job
  return (
    <tr>
      <td className={css.name}>
        <Link className={table.main} to="/jobs/$job" params={{ job: name }}>
          {name}
        </Link>
        <small>
          {!handled ? (
            <Status tone="warn">Nobody handles this job</Status>
          ) : paused ? (
            <Status tone="off">Paused</Status>
          ) : (
            triggersOf(job)
          )}
        </small>
      </td>
      <td className={table.number}>{rateOf(job)}</td>
      <td className={`${table.number} ${recent.failed > 0 ? table.error : table.quiet}`}>
        {failuresOf(job)}
      </td>
      <td className={wideNumber}>{recent.medianMs === null ? '–' : span(recent.medianMs)}</td>
      {(['queued', 'running', 'waiting'] as const).map((state) => (
        <td key={state} className={`${wideNumber} ${job[state] === 0 ? table.quiet : ''}`}>
          {runCount(job, job[state])}
        </td>
      ))}
    </tr>
  )
}
