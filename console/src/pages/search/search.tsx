import { useQuery } from '@tanstack/react-query'
import { getRouteApi, Link, Navigate, type LinkProps } from '@tanstack/react-router'
import type { ReactNode } from 'react'
import { client, type ListedRun, type Matches } from '../../api.ts'
import { shortTime } from '../../parts/format.ts'
import { LeftOut } from '../../parts/left-out.tsx'
import { Page, Panel } from '../../parts/page.tsx'
import { linkToRun } from '../../parts/link-to-run.ts'
import { pastedId } from '../../parts/pasted-id.ts'
import { Answer, Empty } from '../../parts/states.tsx'
import { TenantName } from '../../parts/tenant-link.tsx'
import { RunList } from '../jobs/run-list.tsx'
import css from '../overview/overview.module.css'
import { OlderEvents } from './older-events.tsx'

const route = getRouteApi('/search')
/** The server finds this many tenants. */
const mostTenants = 20

interface Result {
  name: string
  about: ReactNode
  link: Pick<LinkProps, 'to' | 'params' | 'search'>
  /** The result has to be read first: its link leads to a list, or there may be more. */
  mustBeRead?: boolean
}

const messageStates: Record<Matches['messages'][number]['state'], string> = {
  ready: 'Ready',
  delayed: 'Delayed',
  leased: 'In progress',
  blocked: 'Blocked',
  done: 'Finished',
  dead: 'Dead letter',
}

/** What the search box has found. A single match opens at once. */
export function SearchPage(): ReactNode {
  const q = pastedId(route.useSearch().q ?? '')
  const results = useQuery({
    queryKey: ['search', q],
    queryFn: ({ signal }) => search(q, signal),
    // an earlier answer could lead to the wrong page
    placeholderData: undefined,
    gcTime: 0,
    refetchInterval: false,
  })
  return (
    <Page title={`Search for “${q}”`}>
      <Answer query={results}>{(found) => <Found q={q} {...found} />}</Answer>
    </Page>
  )
}

interface Findings extends Pick<Matches, 'byKey' | 'tenants'> {
  results: Result[]
  /** The only match. */
  only: Result['link'] | undefined
  /** Inputs have the text, or older ones may. */
  listsRuns: boolean
}

async function search(q: string, signal: AbortSignal): Promise<Findings> {
  const inputs = (filter: { limit: number; state?: 'failed' }) =>
    q === '' ? { runs: [], next: null } : client.runs({ ...filter, contains: q, signal })
  const [matches, { runs, next }] = await Promise.all([client.search(q, { signal }), inputs({ limit: 5 })])
  const isNew = ({ id }: ListedRun): boolean => !matches.runs.some((run) => run.id === id)
  // nobody means an input by the id of a delivery or a webhook
  const isOwnId = matches.events.length + matches.webhooks.length > 0
  const latest = isOwnId ? [] : runs.filter(isNew)
  // the list could take long to reach last night's failure
  const failed =
    isOwnId || next === null || runs.length > 0
      ? []
      : (await inputs({ limit: 5, state: 'failed' })).runs.filter(isNew)
  const results = [
    ...resultsOf(q, matches),
    ...failed.map((run) => ({
      ...resultOfRun(run),
      about: `Failed in ${run.job}, with this text in its input`,
      mustBeRead: true,
    })),
  ]
  const all = [...results, ...latest.map(resultOfRun)]
  // the number of a run can also be that of an older order
  const mayBeOlderKey = matches.byKey.cappedStreams.length > 0 && /^\d+$/.test(q)
  const isOnly =
    !mayBeOlderKey && all.length === 1 && !all[0]!.mustBeRead && (results.length === 1 || next === null)
  return {
    results,
    byKey: matches.byKey,
    tenants: matches.tenants,
    only: isOnly ? all[0]!.link : undefined,
    listsRuns: latest.length > 0 || next !== null,
  }
}

function Found({ q, results, byKey, tenants, only, listsRuns }: Findings & { q: string }): ReactNode {
  if (only !== undefined) return <Navigate {...only} replace />
  return (
    <>
      {(results.length > 0 || !listsRuns) && (
        <Panel>
          <Results q={q} results={results} isCapped={byKey.cappedStreams.length > 0} />
          {byKey.tenant !== null && (
            <LeftOut>
              Only the events of <TenantName tenant={byKey.tenant} /> were searched.
            </LeftOut>
          )}
          {tenants.some((tenant) => isGuess(q, tenant)) && (
            <LeftOut>If you mean one of these tenants, put its id first to search its events.</LeftOut>
          )}
          {tenants.length >= mostTenants && (
            <LeftOut>Only {mostTenants} tenants are shown. Type more of the name to find others.</LeftOut>
          )}
        </Panel>
      )}
      {results.length === 0 && listsRuns && (
        <p>No event was found by its key. The data of events isn’t searched.</p>
      )}
      <OlderEvents byKey={byKey} />
      {listsRuns && (
        <Panel title="Runs with this text in their input">
          <RunList filter={{ contains: q }} />
        </Panel>
      )}
    </>
  )
}

function Results({ q, results, isCapped }: { q: string; results: Result[]; isCapped: boolean }): ReactNode {
  const [first] = results
  const message = /^msg_\d+_(\d+)$/.exec(q)?.[1]
  if (first === undefined && message !== undefined)
    return (
      <Empty title={`Message ${message} was not found`}>
        This is the <code>webhook-id</code> of a request to a queue’s target. A message is deleted when it
        succeeds or is cancelled, so look for this id in the target’s log.
      </Empty>
    )
  if (first === undefined)
    return (
      <Empty title={isCapped ? 'Nothing found so far' : 'Nothing found'}>
        Search for an event’s key, such as <code>order 1042</code>, a tenant’s name or description, the id of
        a webhook or a run, a dedupe key, a text in a run’s input, or the whole <code>webhook-id</code> header
        of a delivery. The data of events isn’t searched, and test events and deleted events can’t be found.
      </Empty>
    )
  return (
    <ul className={css.rows}>
      {results.map(({ name, about, link }) => (
        <li key={`${name} ${JSON.stringify(link)}`}>
          <div>
            <Link {...link}>{name}</Link>
            <small>{about}</small>
          </div>
          <span aria-hidden>→</span>
        </li>
      ))}
    </ul>
  )
}

function resultOfRun({ job, id }: Matches['runs'][number]): Result {
  return { name: `Run ${id}`, about: job, link: linkToRun({ job, id }) }
}

function linkToEvent({ stream, offset, tenant }: Matches['events'][number], key?: string): Result['link'] {
  return {
    to: '/streams/$stream',
    params: { stream },
    search: { key, tenant: tenant ?? undefined, event: String(offset) },
  }
}

function resultsOfKey({ events, cappedStreams }: Matches['byKey']): Result[] {
  return events.map((event) => ({
    name: `${event.type} with the key ${event.key}`,
    about: (
      <>
        {event.tenant !== null && (
          <>
            <TenantName tenant={event.tenant} /> ·{' '}
          </>
        )}
        Event in {event.stream} · {shortTime(new Date(event.publishedAt))}
      </>
    ),
    link: linkToEvent(event, event.key),
    // an older event of another customer may be the one that is meant
    mustBeRead: cappedStreams.length > 0,
  }))
}

/** Only the first words of the search fit this tenant. */
function isGuess(q: string, { name, description }: Matches['tenants'][number]): boolean {
  return ![name, description].join('\n').toLowerCase().includes(q.toLowerCase())
}

function resultsOf(q: string, { byKey, tenants, events, messages, webhooks, runs }: Matches): Result[] {
  return [
    ...events.map((event) => ({
      name: event.type,
      about: `Event in ${event.stream}`,
      link: linkToEvent(event),
    })),
    ...messages.map(({ queue, id, state }): Result => ({
      name: `Message ${id}`,
      about: `${messageStates[state]} in the queue ${queue}`,
      link:
        state === 'dead'
          ? { to: '/queues/$queue/dead', params: { queue } }
          : {
              to: '/queues/$queue',
              params: { queue },
              search: { state: state === 'done' ? undefined : state },
            },
      mustBeRead: true,
    })),
    ...webhooks.map(({ id, url }): Result => ({
      name: url,
      about: 'Webhook',
      link: { to: '/webhooks/$id', params: { id } },
    })),
    ...runs.map(resultOfRun),
    ...resultsOfKey(byKey),
    ...tenants.map(({ name, description }): Result => ({
      name,
      about: description ?? 'Tenant',
      link: { to: '/tenants/$tenant', params: { tenant: name } },
      mustBeRead: isGuess(q, { name, description }),
    })),
  ]
}
