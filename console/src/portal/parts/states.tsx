import type { UseQueryResult } from '@tanstack/react-query'
import { isMillraceError } from 'millrace/errors'
import type { ReactNode } from 'react'
import css from '../../parts/states.module.css'
import { stillTrue } from '../../parts/still-true.ts'
import { isExpired, isUnanswered } from '../api.ts'
import type { Texts } from '../texts/en.ts'
import { useTexts } from '../texts/texts.ts'
import { Button } from './button.tsx'
import fields from './fields.module.css'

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
  const data = stillTrue(query)
  if (data !== undefined) return children(data)
  if (query.error === null) return <Loading />
  if (isExpired(query.error)) return <Empty title={t.notLoaded} />
  if (isUnanswered(query.error)) return <Empty title={t.notLoaded}>{t.noAnswerHelp}</Empty>
  return (
    <div role="alert">
      <Empty title={whyNotLoaded(t, query.error)} />
    </div>
  )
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
    <Button isBusy={query.isFetchingNextPage} onClick={() => void query.fetchNextPage()}>
      {t.showMore}
    </Button>
  )
}

/** Tells screen readers how much a search has found; undefined: there is no search, or no result yet. */
export function Found({ count, hasMore }: { count: number | undefined; hasMore?: boolean }): ReactNode {
  const t = useTexts()
  return (
    <p className={fields.hidden} aria-live="polite">
      {count !== undefined && t.found(`${count}${hasMore ? '+' : ''}`)}
    </p>
  )
}

/** Why something can't be shown, for a customer: the server's words are for programmers, and in English. */
export function whyNotLoaded(t: Texts, error: Error): string {
  if (isMillraceError(error) && error.code === 'NOT_FOUND') return t.gone
  return isUnanswered(error) ? t.noAnswer : t.failed
}
