import type { UseQueryResult } from '@tanstack/react-query'
import { isMillraceError } from 'millrace/errors'
import type { ReactNode } from 'react'
import css from '../../parts/states.module.css'
import { stillTrue } from '../../parts/still-true.ts'
import { isExpired } from '../api.ts'
import type { Texts } from '../texts/en.ts'
import { useTexts } from '../texts/texts.ts'
import { Button } from './button.tsx'
import fields from './fields.module.css'
import type { NoticeProps } from './notice.tsx'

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

/** Why a form or a dialog has failed. An expired link has its own notice. */
export function Problem({ error }: { error: Error | null }): ReactNode {
  const t = useTexts()
  if (error === null || isExpired(error)) return null
  return (
    <p className={fields.problem} role="alert">
      {problemText(t, error)}
    </p>
  )
}

/** The `onError` of an action that reports in a notice, like {@link Problem}. */
export function tellProblem(t: Texts, tell: (notice: NoticeProps) => void): (error: Error) => void {
  return (error) => {
    if (!isExpired(error)) tell({ tone: 'bad', title: problemText(t, error) })
  }
}

/** What went wrong, for a customer: the server's words are for programmers, and in English. */
export function problemText(t: Texts, error: unknown): string {
  if (!isMillraceError(error)) return t.failed
  const { code, details } = error
  const field = String(details.field)
  if (details.reason === 'origin') return t.credentialsAgain
  if (details.reason === 'otherTypes') return t.otherTypes
  if (field === 'types') return t.typeNotOffered
  if (details.maxWebhooks !== undefined) return `${t.limit.reached}. ${t.limit.ask}`
  if (code === 'CONFLICT' && field === 'format') return t.formatElsewhere
  if (field === 'auth.tokenUrl') return `${t.credentials.tokenUrl}: ${t.badUrl}`
  if (field.startsWith('auth')) return t.badAuth
  if (/^(?:secretHeaders|headerPrefix)/.test(field)) return t.badHeaders
  if (code === 'TARGET_FORBIDDEN' || (code === 'INVALID_INPUT' && field === 'url')) return t.badUrl
  if (code === 'NOT_FOUND') return t.gone
  if (code === 'SERVER_UNREACHABLE') return t.noAnswer
  return t.failed
}
