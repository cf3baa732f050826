import { useQuery } from '@tanstack/react-query'
import { getRouteApi, Link } from '@tanstack/react-router'
import type { ReactNode } from 'react'
import { client, type Run } from '../../api.ts'
import { Copy } from '../../parts/copy.tsx'
import { span } from '../../parts/format.ts'
import { Json } from '../../parts/json.tsx'
import { linkToRun } from '../../parts/link-to-run.ts'
import { Page, Panel } from '../../parts/page.tsx'
import { RunState } from '../../parts/run-state.tsx'
import { Answer } from '../../parts/states.tsx'
import { stillTrue } from '../../parts/still-true.ts'
import { TenantLink } from '../../parts/tenant-link.tsx'
import { When } from '../../parts/when.tsx'
import facts from '../webhook/webhook.module.css'
import { Attempts } from './attempts.tsx'
import { Logs } from './logs.tsx'
import { Output } from './output.tsx'
import { RetryOutlook } from './retry-outlook.tsx'
import { RunActions } from './run-actions.tsx'
import css from './run.module.css'
import { Timeline } from './timeline.tsx'
import { refreshMs } from './use-run-query.ts'

const route = getRouteApi('/jobs/$job/runs/$id')

/** One run: what it waits for or why it failed, its steps, logs and output, its input and its result. */
export function RunPage(): ReactNode {
  const { job, id } = route.useParams()
  const found = useQuery({
    queryKey: ['run', job, id],
    // in this order, so that a run that has ended has all of its steps
    queryFn: async ({ signal }) => ({
      run: await client.job(job).get(Number(id), { signal }),
      steps: await client.job(job).steps(Number(id), { signal }),
    }),
    // the buttons must not act on the run that was shown before
    placeholderData: undefined,
    refetchInterval: ({ state }) => refreshMs[state.data?.run.state ?? 'waiting'],
  })
  const known = stillTrue(found)
  return (
    <Page
      key={id}
      title={`Run ${id}`}
      under={{ label: job, to: '/jobs/$job' }}
      actions={known && <RunActions {...known} />}
    >
      <Answer query={found}>
        {({ run, steps }) => (
          <>
            <Facts run={run} />
            <Attempts run={run}>
              <RetryOutlook run={run} />
              {steps.length > 0 && <Timeline run={run} steps={steps} />}
            </Attempts>
            <Logs run={run} />
            <Output run={run} />
            <div className={css.values}>
              <Value title="Input" text={run.dataText} />
              {run.progress !== null && <Value title="Progress" text={JSON.stringify(run.progress)} />}
              {run.state === 'succeeded' && <Value title="Result" text={JSON.stringify(run.result)} />}
            </div>
          </>
        )}
      </Answer>
    </Page>
  )
}

function Facts({ run }: { run: Run }): ReactNode {
  const { job, state, tenant, attempts, parent, event, hookOf, sentAt, startedAt, dueAt, endedAt } = run
  const keyed = (label: string, key: string | null): ReactNode =>
    key !== null && (
      <span className={facts.about}>
        {label}{' '}
        <Link to="/jobs/$job" params={{ job }} search={{ key }}>
          {key}
        </Link>
      </span>
    )
  return (
    <p className={facts.line}>
      <RunState state={state} />
      <span>
        Sent <When at={sentAt} />
      </span>
      {startedAt && endedAt && <span>Took {span(Date.parse(endedAt) - Date.parse(startedAt))}</span>}
      {run.waitsForLimit !== null && (
        <span className={facts.about}>
          Waits for the shared limit{' '}
          <Link to="/jobs/$job" params={{ job }}>
            {run.waitsForLimit}
          </Link>
        </span>
      )}
      {state === 'queued' && run.waitsForLimit === null && dueAt && (
        <span>
          Due <When at={dueAt} expected />
        </span>
      )}
      {attempts > 1 && <span>{attempts} attempts</span>}
      {run.worker && <span className={facts.about}>Worker {run.worker}</span>}
      {tenant !== null && (
        <span className={facts.about}>
          Tenant <TenantLink tenant={tenant} />
        </span>
      )}
      {keyed('Key', run.key)}
      {keyed('Dedupe key', run.dedupeKey)}
      {parent && (
        <span>
          Called by{' '}
          <Link {...linkToRun(parent)}>
            {parent.job} {parent.id}
          </Link>
        </span>
      )}
      {event && (
        <span className={facts.about}>
          {hookOf === null ? 'Started by' : 'Event'}{' '}
          <Link
            to="/streams/$stream"
            params={{ stream: event.stream }}
            search={{ event: String(event.offset) }}
          >
            {event.type} {event.offset}
          </Link>
        </span>
      )}
      {hookOf !== null && (
        <span>
          Failure hook of <Link {...linkToRun({ job, id: hookOf })}>run {hookOf}</Link>
        </span>
      )}
    </p>
  )
}

function Value({ title, text }: { title: string; text: string }): ReactNode {
  return (
    <Panel title={title} actions={<Copy text={text} label={`Copy the ${title.toLowerCase()}`} />}>
      <Json text={text} />
    </Panel>
  )
}
