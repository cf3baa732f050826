import type { UseQueryResult } from '@tanstack/react-query'
import { isMillraceError } from 'millrace/errors'
import type { ReactNode } from 'react'
import css from '../../parts/states.module.css'
import type { Texts } from '../texts/en.ts'
import { useTexts } from '../texts/texts.ts'
import { Button } from './button.tsx'

export function Loading() {
  const t = useTexts()
  return (
    <div className={css.loading} role="status" aria-label={t.loading}>
      {[80, 55, 68].map((width) => (
        <div key={width} className={css.bar} style={{ width: `${width}%` }} />
      ))}
    </div>
  )
}

/** There is nothing yet: it says what to do next. */
export function Empty(props: { title: string; children?: ReactNode; action?: ReactNode }) {
  const { title, children, action } = props
  return (
    <div className={css.state}>
      <h2>{title}</h2>
      {children !== undefined && <p>{children}</p>}
      {action && <div className={css.actions}>{action}</div>}
    </div>
  )
}

/** Shows the answer of a query, or how it stands with it. */
export function Answer<Data>({
  query,
  children,
}: {
  query: Pick<UseQueryResult<Data>, 'data' | 'error'>
  children: (data: Data) => ReactNode
}) {
  const t = useTexts()
  if (query.data !== undefined) return children(query.data)
  if (query.error === null) return <Loading />
  const title = problemText(t, query.error)
  return <Empty title={title}>{title === t.noAnswer ? t.noAnswerHelp : undefined}</Empty>
}

/** Leads to the next page of a list, where there is one. */
export function More({
  query,
}: {
  query: { hasNextPage: boolean; isFetchingNextPage: boolean; fetchNextPage: () => Promise<unknown> }
}) {
  const t = useTexts()
  if (!query.hasNextPage) return null
  return (
    <Button disabled={query.isFetchingNextPage} onClick={() => void query.fetchNextPage()}>
      {t.showMore}
    </Button>
  )
}

/** What went wrong, for a customer: the server's words are for programmers, and in English. */
export function problemText(t: Texts, error: unknown): string {
  if (!isMillraceError(error)) return t.failed
  const { code, details } = error
  const field = String(details.field)
  if (details.reason === 'origin') return t.credentialsAgain
  if (field === 'auth.tokenUrl') return `${t.credentials.tokenUrl}: ${t.badUrl}`
  if (field.startsWith('auth')) return t.badAuth
  if (/^(?:secretHeaders|headerPrefix)/.test(field)) return t.badHeaders
  if (code === 'TARGET_FORBIDDEN' || (code === 'INVALID_INPUT' && field === 'url')) return t.badUrl
  if (code === 'NOT_FOUND') return t.gone
  if (code === 'SERVER_UNREACHABLE') return t.noAnswer
  return t.failed
}
