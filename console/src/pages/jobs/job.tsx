import { Button, TextInput } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import { getRouteApi, Link } from '@tanstack/react-router'
import type { ReactNode } from 'react'
import { client, type JobDetails, type JobStats, type Run } from '../../api.ts'
import { Figure, Figures } from '../../parts/figures.tsx'
import { formValues } from '../../parts/form-values.ts'
import { count, span } from '../../parts/format.ts'
import { linkToRun } from '../../parts/link-to-run.ts'
import { Notice } from '../../parts/notice.tsx'
import { Page, Panel, Views } from '../../parts/page.tsx'
import { runStates } from '../../parts/run-state.tsx'
import { Answer } from '../../parts/states.tsx'
import { stillTrue } from '../../parts/still-true.ts'
import { tenantFilter } from '../../parts/tenant-filter.ts'
import { PauseButton } from '../queue/pause-button.tsx'
import facts from '../webhook/webhook.module.css'
import css from '../webhooks/webhooks.module.css'
import { CancelRuns } from './cancel-runs.tsx'
import { Failures } from './failures.tsx'
import { JobActivity } from './job-activity.tsx'
import { failuresOf, rateOf, runCount, triggersOf } from './job-figures.ts'
import { JobOptions } from './job-options.tsx'
import { RunList } from './run-list.tsx'
import { StartRun } from './start-run.tsx'

const route = getRouteApi('/jobs/$job')
const states = Object.keys(runStates) as Run['state'][]

/** A job: how it does, why it fails, and its runs. */
export function JobPage(): ReactNode {
  const { job } = route.useParams()
  const { key, tenant, contains, ...search } = route.useSearch()
  const state = states.find((known) => known === search.state)
  const stats = useQuery({
    queryKey: ['job', job],
    queryFn: ({ signal }) => client.job(job).stats({ signal }),
    // the buttons must not act on the job that was shown before
    placeholderData: undefined,
  })
  const known = stillTrue(stats)
  return (
    <Page
      title={job}
      under={{ label: 'Jobs', to: '/jobs' }}
      actions={
        known && (
          <>
            <PauseButton queue={job} paused={known.paused} />
            <CancelRuns job={job} />
            <StartRun job={known} />
          </>
        )
      }
    >
      <Answer query={stats}>
        {(found) => (
          <>
            <Summary job={found} />
            <Failures job={job} />
            <States job={found} />
            <Filter key={[key, tenant, contains].join('\n')} job={job} />
            <Panel>
              <RunList filter={{ job, state, key, ...tenantFilter(tenant), contains, limit: 50 }} />
            </Panel>
            <JobActivity job={job} />
          </>
        )}
      </Answer>
    </Page>
  )
}

function Summary({ job }: { job: JobDetails }): ReactNode {
  const { spanMs, succeeded, failed, medianMs, p95Ms } = job.recent
  return (
    <>
      <p className={facts.line}>
        <span>{triggersOf(job)}</span>
        <Link to="/queues/$queue" params={{ queue: job.name }}>
          Show its queue
        </Link>
      </p>
      <JobOptions job={job} />
      {!job.handled && (
        <Notice title="Nobody handles this job" tone="warn">
          <p>
            No current deployment declares it. Its runs wait, and none are lost. Deploy an app that declares
            it, or cancel them.
          </p>
        </Notice>
      )}
      {job.paused && (
        <Notice title="This job is paused" tone="warn">
          <p>Its runs wait until you resume it, even after a deploy.</p>
        </Notice>
      )}
      <Figures>
        <Figure label="Rate" hint={spanMs < 60_000 ? undefined : `over ${span(spanMs)}`}>
          {rateOf(job)}
        </Figure>
        <Figure
          label="Failures"
          hint={`of ${count(succeeded + failed)}`}
          tone={failed > 0 ? 'bad' : undefined}
        >
          {failuresOf(job)}
        </Figure>
        <Figure label="Median duration">{medianMs === null ? '–' : span(medianMs)}</Figure>
        <Figure label="95th percentile">{p95Ms === null ? '–' : span(p95Ms)}</Figure>
      </Figures>
    </>
  )
}

function States({ job }: { job: JobStats }): ReactNode {
  const { key, tenant, contains } = route.useSearch()
  const counts: Partial<Record<Run['state'], number>> = (key ?? tenant ?? contains) === undefined ? job : {}
  return (
    <Views label="Runs by state">
      {[undefined, ...states].map((state) => (
        <Link
          key={state ?? ''}
          to="/jobs/$job"
          params={{ job: job.name }}
          search={{ state, key, tenant, contains }}
          resetScroll={false}
          activeOptions={{ exact: true }}
        >
          {state === undefined ? 'All runs' : runStates[state][1]}
          {state && counts[state] ? <span> {runCount(job, counts[state])}</span> : null}
        </Link>
      ))}
    </Views>
  )
}

function Filter({ job }: { job: string }): ReactNode {
  const { state, key, tenant, contains } = route.useSearch()
  const navigate = route.useNavigate()
  const search = (form: FormData): void => {
    const { text, number } = formValues(form)
    const id = number('id')
    if (id !== null) void navigate(linkToRun({ job, id }))
    else
      void navigate({
        to: '.',
        search: { state, key: text('key'), tenant: text('tenant'), contains: text('input') },
        resetScroll: false,
      })
  }
  return (
    <form className={css.filter} role="search" action={search}>
      <TextInput
        name="input"
        defaultValue={contains}
        placeholder="Text in the input"
        aria-label="Text in the input"
        maxLength={256}
      />
      <TextInput name="id" placeholder="Run id" aria-label="Run id" inputMode="numeric" pattern="\d{1,15}" />
      <TextInput
        name="key"
        defaultValue={key}
        placeholder="Key or dedupe key"
        aria-label="Key or dedupe key"
      />
      <TextInput name="tenant" defaultValue={tenant} placeholder="Tenant" aria-label="Tenant" />
      <Button type="submit" variant="default" size="sm">
        Find
      </Button>
      {(key ?? tenant ?? contains) !== undefined && (
        <Button variant="subtle" size="sm" onClick={() => search(new FormData())}>
          Clear
        </Button>
      )}
    </form>
  )
}
