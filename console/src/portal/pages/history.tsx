import { useQuery } from '@tanstack/react-query'
import type { ReactNode } from 'react'
import { describeChange, type HistoryEntry, type HistoryWords } from '../../parts/history-words.ts'
import { shownUrl } from '../../parts/webhook-formats.ts'
import { useAccess, type Endpoint } from '../api.ts'
import list from '../parts/list.module.css'
import { Page } from '../parts/page.tsx'
import { Answer } from '../parts/states.tsx'
import { Time } from '../parts/time.tsx'
import { useTexts } from '../texts/texts.ts'
import css from './history.module.css'

/** Who has changed the endpoint, and when. */
export function History({ endpoint }: { endpoint: Endpoint }): ReactNode {
  const { id } = endpoint
  const t = useTexts()
  const { client } = useAccess()
  const history = useQuery({
    queryKey: ['history', id],
    queryFn: ({ signal }) => client.webhooks.history(id, { signal }),
  })
  const names: Record<string, string> = {
    url: t.url,
    description: t.description,
    types: t.eventTypes,
    auth: t.credentials.auth,
    secretHeaders: t.credentials.headers,
    logAnswers: t.logAnswers,
  }
  return (
    <Page title={t.history.title} back={{ to: `#/endpoints/${id}`, label: shownUrl(endpoint) }}>
      <Answer query={history}>
        {(entries) => (
          <section className={css.history} aria-label={t.history.title}>
            <p className={list.quiet}>{entries.length > 0 ? t.history.help : t.history.none}</p>
            <ul className={list.list} hidden={entries.length === 0}>
              {entries.map((entry) => (
                <li key={JSON.stringify(entry)} className={list.row}>
                  <span>
                    {describeChange(entry, t.history, (field) => names[field] ?? t.history.otherSettings)}
                  </span>
                  <span className={list.quiet}>
                    <Time at={entry.at} />
                  </span>
                  <span className={list.quiet}>{describeActor(entry.by, t.history)}</span>
                </li>
              ))}
            </ul>
          </section>
        )}
      </Answer>
    </Page>
  )
}

export function describeActor({ kind, name, isCustomer }: HistoryEntry['by'], words: HistoryWords): string {
  if (!isCustomer) return words.byOperator
  if (kind === 'portal') return words.byPortal
  return name === null ? words.byCustomer : `${words.byCustomer} (${name})`
}
