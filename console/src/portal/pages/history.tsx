import { useInfiniteQuery } from '@tanstack/react-query'
import type { ReactNode } from 'react'
import { describeChange, type HistoryEntry } from '../../parts/history-words.ts'
import { shownUrl } from '../../parts/webhook-formats.ts'
import { useAccess, type Endpoint } from '../api.ts'
import list from '../parts/list.module.css'
import { Page } from '../parts/page.tsx'
import { Answer, More } from '../parts/states.tsx'
import { Time } from '../parts/time.tsx'
import { useEndpointTexts, type EndpointTexts } from '../texts/endpoint-texts.ts'
import { useTexts } from '../texts/texts.ts'
import { disabledText } from './disabled-text.ts'
import css from './history.module.css'

/** Who has changed the endpoint, and when. */
export function History({ endpoint }: { endpoint: Endpoint }): ReactNode {
  const { id } = endpoint
  const t = useTexts()
  const texts = useEndpointTexts()
  const words = texts.history
  const { client } = useAccess()
  const history = useInfiniteQuery({
    queryKey: ['history', id],
    queryFn: ({ pageParam, signal }) => client.webhooks.history(id, { cursor: pageParam, signal }),
    initialPageParam: undefined as number | undefined,
    getNextPageParam: (page) => page.at(-1)?.next ?? undefined,
  })
  const entries = history.data?.pages.flat() ?? []
  const names: Record<string, string> = {
    url: t.url,
    description: t.description,
    types: t.eventTypes,
    auth: texts.credentials.auth,
    secretHeaders: texts.credentials.headers,
    logAnswers: t.logAnswers,
  }
  return (
    <Page title={words.title} back={{ to: `#/endpoints/${id}`, label: shownUrl(endpoint) }}>
      <Answer query={history}>
        {() => (
          <section className={css.history} aria-label={words.title}>
            {entries.length === 0 && <p className={list.quiet}>{words.none}</p>}
            <ul className={list.list} hidden={entries.length === 0}>
              {entries.map((entry) => (
                <li key={entry.next} className={`${list.row} ${list.timed}`}>
                  <span>{describeChange(entry, words, (field) => names[field] ?? words.otherSettings)}</span>
                  <span className={list.quiet}>
                    <Time at={entry.at} />
                  </span>
                  {entry.url && <UrlChange {...entry.url} />}
                  <span className={list.quiet}>
                    {describeActor(entry.by, texts)}
                    {entry.reason !== undefined && ` · ${disabledText(t, texts, entry.reason)}`}
                  </span>
                </li>
              ))}
            </ul>
          </section>
        )}
      </Answer>
      <More query={history} />
    </Page>
  )
}

function UrlChange({ from, to }: NonNullable<HistoryEntry['url']>): ReactNode {
  const t = useEndpointTexts()
  return (
    <dl className={css.urls}>
      {from !== null && (
        <>
          <dt>{t.oldUrl}</dt>
          <dd className={list.mono}>{from}</dd>
        </>
      )}
      <dt>{from === null ? 'URL' : t.newUrl}</dt>
      <dd className={list.mono}>{to}</dd>
    </dl>
  )
}

export function describeActor(
  { kind, name, isCustomer }: HistoryEntry['by'],
  { history: words, automatic }: EndpointTexts,
): string {
  if (kind === 'system') return automatic
  if (!isCustomer) return name ?? words.byOperator
  if (kind === 'portal') return name === null ? words.byPortal : `${name} · ${words.byPortal}`
  return name === null ? words.byCustomer : `${words.byCustomer} (${name})`
}
