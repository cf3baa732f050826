import { useQuery } from '@tanstack/react-query'
import { useState, type ReactNode } from 'react'
import { describeChange, type HistoryEntry, type HistoryWords } from '../../parts/history-words.ts'
import { useAccess } from '../api.ts'
import { Ago } from '../parts/ago.tsx'
import { Button } from '../parts/button.tsx'
import list from '../parts/list.module.css'
import { Answer } from '../parts/states.tsx'
import { useTexts } from '../texts/texts.ts'
import css from './history.module.css'

/** Who has changed the endpoint, and when. It is only loaded when somebody opens it. */
export function History({ id }: { id: string }): ReactNode {
  const { history: words } = useTexts()
  const [isOpen, setOpen] = useState(false)
  return (
    <section className={css.history} aria-label={words.title}>
      <div>
        <Button aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
          {words.title}
        </Button>
      </div>
      {isOpen && <Changes id={id} />}
    </section>
  )
}

function Changes({ id }: { id: string }): ReactNode {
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
    <Answer query={history}>
      {(entries) => (
        <>
          <p className={list.quiet}>{entries.length > 0 ? t.history.help : t.history.none}</p>
          <ul className={list.list} hidden={entries.length === 0}>
            {entries.map((entry) => (
              <li key={JSON.stringify(entry)} className={list.row}>
                <span>
                  {describeChange(entry, t.history, (field) => names[field] ?? t.history.otherSettings)}
                </span>
                <span className={list.quiet}>
                  <Ago at={entry.at} />
                </span>
                <span className={list.quiet}>{describeActor(entry.by, t.history)}</span>
              </li>
            ))}
          </ul>
        </>
      )}
    </Answer>
  )
}

function describeActor({ kind, name, isCustomer }: HistoryEntry['by'], words: HistoryWords): string {
  if (!isCustomer) return words.byOperator
  if (kind === 'portal') return words.byPortal
  return name === null ? words.byCustomer : `${words.byCustomer} (${name})`
}
