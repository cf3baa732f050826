import { Button } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import { Link } from '@tanstack/react-router'
import { useState, type ReactNode } from 'react'
import { client, type EventCount, type JobFailures } from '../../api.ts'
import { Action } from '../../parts/action.tsx'
import { count } from '../../parts/format.ts'
import { linkToRun } from '../../parts/link-to-run.ts'
import { Panel } from '../../parts/page.tsx'
import { Problem } from '../../parts/states.tsx'
import { Status } from '../../parts/status.tsx'
import table from '../../parts/table.module.css'
import { say } from '../../parts/toast.ts'
import { useCountFirst } from '../../parts/use-count-first.tsx'
import { When } from '../../parts/when.tsx'
import { useMay } from '../../shell/grant.ts'
import css from './failures.module.css'
import { runsOf } from './run-count.ts'

type Group = JobFailures['groups'][number]

/** Of each state, until somebody asks for all. */
const shownFirst = 3

const wording = {
  retrying: {
    retry: ['Retry now', 'They skip the pause before their next attempt, which counts like any other.'],
    cancel: [
      'Cancel',
      'No more attempts or steps start, and they can’t be continued. The runs that they have called are cancelled, too.',
      'Cancelled',
    ],
  },
  failed: {
    retry: [
      'Retry',
      'Each continues at the step that failed, with a new set of attempts. One that has started another step since, such as in a catch, fails again. Callers that have failed with them go on too, unless something has closed them, such as a cancellation or onFailure. Each run’s page says what will happen.',
    ],
    cancel: ['Dismiss', 'They stay in the list of runs, but can no longer be retried.', 'Dismissed'],
  },
} as const

/** Why the runs of a job are retrying or have failed. It isn't there if none have. */
export function Failures({ job }: { job: string }): ReactNode {
  const [showsAll, setShowsAll] = useState(false)
  const { data, error, refetch } = useQuery({
    queryKey: ['job', job, 'failures'],
    queryFn: ({ signal }) => client.job(job).failures({ signal }),
    placeholderData: undefined,
    refetchInterval: 10_000,
  })
  if (data === undefined) return error && <Problem error={error} retry={() => void refetch()} />
  const { groups, more, capped } = data
  if (groups.length === 0) return null
  const shown = groups.filter(({ state }, place) => showsAll || groups[place - shownFirst]?.state !== state)
  return (
    <Panel title="Failures by error">
      <ul className={css.groups}>
        {shown.map((group) => (
          <Row
            key={`${group.state} ${group.pattern}`}
            job={job}
            group={group}
            isPart={capped.includes(group.state)}
          />
        ))}
      </ul>
      {shown.length < groups.length ? (
        <div className={table.more}>
          <Button variant="subtle" size="xs" onClick={() => setShowsAll(true)}>
            Show {count(groups.length - shown.length)} more
          </Button>
        </div>
      ) : (
        more > 0 && <p className={`${table.more} ${table.quiet}`}>And {count(more)} rarer errors.</p>
      )}
    </Panel>
  )
}

/** @param isPart the group may have more runs than were counted */
function Row({ job, group, isPart }: { job: string; group: Group; isPart: boolean }): ReactNode {
  const { state, error, runId, at } = group
  const [done, setDone] = useState<number>()
  const may = useMay()
  const { retry, cancel } = wording[state]
  async function countRuns(isConfirmed: boolean): Promise<EventCount> {
    const { groups } = isConfirmed ? await client.job(job).failures() : { groups: [] }
    const now = groups.find((one) => one.state === state && one.pattern === group.pattern) ?? group
    return { events: now.count, capped: isPart }
  }
  const act = (call: 'retryFailures' | 'cancelFailures', past: string) => async (): Promise<void> => {
    try {
      const changed = await client.job(job)[call](group, { onProgress: setDone })
      say(changed === 0 ? 'No run with this error is left.' : `${past} ${runsOf(changed)}.`)
    } finally {
      setDone(undefined)
    }
  }
  const question = ([verb, effect]: readonly string[], runs: string) => ({
    title: `${verb === 'Retry now' ? `Retry ${runs} now` : `${verb} ${runs}`}?`,
    confirm: `${verb!.split(' ')[0]} ${runs}`,
    body: (
      <div className={css.question}>
        <pre tabIndex={0}>{error}</pre>
        <p>
          This applies to all runs with this error, even if its ids or numbers differ. Another HTTP status
          counts as another error. {effect}
        </p>
        {done !== undefined && <p role="status">{count(done)} so far.</p>}
      </div>
    ),
  })
  const cancellation = useCountFirst({
    unit: 'run',
    count: (_, isConfirmed) => countRuns(isConfirmed),
    ask: (runs) => ({ ...question(cancel, runs), danger: true }),
    run: act('cancelFailures', cancel[2]),
  })
  return (
    <li>
      <div className={css.count}>
        <strong>{runsOf(group.count, isPart)}</strong>
        <Status tone={state === 'failed' ? 'bad' : 'warn'}>
          {state === 'failed' ? 'Failed' : 'Retrying'}
        </Status>
      </div>
      <div className={css.error}>
        <Link {...linkToRun({ job, id: runId })}>{error || 'No message'}</Link>
        <small>
          {state === 'failed' ? 'Last failure' : 'Next attempt'}{' '}
          <When at={at} expected={state === 'retrying'} />
        </small>
      </div>
      <div className={css.actions}>
        <Action
          size="xs"
          scopes={['manage', 'publish']}
          run={act('retryFailures', 'Retried')}
          ask={question(retry, runsOf(group.count, isPart))}
        >
          {retry[0]}
        </Action>
        {may('manage') && (
          <Button
            variant="default"
            size="xs"
            loading={cancellation.isPending}
            onClick={() => cancellation.start()}
          >
            {cancel[0]}
          </Button>
        )}
        {cancellation.dialog}
      </div>
    </li>
  )
}
