import { useInfiniteQuery, useQuery } from '@tanstack/react-query'
import type { ReactNode } from 'react'
import { splitUrl } from '../../parts/format.ts'
import { hiddenPath, isChat } from '../../parts/webhook-formats.ts'
import { useAccess, type Endpoint } from '../api.ts'
import { ButtonLink } from '../parts/button.tsx'
import { EndpointState } from '../parts/endpoint-state.tsx'
import { EndpointTypes } from '../parts/endpoint-types.tsx'
import list from '../parts/list.module.css'
import { Notice } from '../parts/notice.tsx'
import { Page } from '../parts/page.tsx'
import { isFull, LimitReached } from '../parts/quota.tsx'
import { Answer, Empty, More } from '../parts/states.tsx'
import { exactTime } from '../parts/time.tsx'
import { useTexts } from '../texts/texts.ts'

/** With more room than this, the limit of endpoints isn't worth a line. */
const nearLimit = 20

/** Where the customer's events go. */
export function EndpointsPage() {
  const t = useTexts()
  const { client, readOnly } = useAccess()
  const endpoints = useInfiniteQuery({
    queryKey: ['endpoints'],
    queryFn: ({ pageParam, signal }) => client.webhooks.list({ cursor: pageParam, limit: 50, signal }),
    initialPageParam: undefined as string | undefined,
    getNextPageParam: ({ next }) => next ?? undefined,
  })
  const found = endpoints.data?.pages.flatMap((page) => page.webhooks) ?? []
  const quota = readOnly ? undefined : endpoints.data?.pages[0]?.quota
  const isNearLimit = quota !== undefined && quota.max - quota.used <= nearLimit
  const add = !readOnly && !isFull(quota) && (
    <ButtonLink look="main" href="#/add">
      {t.addEndpoint}
    </ButtonLink>
  )
  return (
    <Page title={t.webhooks} lead={t.lead} actions={found.length > 0 && add}>
      {found.some(({ suspended }) => suspended) && <Notice tone="warn" title={t.suspendedHelp} />}
      {quota && isFull(quota) && (
        <LimitReached quota={quota} listed={endpoints.hasNextPage ? quota.used : found.length} />
      )}
      <Answer query={endpoints}>
        {() =>
          found.length > 0 ? (
            <ul className={list.list}>
              {found.map((endpoint) => (
                <li key={endpoint.id}>
                  <Row endpoint={endpoint} />
                </li>
              ))}
            </ul>
          ) : (
            <div className={list.list}>
              <Empty title={t.noEndpoints} action={add}>
                {isFull(quota) || readOnly ? undefined : t.noEndpointsHelp}
              </Empty>
            </div>
          )
        }
      </Answer>
      <More query={endpoints} />
      {isNearLimit && add && <p className={list.quiet}>{t.limit.usage(quota.used, quota.max)}</p>}
    </Page>
  )
}

function Row({ endpoint }: { endpoint: Endpoint }) {
  const { id, url, description, state, suspended, failingSince } = endpoint
  const isFailing = failingSince !== null && state !== 'paused' && !suspended
  const { host, path } = splitUrl(url)
  return (
    <a className={list.row} href={`#/endpoints/${id}`}>
      <span className={list.name}>
        {host}
        <span>{isChat(endpoint) ? hiddenPath : path}</span>
      </span>
      <EndpointState endpoint={endpoint} />
      {isFailing && <Trouble endpoint={endpoint} since={failingSince} />}
      <span className={list.quiet}>
        {description && `${description} · `}
        <EndpointTypes endpoint={endpoint} />
      </span>
    </a>
  )
}

/** Why an endpoint fails, and since when. A list can be long, so it doesn't keep asking for the cause. */
function Trouble({ endpoint, since }: { endpoint: Endpoint; since: string }): ReactNode {
  const { id } = endpoint
  const t = useTexts()
  const { client } = useAccess()
  const { data: failure } = useQuery({
    queryKey: ['failure', id],
    queryFn: ({ signal }) => client.webhooks.failure(id, { signal }),
    refetchInterval: false,
  })
  return (
    <span className={list.quiet}>
      {failure && `${(isChat(endpoint) ? t.chat : t.causes[failure.cause]).title} · `}
      {t.health.failingSince(exactTime(since, t.language))}
    </span>
  )
}
