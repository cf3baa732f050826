import { useQuery } from '@tanstack/react-query'
import { Link, Navigate } from '@tanstack/react-router'
import { lazy, Suspense } from 'react'
import { client, type Overview } from '../../api.ts'
import { failingTone } from '../../parts/failing-tone.ts'
import { Figure, Figures } from '../../parts/figures.tsx'
import { atLeast, capped } from '../../parts/format.ts'
import { fromServer } from '../../parts/from-server.ts'
import { isLate } from '../../parts/is-late.ts'
import { Page, Panel } from '../../parts/page.tsx'
import { Answer, Loading } from '../../parts/states.tsx'
import { Status } from '../../parts/status.tsx'
import { When } from '../../parts/when.tsx'
import { ActivityPanel } from './activity.tsx'
import { Disk } from './disk.tsx'
import { LongestWait } from './longest-wait.tsx'
import css from './overview.module.css'

// most visits need none of these
const Attention = lazy(async () => ({
  default: (await fromServer(() => import('./attention.tsx'))).Attention,
}))
const FormatProblems = lazy(async () => ({
  default: (await fromServer(() => import('./format-problems.tsx'))).FormatProblems,
}))
const OldSnapshot = lazy(async () => ({
  default: (await fromServer(() => import('./old-snapshot.tsx'))).OldSnapshot,
}))
const ReaderProblems = lazy(async () => ({
  default: (await fromServer(() => import('../../parts/reader-problems.tsx'))).ReaderProblems,
}))
const Stalls = lazy(async () => ({ default: (await fromServer(() => import('./stalls.tsx'))).Stalls }))
const Stuck = lazy(async () => ({ default: (await fromServer(() => import('./stuck.tsx'))).Stuck }))

/** So many failing webhooks are named. */
const mostNamed = 10

/** What needs attention, and where nothing has happened yet, how to begin. */
export function OverviewPage() {
  const overview = useQuery({
    queryKey: ['overview'],
    queryFn: ({ signal }) => client.overview({ signal }),
  })
  // what was remembered from before the first steps would lead back to them
  if (useIsFresh(overview.isFetchedAfterMount ? overview.data : undefined))
    return <Navigate to="/start" replace />
  return (
    <Page title="Overview">
      <Answer query={overview}>
        {(data) => (
          <Suspense fallback={<Loading />}>
            <Numbers overview={data} readAt={overview.dataUpdatedAt} />
          </Suspense>
        )}
      </Answer>
    </Page>
  )
}

/** Nothing but the streams of Millrace itself is there. */
function useIsFresh(overview: Overview | undefined): boolean {
  const { webhooks, messages, schedules } = overview ?? {}
  const idle =
    webhooks !== undefined &&
    overview?.stuck.length === 0 &&
    [...Object.values(webhooks), ...Object.values(messages ?? {}), schedules?.length].every(
      (number) => number === 0,
    )
  const streams = useQuery({
    queryKey: ['streams', 'any'],
    queryFn: ({ signal }) => client.streams({ limit: 5, signal }),
    enabled: idle,
    refetchInterval: false,
  })
  const jobs = useQuery({
    queryKey: ['jobs', 'any'],
    queryFn: ({ signal }) => client.jobs({ limit: 1, signal }),
    enabled: idle,
    refetchInterval: false,
  })
  // a server may not have the routes of jobs
  const hasNoJobs = jobs.isError || jobs.data?.jobs.length === 0
  return idle && hasNoJobs && streams.data?.streams.every(({ name }) => name.startsWith('millrace.')) === true
}

function Numbers({ overview, readAt }: { overview: Overview; readAt: number }) {
  const { webhooks, failing, failingQueues, deliveries, messages, runs, stuck, uses } = overview
  const deadLetters = overview.deadLetters - runs.dead
  const inProgress = messages.leased - runs.leased
  const shown = (value: number, field: string): string => atLeast(value, overview.capped.includes(field))
  // a webhook that was just paused needs no attention yet
  const readers = overview.readerProblems.filter(({ problem }) => problem !== 'waits')
  const troubled = overview.troubled.filter(
    ({ problem, since }) => problem !== 'late' || isLate(readAt - Date.parse(since)),
  )
  const tones = failing.map((webhook) => failingTone(webhook, readAt))
  const all = webhooks.active + webhooks.paused + webhooks.disabled
  return (
    <>
      {overview.formats.length > 0 && <FormatProblems formats={overview.formats} />}
      {overview.stalled.oldest.length > 0 && <Stalls stalled={overview.stalled} stuck={stuck} />}
      {stuck.length > 0 && <Stuck stuck={stuck} level="warn" />}
      {overview.oldSnapshot && <OldSnapshot {...overview.oldSnapshot} />}
      {readers.length > 0 && <ReaderProblems problems={readers} />}
      {(all > 0 || uses.queues || uses.jobs) && (
        <Figures>
          {all > 0 && (
            <>
              <Figure
                label={
                  <Link to="/webhooks" search={{ failing: failing.length > 0 ? 'yes' : undefined }}>
                    Failing endpoints
                  </Link>
                }
                hint={`of ${shown(all, 'webhooks')}`}
                tone={tones.includes('bad') ? 'bad' : tones[0]}
              >
                {capped(failing.length, mostNamed)}
              </Figure>
              <LongestWait overview={overview} />
              <Figure
                label={
                  <Link to="/webhooks" search={{ problem: 'retrying' }}>
                    Deliveries retrying
                  </Link>
                }
                hint={
                  deliveries.blocked > 0
                    ? `and ${shown(deliveries.blocked, 'deliveries.blocked')} in line`
                    : undefined
                }
                tone={deliveries.retrying > 0 ? 'warn' : undefined}
              >
                {capped(deliveries.retrying)}
              </Figure>
              <Figure
                label={
                  <Link to="/webhooks" search={{ problem: 'dead' }}>
                    Given up
                  </Link>
                }
                tone={deliveries.dead > 0 ? 'bad' : undefined}
              >
                {capped(deliveries.dead)}
              </Figure>
            </>
          )}
          {uses.queues && (
            <>
              <Figure
                label={<Link to="/queues">Messages ready</Link>}
                hint={inProgress > 0 ? `and ${shown(inProgress, 'messages.leased')} in progress` : undefined}
              >
                {capped(messages.ready - runs.ready)}
              </Figure>
              <Figure
                label={<Link to="/queues">Dead letters</Link>}
                tone={deadLetters > 0 ? 'bad' : undefined}
              >
                {capped(deadLetters)}
              </Figure>
            </>
          )}
          {uses.jobs && (
            <>
              <Figure
                label={<Link to="/jobs">Runs ready</Link>}
                hint={runs.leased > 0 ? `and ${shown(runs.leased, 'runs.leased')} running` : undefined}
              >
                {capped(runs.ready)}
              </Figure>
              <Figure label={<Link to="/jobs">Failed runs</Link>} tone={runs.dead > 0 ? 'bad' : undefined}>
                {capped(runs.dead)}
              </Figure>
            </>
          )}
        </Figures>
      )}
      {(overview.troubledCount + troubled.length + failingQueues.length > 0 ||
        overview.capped.includes('troubledCount')) && <Attention {...overview} troubled={troubled} />}
      {stuck.length > 0 && <Stuck stuck={stuck} level="note" />}
      <ActivityPanel hasWebhooks={all > 0} hasJobs={uses.jobs} />
      <div className={css.columns}>
        <div className={css.side}>
          <Disk disk={overview.disk} />
        </div>
        <div className={css.side}>
          {overview.schedules.length > 0 && <Upcoming schedules={overview.schedules} />}
          <System />
        </div>
      </div>
    </>
  )
}

function Upcoming({ schedules }: Pick<Overview, 'schedules'>) {
  return (
    <Panel title="Next schedules" actions={schedules.length > 5 && <Link to="/schedules">Show all</Link>}>
      <ul className={css.rows}>
        {schedules.slice(0, 5).map(({ name, nextAt, target, isJob }) => (
          <li key={name}>
            <div>
              <strong>{name}</strong>
              <small>
                {isJob ? 'starts the job' : `to the ${target.kind}`} {target.name}
              </small>
            </div>
            <When at={nextAt} expected />
          </li>
        ))}
      </ul>
    </Panel>
  )
}

const modes: Record<string, string> = {
  listening: 'Instant (LISTEN)',
  polling: 'By polling',
  degraded: 'Polling (LISTEN is down)',
  sleeping: 'Asleep until something happens',
}

function System() {
  const health = useQuery({ queryKey: ['health'], queryFn: ({ signal }) => client.health({ signal }) })
  const { data } = health
  if (data === undefined) return null
  const { database, migrations, mode } = data
  return (
    <Panel title="System">
      <ul className={css.rows}>
        <li>
          <span>Database</span>
          <Status tone={database === 'ok' ? 'good' : database === 'asleep' ? 'off' : 'bad'}>
            {database === 'ok' ? 'Responding' : database === 'asleep' ? 'Asleep' : 'Not responding'}
          </Status>
        </li>
        <li>
          <span>Tables</span>
          <Status tone={migrations === 'ok' ? 'good' : migrations === 'pending' ? 'bad' : 'off'}>
            {migrations === 'ok'
              ? 'Up to date'
              : migrations === 'pending'
                ? 'Run `millrace migrate`'
                : 'Unknown'}
          </Status>
        </li>
        {mode !== undefined && (
          <li>
            <span>Wakes</span>
            <Status tone={mode === 'listening' ? 'good' : mode === 'degraded' ? 'warn' : 'off'}>
              {modes[mode] ?? mode}
            </Status>
          </li>
        )}
      </ul>
    </Panel>
  )
}
